// MessageDraft.swift - makes envelope and message of the parts that an application states.
//
// Gives     the same bytes for the same draft: admission adds Date and Message-ID. Each part is
//           honoured, or a fault names it.
// See       MIMEWriter; FieldWriter.

import Primitives

package import struct NIOCore.ByteBuffer

package enum DraftFault: Error, Equatable, Sendable {
    /// A sentence that names the member, as `POST /v1/messages` calls it.
    case invalid(String)
    case tooLarge(limit: Int)
}

package struct MessageDraft: Sendable {
    package enum Limit {
        package static let attachments = 1000
        /// The size limit of one field's value.
        package static let fieldBytes = 1 << 20
    }

    /// The node writes these from other members, or would remove them unread.
    private static let reservedFields = [
        "from", "to", "subject", "mime-version", "content-type", "content-transfer-encoding",
        "resent-bcc",
    ]

    /// Each address is `jo@example.org` or `NAME <jo@example.org>`.
    package var from = ""
    package var to: [String] = []
    package var cc: [String] = []
    package var bcc: [String] = []
    package var replyTo: [String] = []
    /// The envelope's sender, if that is not `from`.
    package var returnPath: String?
    package var subject: String?
    package var text: String?
    package var html: String?
    /// `Bcc` adds recipients, and is not written.
    package var headers: [(name: String, value: String)] = []
    package var attachments: [DraftAttachment] = []

    package init() {}

    /// The sender "" is the null sender.
    package func envelope() throws(DraftFault) -> (sender: String, recipients: [String]) {
        var sender = try NamedAddress(valid: self.from, in: "from", .reverse).address
        if let returnPath {
            sender = try NamedAddress(valid: returnPath, in: "return_path", .reverse).address
        }
        let recipients = try Self.addresses(self.to, "to").map(\.address)
        var copies = try (Self.addresses(self.cc, "cc") + Self.addresses(self.bcc, "bcc"))
            .map(\.address)
        for (name, value) in self.headers where name.lowercased() == "bcc" {
            copies += try Self.blindCopies(value)
        }
        guard !copies.isEmpty else { return (sender, recipients) }
        let normal = { (address: String) in
            (Path.address(address)?.address ?? address).utf8.map(Syntax.lower)
        }
        var known = Set(recipients.map(normal))
        return (sender, recipients + copies.filter { known.insert(normal($0)).inserted })
    }

    /// - Parameter limit: bytes of the content. It stops soon after it has passed them.
    package func compose(
        limit: Int
    ) throws(DraftFault) -> (sender: String, recipients: [String], content: ByteBuffer) {
        guard self.attachments.count <= Limit.attachments else {
            throw .invalid("attachments takes \(Limit.attachments) at most")
        }
        let (sender, recipients) = try self.envelope()
        let isUTF8 = (recipients + [sender]).contains { address in
            address.utf8.contains { $0 >= 0x80 } && Path.address(address)?.isUTF8 == true
        }
        var header: [UInt8] = []
        for (name, value) in try self.fields() {
            header += try Self.lines(name, value, inASCII: !isUTF8)
            guard header.count <= limit else { throw .tooLarge(limit: limit) }
        }
        // Mail programs prefer the HTML, so an empty one would hide the text.
        let html = self.html.flatMap { $0.utf8.allSatisfy { $0 <= 0x20 } ? nil : $0 }
        let text = self.text.flatMap { $0.isEmpty ? nil : $0 }
        let content = try MIMEWriter.message(
            header: header, text: text, html: html, self.attachments, limit: limit)
        return (sender, recipients, content)
    }

    /// Whether `text` is one address, with or without a name.
    package static func isAddress(_ text: String, _ kind: Path.Kind) -> Bool {
        let read = Result { () throws(DraftFault) in try NamedAddress(valid: text, in: "", kind) }
        return if case .success = read { true } else { false }
    }

    /// A whole field for a message that is not composed here; empty without addresses.
    package static func field(_ name: String, addresses: [String]) throws(DraftFault) -> [UInt8] {
        guard !addresses.isEmpty else { return [] }
        let value = try Self.addresses(addresses, name).map(\.text).joined(separator: ", ".utf8)
        return try Self.lines(name, Array(value), inASCII: true)
    }

    private func fields() throws(DraftFault) -> [(name: String, value: [UInt8])] {
        func list(_ all: [NamedAddress]) -> [UInt8] {
            Array(all.map(\.text).joined(separator: ", ".utf8))
        }
        var fields: [(name: String, value: [UInt8])] = []
        var reserved = Self.reservedFields
        let from = try NamedAddress(self.from, in: "from")
        if !from.address.isEmpty || !from.name.isEmpty { fields.append(("From", from.text)) }
        var to: [NamedAddress] = []
        for text in self.to { to.append(try NamedAddress(text, in: "to")) }
        fields.append(("To", to.isEmpty ? Array("undisclosed-recipients:;".utf8) : list(to)))
        for (name, member, texts) in [
            ("Cc", "cc", self.cc), ("Reply-To", "reply_to", self.replyTo),
        ]
        where !texts.isEmpty {
            fields.append((name, list(try Self.addresses(texts, member))))
            reserved.append(name.lowercased())
        }
        if var line = self.subject.map({ Array($0.utf8) }) {
            // A subject that is made from a template file ends as the file does.
            while line.last == 0x0A || line.last == 0x0D { line.removeLast() }
            fields.append(("Subject", line))
        }
        for (name, value) in self.headers {
            guard (1...76).contains(name.utf8.count),
                name.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: ":") })
            else { throw .invalid("headers: \(name.debugDescription) is no field name") }
            guard !reserved.contains(name.lowercased()) else {
                throw .invalid("headers cannot have \(name): the other members decide this field")
            }
            if name.lowercased() != "bcc" { fields.append((name, Array(value.utf8))) }
        }
        return fields
    }

    private static func addresses(
        _ texts: [String], _ member: String
    ) throws(DraftFault) -> [NamedAddress] {
        try texts.map { text throws(DraftFault) in try NamedAddress(valid: text, in: member) }
    }

    private static func blindCopies(_ text: String) throws(DraftFault) -> [String] {
        let value = Array(text.utf8)
        try Self.check(value, of: "Bcc")
        let list = RecipientList(value[...])
        guard list.mistyped.isEmpty, !list.hasSkippedWords else {
            throw .invalid(
                "Bcc: \((list.mistyped.first ?? text).debugDescription) is not an address")
        }
        return list.addresses
    }

    private static func check(_ value: [UInt8], of name: String) throws(DraftFault) {
        guard value.count <= Limit.fieldBytes else {
            throw .invalid("\(name) has more than \(Limit.fieldBytes) bytes")
        }
        guard !value.contains(where: { ($0 < 0x20 && $0 != 9) || $0 == 0x7F }) else {
            throw .invalid("\(name) contains a line end or a control character")
        }
    }

    private static func lines(
        _ name: String, _ value: [UInt8], inASCII: Bool
    ) throws(DraftFault) -> [UInt8] {
        try Self.check(value, of: name)
        guard let lines = FieldWriter.field(name, value, inASCII: inASCII) else {
            throw .invalid("\(name) has a word that does not fit a line of 998 bytes")
        }
        guard !inASCII || lines.allSatisfy({ $0 < 0x80 }) else {
            throw .invalid("\(name) has an address or identifier that cannot be written in ASCII")
        }
        return lines
    }
}
