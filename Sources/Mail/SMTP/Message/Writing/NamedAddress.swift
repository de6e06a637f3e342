// NamedAddress.swift - one address as applications write it, with or without a name.

import Primitives

/// `jo@example.org`, or `NAME <jo@example.org>` as applications join it: the name is any text.
struct NamedAddress {
    let name: ArraySlice<UInt8>
    let address: String
    private let isBracketed: Bool

    /// - Parameter member: where the text stands, for a fault.
    init(_ text: String, in member: String) throws(DraftFault) {
        guard text.utf8.count <= MessageDraft.Limit.fieldBytes else {
            throw .invalid("\(member) has more than \(MessageDraft.Limit.fieldBytes) bytes")
        }
        let bytes = Array(text.utf8)
        guard bytes.last == UInt8(ascii: ">"), let angle = bytes.lastIndex(of: UInt8(ascii: "<"))
        else {
            (self.name, self.address, self.isBracketed) = ([], text, false)
            return
        }
        self.name = bytes[..<angle].trimmed
        self.address = String(decoding: bytes[(angle + 1)...].dropLast().trimmed, as: UTF8.self)
        self.isBracketed = true
        // An address before a comma or in brackets is meant as one more, and would be dropped.
        let end = self.name.lastIndex { ",;>".utf8.contains($0) }
        let others = end.map { RecipientList(self.name[...$0]).addresses } ?? []
        guard !others.contains(where: { $0.utf8.contains(UInt8(ascii: "@")) }) else {
            throw .invalid("\(member): \(text.debugDescription) is not one address")
        }
    }

    init(valid text: String, in member: String, _ kind: Path.Kind = .forward) throws(DraftFault) {
        try self.init(text, in: member)
        guard Path.address(self.address, kind) != nil else {
            throw .invalid("\(member): \(text.debugDescription) is not an address")
        }
    }

    /// For a header field.
    var text: [UInt8] {
        // The envelope's form has the quotes that a local part needs.
        let normal = Path.address(self.address)?.address ?? self.address
        let isSame = normal == self.address || normal.lowercased() == self.address.lowercased()
        let address = self.address.isEmpty ? "MAILER-DAEMON" : isSame ? self.address : normal
        guard self.isBracketed else { return Array(address.utf8) }
        return AddressField.mailbox(name: self.name, address: address)
    }
}
