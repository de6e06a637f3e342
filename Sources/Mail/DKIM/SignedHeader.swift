// SignedHeader.swift - collects the header fields that a DKIM signature covers.
//
// A signer needs three things from a header: the domain of `From`, which selects the key; the list
// of signed field names, for the tag `h=`; and those fields in canonical form, for the hash. `add`
// reads a message with CRLF line ends from its first byte, in pieces of any size. It stores only
// the fields to sign and the existing signatures, within `Limit`. Other fields cost no memory.
//
// A signature does not normally prevent anybody from adding a field. "Oversigning" prevents that by
// listing a name once more than it occurs. For example, a message with one `Subject` gets
// `subject:subject` in `h=`, so a second `Subject` breaks the signature. Fields that mailing lists
// add, such as `List-Id`, are never oversigned.
//
// Standard  RFC 6376 §3.4.1, §3.4.2, §5.4; RFC 8058 §4 (both List-Unsubscribe fields);
//           RFC 9477 §3.1 (both CFBL fields).

import Primitives
import SMTP

package struct SignedHeader: Sendable {
    package enum Limit {
        package static let bytes = 4 << 20
        package static let fields = 500
        /// At most this many existing signatures are examined, from the top.
        static let signatures = 8
    }

    /// When a name is listed once more than it occurs, so that nobody can add such a field.
    private enum Oversigning { case always, ifPresent, never }

    /// Mailing lists add fields of the last group, which must not break the signature.
    private static let usual: [(name: String, oversigning: Oversigning)] =
        ["from", "reply-to", "subject", "to", "cc", "date", "message-id"].map { ($0, .always) }
        + [
            "mime-version", "content-type", "content-transfer-encoding", "in-reply-to",
            "references", "cfbl-address", "cfbl-feedback-id",
        ]
        .map { ($0, .ifPresent) }
        + [
            "sender", "list-id", "list-help", "list-post", "list-owner", "list-subscribe",
            "list-unsubscribe", "list-unsubscribe-post", "feedback-id",
        ].map { ($0, .never) }
    private static let usuallyKept = Set(Self.usual.map(\.name) + ["dkim-signature"])
    /// A name cannot be longer than the longest line (RFC 5322 §2.1.1).
    private static let nameBytesMax = 998

    private enum State { case lineStart, name, rest, emptyLine, ended }
    private var covered = Self.usual
    private var kept = Self.usuallyKept
    private var state = State.lineStart
    private var name: [UInt8] = []
    /// Whether the current line belongs to the last of `fields`.
    private var isKeeping = false
    private var fields: [(name: String, bytes: [UInt8])] = []
    private var keptBytes = 0
    private var isTooLarge = false

    /// - Parameter fields: the names to sign, in lower case. An empty list selects the defaults.
    package init(covering fields: [String] = [], except exceptions: [String] = []) {
        guard !fields.isEmpty || !exceptions.isEmpty else { return }
        if !fields.isEmpty {
            self.covered = fields.map { name in
                Self.usual.first { $0.name == name } ?? (name, .ifPresent)
            }
        }
        self.covered.removeAll { exceptions.contains($0.name) }
        self.kept = Set(self.covered.map(\.name) + ["dkim-signature"])
    }

    package var hasEnded: Bool { self.state == .ended }

    /// Returns how many of the bytes belong to the header, its empty line included.
    package mutating func add(_ bytes: UnsafeRawBufferPointer) -> Int {
        var at = 0
        while at < bytes.count {
            let byte = bytes[at]
            switch self.state {
            case .ended: return at
            case .emptyLine:
                self.state = .ended
                at += 1
            case .lineStart where byte == 0x0D:
                self.state = .emptyLine
                at += 1
            case .lineStart where byte == 0x20 || byte == 0x09: self.state = .rest
            case .lineStart:
                self.isKeeping = false
                self.name.removeAll(keepingCapacity: true)
                self.state = .name
            case .name where byte == UInt8(ascii: ":"): self.beginField()
            case .name where byte == 0x0A || self.name.count == Self.nameBytesMax:
                self.state = .rest
            case .name:
                self.name.append(byte)
                at += 1
            case .rest:
                let lineEnd = bytes[at...].firstIndex(of: 0x0A)
                let end = lineEnd.map { $0 + 1 } ?? bytes.count
                if lineEnd != nil { self.state = .lineStart }
                if self.isKeeping { self.keep(UnsafeRawBufferPointer(rebasing: bytes[at..<end])) }
                at = end
            }
        }
        return at
    }

    private mutating func beginField() {
        self.state = .rest
        var trimmed = self.name[...]
        while trimmed.last == 0x20 || trimmed.last == 0x09 { trimmed.removeLast() }
        let name = String(decoding: trimmed.map(Syntax.lower), as: UTF8.self)
        self.isKeeping = self.kept.contains(name)
        if self.isKeeping { self.fields.append((name, self.name)) }
    }

    private mutating func keep(_ bytes: UnsafeRawBufferPointer) {
        self.keptBytes += bytes.count
        guard self.keptBytes <= Limit.bytes, self.fields.count <= Limit.fields else {
            (self.isTooLarge, self.state) = (true, .ended)
            return
        }
        self.fields[self.fields.count - 1].bytes += bytes
    }

    // MARK: What the header says.

    private func values(_ name: String) -> [ArraySlice<UInt8>] {
        self.fields.filter { $0.name == name }.map {
            $0.bytes.drop { $0 != UInt8(ascii: ":") }.dropFirst()
        }
    }

    package var author: Result<Author, UnsignedReason> {
        guard !self.isTooLarge else { return .failure(.headerTooLarge) }
        let values = self.values("from")
        guard values.count == 1 else { return .failure(values.isEmpty ? .noFrom : .twoFrom) }
        let signed = self.values("dkim-signature").prefix(Limit.signatures).compactMap {
            value -> KeyName? in
            guard let tags = TagList(value), let domain = tags["d"], let selector = tags["s"]
            else { return nil }
            return KeyName(domain: domain, selector: selector)
        }
        return values[0].withUnsafeBytes(Author.domain).map { Author(domain: $0, signedBy: signed) }
    }

    /// Returns the names for the tag `h=`.
    package func names(oversigns: Bool) -> [String] {
        var names: [String] = []
        for (name, oversigning) in self.covered {
            var count = self.fields.count { $0.name == name }
            if oversigns, oversigning == .always || oversigning == .ifPresent && count > 0 {
                count += 1
            }
            names += repeatElement(name, count: count)
        }
        return names
    }

    /// The named fields as they are hashed. Fields of one name are taken from the bottom up.
    package func canonical(_ names: [String], isRelaxed: Bool) -> [UInt8] {
        var unused = self.fields
        var out: [UInt8] = []
        out.reserveCapacity(self.keptBytes + 1024)
        for name in names {
            guard let place = unused.lastIndex(where: { $0.name == name }) else { continue }
            Self.append(unused.remove(at: place).bytes, isRelaxed: isRelaxed, to: &out)
            out += "\r\n".utf8
        }
        return out
    }

    /// Appends the canonical form of one field, without a line end.
    package static func append(_ field: [UInt8], isRelaxed: Bool, to out: inout [UInt8]) {
        guard isRelaxed else {
            out += field.last == 0x0A ? field.dropLast(2) : field[...]
            return
        }
        // The canonical form is never longer than the field, so it overwrites a copy of the field.
        var end = out.count
        out += field
        out.withUnsafeMutableBufferPointer { room in
            var (isName, hasValue, hasBlank) = (true, false, false)
            for byte in field where byte != 0x0D && byte != 0x0A {
                if byte == 0x20 || byte == 0x09 {
                    hasBlank = hasValue
                    continue
                }
                if hasBlank {
                    room[end] = 0x20
                    end += 1
                }
                room[end] = isName ? Syntax.lower(byte) : byte
                end += 1
                (hasValue, hasBlank) = (!isName, false)
                isName = isName && byte != UInt8(ascii: ":")
            }
        }
        out.removeLast(out.count - end)
    }
}

/// An `Author` holds the parts of a header that decide which keys sign.
package struct Author: Hashable, Sendable {
    /// This is the domain of `From` in A-labels, or nil if the field has no domain.
    package var domain: String?
    /// The keys of the signatures that the message already has.
    package var signedBy: [KeyName]

    package init(domain: String?, signedBy: [KeyName] = []) {
        self.domain = domain
        self.signedBy = signedBy
    }

    /// The one domain that the value of a From field names, if any.
    package static func domain(inFrom value: UnsafeRawBufferPointer) -> Result<
        String?, UnsignedReason
    > {
        var spans = AddressSpans(value)
        var found: String?
        while let span = spans.next() {
            guard let at = value[span].lastIndex(of: UInt8(ascii: "@")) else { continue }
            var name = value[(at + 1)..<span.upperBound]
            if name.last == UInt8(ascii: ".") { name = name.dropLast() }
            guard let bytes = DomainName.ascii(name) else { continue }
            let domain = String(decoding: bytes, as: UTF8.self)
            guard found ?? domain == domain else { return .failure(.twoFrom) }
            found = domain
        }
        return .success(found)
    }
}
