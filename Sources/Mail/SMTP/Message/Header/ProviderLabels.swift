// ProviderLabels.swift - the header fields that programs expect back in other providers' events.
//
// Takes     fields of a client that may relay. They stay in the message.
// Gives     tags and `meta`, from which the webhooks' formats make the fields again.
// Never     refuses a message, or replaces what it states in our own way: what does not fit is left
//           out.

package import Primitives

package struct ProviderLabels: Equatable, Sendable {
    /// Those of django-anymail.
    package static let tagField = "X-Tag"
    package static let metaField = "X-Metadata"
    /// Of all fields together.
    static let bytesMax = 32 << 10
    /// A tag's name cannot have `=`, so such a text becomes the value of a numbered tag.
    private static let numberedTag = "X-Tag-"

    private enum Meaning: Equatable, Sendable {
        case tag, meta
        /// The rest of the field's name is the member's.
        case metaMember
        /// Handlers compare the name exactly.
        case namedTag(String)
    }

    private struct Field: Equatable, Sendable {
        let meaning: Meaning
        let member: String
        let value: String
    }

    private static let known: [(start: [UInt8], meaning: Meaning)] = [
        (Array("x-tag:".utf8), .tag), (Array("x-metadata:".utf8), .meta),
        (Array("x-pm-tag:".utf8), .tag), (Array("x-pm-metadata-".utf8), .metaMember),
        (Array("x-listmonk-campaign:".utf8), .namedTag("X-Listmonk-Campaign")),
        (Array("x-email-id:".utf8), .namedTag("X-EMAIL-ID")),  // Mautic
    ]

    private var fields: [Field] = []
    private var bytes = 0

    package var isEmpty: Bool { self.fields.isEmpty }

    /// The text of a tag that has no separate name and value.
    package static func plainTag(_ tag: (name: String, value: String)) -> String? {
        tag.value.isEmpty ? tag.name : tag.name.hasPrefix(Self.numberedTag) ? tag.value : nil
    }

    /// - Parameter header: up to the end of the field that begins at `start`.
    mutating func note(_ header: UnsafeRawBufferPointer, at start: Int, valueStart: Int) {
        guard Syntax.lower(header[start]) == UInt8(ascii: "x"),
            let known = Self.known.first(where: {
                $0.start.count <= valueStart - start && Syntax.equals(header, from: start, $0.start)
            }),
            self.bytes + header.count - start <= Self.bytesMax,
            self.fields.count <= MessageTags.Limit.count
        else { return }
        self.bytes += header.count - start
        let member = header[start + known.start.count..<valueStart].dropLast()
        var value = Array(header[valueStart...])[...].unfolded
        if value.contains(UInt8(ascii: "?")) { value = EncodedWords.decode(value) }
        guard !value.isEmpty else { return }
        self.fields.append(
            Field(
                meaning: known.meaning, member: String(decoding: member, as: UTF8.self),
                value: String(decoding: value, as: UTF8.self)))
    }

    package func add(to facts: inout Facts<MessageFact>) {
        var tags = MessageTags(text: facts[text: .tags] ?? "")
        var meta: [JSON.Member] = []
        for (index, field) in self.fields.enumerated() {
            var more = tags
            do {
                switch field.meaning {
                case .tag where field.value.utf8.contains(UInt8(ascii: "=")):
                    try more.add(name: "\(Self.numberedTag)\(index)", value: field.value)
                case .tag: try more.add(name: field.value, value: "")
                case .namedTag(let name): try more.add(name: name, value: field.value)
                case .metaMember:
                    meta.append(JSON.Member(name: field.member, value: .text(field.value)))
                case .meta:
                    if case .object(let members) = try JSON.parse(Array(field.value.utf8)) {
                        meta += members
                    }
                }
            } catch {
                continue  // the field may be meant for another program
            }
            tags = more
        }
        if !tags.isEmpty { facts[text: .tags] = tags.text }
        guard !meta.isEmpty, !facts.has(.meta) else { return }
        var names: Set<String> = []
        let distinct = meta.filter { names.insert($0.name).inserted }
        do {
            facts[text: .meta] = try MessageMeta.text(of: .object(distinct))
        } catch {
            return  // it is too large
        }
    }
}
