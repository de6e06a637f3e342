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
        var bytes = Array(text.utf8)
        while let last = bytes.last, Syntax.isBlank(last) { bytes.removeLast() }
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
        guard self.name.contains(UInt8(ascii: "@")), self.name.contains(where: { $0 >= 0x80 })
        else { return AddressField.mailbox(name: self.name, address: address) }
        return self.dividedName + " <\(address)>".utf8
    }

    /// The words in ASCII get quotes of their own, so that an `@` among them is not encoded.
    /// Programs that decode before they parse would take that one for the address.
    private var dividedName: [UInt8] {
        let isQuoted =
            self.name.first == UInt8(ascii: "\"")
            && AddressField.quotedEnd(self.name) == self.name.endIndex
        let shown = isQuoted ? AddressField.unquoted(self.name) : Array(self.name)
        var runs: [(isASCII: Bool, text: [UInt8])] = []
        for word in shown.split(separator: 0x20) {
            let isASCII = word.allSatisfy { $0 < 0x80 }
            if runs.last?.isASCII == isASCII {
                runs[runs.count - 1].text += [0x20] + word
            } else {
                runs.append((isASCII, Array(word)))
            }
        }
        return Array(runs.map { AddressField.quoted($0.text) }.joined(separator: [0x20]))
    }
}
