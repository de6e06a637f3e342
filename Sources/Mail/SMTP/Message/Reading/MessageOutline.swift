// MessageOutline.swift - what a person wants to see of a message: header, text, HTML, attachments.
//
// Takes     any bytes, in pieces of any size.
// Gives     the outline, for which BodyChoice picks the body; and the place of each part.
// Limits    `Limit`, whatever the size of the message. What is cut says so.
// Standard  RFC 2045 §6; RFC 2183 (Content-Disposition); RFC 2392 (cid:).

package import struct NIOCore.ByteBuffer

package struct MessageOutline: Sendable {
    package enum Limit {
        /// Of the text, and of the HTML.
        package static let textBytes = 1 << 20
        package static let headerBytes = 256 << 10
        package static let fields = 1000
        package static let attachments = 1000
        /// Of all pictures that the HTML can refer to.
        package static let pictureBytes = 2 << 20
        /// Later parts are only counted.
        static let parts = 2000
        /// The bytes that are held of all candidates for the text, and of those for the HTML.
        static let candidateBytes = 3 << 20
        /// The size limit of a part's name, type or id.
        static let labelBytes = 900
    }

    package struct Part: Sendable {
        /// Its place among all MIME parts; 0 is the message itself.
        package let number: Int
        package let type: String
        /// As the sender has stated it.
        package let name: String?
        /// Without its angle brackets.
        package let contentID: String?
        let charset: String
        /// The part is text or HTML, and is not marked as an attachment.
        let isInline: Bool
        /// These are the parameters `start`, `format` and `delsp` of the type.
        let start: String?
        let isFlowed: Bool
        let deletesSpace: Bool
        /// The stated type, if the part consists of further parts.
        fileprivate(set) var multipart: String?
        fileprivate(set) var children: [Int] = []
        package fileprivate(set) var decoder: PartDecoder
        /// Without the transfer encoding.
        package fileprivate(set) var byteCount = 0
        /// The start of a text, or a whole picture. Otherwise empty.
        package fileprivate(set) var content: [UInt8] = []

        package var fileName: String { PartName.file(self.name, number: self.number, self.type) }
    }

    package struct Body: Sendable {
        package var text = ""
        package var isCut = false
    }

    package struct Found: Sendable {
        /// With encoded words decoded.
        package var fields: [(name: String, value: String)] = []
        package var isHeaderCut = false
        package var text: Body?
        package var html: Body?
        /// All other parts.
        package var attachments: [Part] = []
        package var unlistedAttachments = 0
    }

    private var reader = MIMEReader(entersSigned: true, entersMessages: false)
    private var collector: Collector

    /// - Parameter number: asks only for `parts`, which includes this part even beyond the limit.
    package init(locating number: Int? = nil) { self.collector = Collector(wanted: number) }

    /// Apart from the header, it is empty until the last piece has been taken.
    package var found: Found { self.collector.found }

    package var parts: [Part] { self.collector.parts }

    package mutating func take(_ piece: ByteBuffer, isLast: Bool) {
        self.reader.take(piece) { self.collector.take($0, of: $1) }
        guard isLast else { return }
        self.reader.finish { self.collector.take($0, of: $1) }
        if self.collector.wanted == nil { self.collector.choose() }
    }
}

extension MessageOutline {
    private struct Collector: Sendable {
        let wanted: Int?
        var found = Found()
        /// Up to `Limit.parts`, a part's number is its index.
        var parts: [Part] = []
        /// What describes the current part, by the names of its fields.
        var described: [String: [UInt8]] = [:]
        var current: Part?
        var decoder = TransferDecoder(.plain)
        /// The bytes of the message that have been read.
        var offset = 0
        /// Bytes of the current part that may still be held.
        var room = 0
        var headerRoom = Limit.headerBytes
        var pictureRoom = Limit.pictureBytes
        /// The bytes that are held of inline parts, by their type.
        var heldBytes: [String: Int] = [:]
        /// The numbers of the current part and of those around it, by depth.
        var path: [Int] = []

        mutating func take(_ event: MIMEReader.Event, of part: MIMEReader.Part) {
            switch event {
            case .field(let name, let bytes):
                self.offset += bytes.count
                self.note(name, bytes, isOfMessage: part.number == 0)
            case .headerBytes(let bytes, _):
                self.offset += bytes.count
                if part.number == 0 { self.found.isHeaderCut = true }
            case .headerEnd(let bytes):
                self.offset += bytes.count
                self.begin(part)
            case .text(let segment):
                self.offset += segment.bytes.count
                if self.current != nil, self.wanted == nil { self.add(self.decoder.take(segment)) }
            case .textEnd(let isAtBoundary):
                self.add(self.decoder.finish(isAtBoundary: isAtBoundary))
                self.end(part, isAtBoundary: isAtBoundary)
            case .boundary(let segment): self.offset += segment.bytes.count
            case .unclosed: break
            }
        }

        private mutating func note(_ name: String, _ bytes: [UInt8], isOfMessage: Bool) {
            let written = bytes.prefix { $0 != UInt8(ascii: ":") }
            let value = bytes.dropFirst(written.count + 1).unfolded
            if Part.fieldNames.contains(name) {
                self.described[name] = self.described[name] ?? value
            }
            guard isOfMessage, self.wanted == nil else { return }
            guard bytes.count <= self.headerRoom, self.found.fields.count < Limit.fields else {
                self.found.isHeaderCut = true
                return
            }
            self.headerRoom -= bytes.count
            self.found.fields.append(
                (String(decoding: written.trimmed, as: UTF8.self), HeaderText.decoded(value)))
        }

        private mutating func begin(_ read: MIMEReader.Part) {
            defer { self.described = [:] }
            guard read.number < Limit.parts || read.number == self.wanted else {
                self.found.unlistedAttachments += 1
                return
            }
            let part = Part(read, self.described, at: self.offset)
            self.current = part
            self.decoder = part.decoder.transfer
            guard self.wanted == nil else { return }
            self.path = Array(self.path.prefix(read.depth))
            if let parent = self.path.last { self.parts[parent].children.append(part.number) }
            self.path.append(part.number)
            let isPicture = part.type.hasPrefix("image/") || part.type == "application/octet-stream"
            self.room = part.contentID != nil && isPicture ? self.pictureRoom : 0
            guard part.isInline else { return }
            let held = self.heldBytes[part.type] ?? 0
            self.room = min(Limit.textBytes, Limit.candidateBytes - held)
        }

        private mutating func add(_ bytes: [UInt8]) {
            guard !bytes.isEmpty, self.current != nil else { return }
            let held = bytes.prefix(self.room)
            self.room -= held.count
            self.current?.byteCount += bytes.count
            self.current?.content += held
        }

        private mutating func end(_ read: MIMEReader.Part, isAtBoundary: Bool) {
            guard var part = self.current.take() else { return }
            defer { self.parts.append(part) }
            guard !read.hasParts else {
                // What stands before the first part of a multipart is not meant to be seen.
                part.content = []
                part.multipart = PartName.shortened(read.type ?? "", toBytes: Limit.labelBytes)
                return
            }
            part.decoder.end(at: self.offset, isAtBoundary: isAtBoundary)
            if part.isInline {
                self.heldBytes[part.type, default: 0] += part.content.count
            } else {
                if part.content.count < part.byteCount { part.content = [] }
                self.pictureRoom -= part.content.count
            }
        }

        /// Divides the parts into the text, the HTML and the attachments.
        mutating func choose() {
            var shown: Set<Int> = []
            self.found.text = self.body("text/plain", noting: &shown)
            self.found.html = self.body("text/html", noting: &shown)
            for var part in self.parts where part.multipart == nil && !shown.contains(part.number) {
                if part.isInline {
                    if part.isBlank, part.content.count == part.byteCount { continue }
                    part.content = []
                }
                if self.found.attachments.count < Limit.attachments {
                    self.found.attachments.append(part)
                } else {
                    self.found.unlistedAttachments += 1
                }
            }
        }

        private func body(_ type: String, noting shown: inout Set<Int>) -> Body? {
            let first = self.parts.first { $0.multipart == nil && $0.isInline && $0.type == type }
            guard let first else { return nil }
            let chosen = self.parts.shown(type)
            var body = Body()
            var room = Limit.textBytes
            for number in chosen.isEmpty ? [first.number] : chosen where !body.isCut {
                let part = self.parts[number]
                let count = min(room, part.content.count)
                if room < Limit.textBytes { body.text += "\r\n" }
                body.text += part.text(bytesMax: count)
                body.isCut = count < part.byteCount
                room -= count
                shown.insert(number)
            }
            return body
        }
    }
}

extension MessageOutline.Part {
    fileprivate static let fieldNames = [
        "content-type", "content-disposition", "content-id", "content-transfer-encoding",
    ]

    /// - Parameter offset: where the part's body begins in the message.
    fileprivate init(_ read: MIMEReader.Part, _ fields: [String: [UInt8]], at offset: Int) {
        func label(_ text: String) -> String {
            PartName.shortened(text, toBytes: MessageOutline.Limit.labelBytes)
        }
        func id(_ text: String) -> String { label(text.filter { $0 != "<" && $0 != ">" }) }
        func parameter(_ name: String) -> String? {
            PartName.parameter(name, of: fields["content-type"] ?? [])
        }
        let disposition = fields["content-disposition"] ?? []
        let name = PartName.parameter("filename", of: disposition) ?? parameter("name")
        let isAttached =
            name != nil || disposition.lazy.map(Syntax.lower).starts(with: "attachment".utf8)
        let type = Self.meantType(of: read)
        let encoding = (fields["content-transfer-encoding"] ?? []).map(Syntax.lower)
        let isUUEncoded = ["uue", "x-uue"].contains { encoding.starts(with: $0.utf8) }
        self.number = read.number
        self.type = label(type)
        self.name = name.map(label)
        self.contentID = fields["content-id"].map { id(String(decoding: $0, as: UTF8.self)) }
        self.charset = label(read.charset)
        self.isInline = !isAttached && ["text/plain", "text/html"].contains(type)
        self.start = parameter("start").map(id)
        self.isFlowed = type == "text/plain" && parameter("format")?.lowercased() == "flowed"
        self.deletesSpace = parameter("delsp")?.lowercased() == "yes"
        self.decoder = PartDecoder(
            TransferDecoder(read.encoding, isUUEncoded: isUUEncoded), at: offset)
    }

    /// An invalid type counts as plain text (RFC 2045 §5.2), and so does a multipart whose parts
    /// cannot be found.
    private static func meantType(of read: MIMEReader.Part) -> String {
        let stated = read.type ?? (read.kind == .text ? "" : "message/rfc822")
        let type = stated.split { ",:(\"".contains($0) }.first ?? ""
        let words = type.split(separator: "/")
        return words.count == 2 && words[0] != "multipart" ? String(type) : "text/plain"
    }
}
