// AddressField.swift - quotes the names in an address field, and writes its domains in A-labels.
//
// Never     quotes a name that holds another address: `a@x B <b@x>` may mean two mailboxes.
// Hot path  a field that stays as it is costs no memory.
// Standard  RFC 5322 §3.2.4, §3.4; RFC 5890 §2.3.2.1 (A-labels).

import Primitives

package enum AddressField {
    private static let quote = UInt8(ascii: "\"")
    private static let backslash = UInt8(ascii: "\\")
    private static let at = UInt8(ascii: "@")

    /// `name <address>`, with quotes if the name needs them.
    ///
    /// - Parameter name: as it shall be shown, or one quoted string. Without line ends.
    package static func mailbox(name: ArraySlice<UInt8>, address: String) -> [UInt8] {
        let isAtoms = name.allSatisfy { Syntax.isAtom($0) || $0 == 0x20 || $0 >= 0x80 }
        let isQuoted = name.first == Self.quote && Self.quotedEnd(name) == name.endIndex
        let phrase = isAtoms || isQuoted ? Array(name) : Self.quoted(name)
        return phrase + "\(name.isEmpty ? "" : " ")<\(address)>".utf8
    }

    package static func quoted(_ text: some Sequence<UInt8>) -> [UInt8] {
        var result = [Self.quote]
        for byte in text {
            if byte == Self.quote || byte == Self.backslash { result.append(Self.backslash) }
            result.append(byte)
        }
        return result + [Self.quote]
    }

    /// The text that words and quoted strings stand for.
    package static func unquoted(_ words: some Sequence<UInt8>) -> [UInt8] {
        var result: [UInt8] = []
        var isQuoted = false
        var isEscaped = false
        for byte in words {
            if !isEscaped && isQuoted && byte == Self.backslash {
                isEscaped = true
            } else if !isEscaped && byte == Self.quote {
                isQuoted.toggle()
            } else {
                result.append(byte)
                isEscaped = false
            }
        }
        return result
    }

    /// The index after the quoted string with which `text` begins; nil if it is not closed.
    package static func quotedEnd(_ text: ArraySlice<UInt8>) -> Int? {
        var at = text.startIndex + 1
        while at < text.endIndex, text[at] != Self.quote {
            at += text[at] == Self.backslash ? 2 : 1
        }
        return at < text.endIndex ? at + 1 : nil
    }

    /// Repairs the value that lies at `range` of the draft's bytes, and returns what it had.
    static func repair(
        _ range: Range<Int>, of bytes: UnsafeRawBufferPointer, isAuthor: Bool,
        _ edits: inout ByteEdits
    ) -> RepairNotes.Flaws {
        let value = UnsafeRawBufferPointer(rebasing: bytes[range])
        let shifted = { (inner: Range<Int>) in
            range.lowerBound + inner.lowerBound..<range.lowerBound + inner.upperBound
        }
        var flaws = RepairNotes.Flaws()
        var mailboxes = Mailboxes(value, isAuthor: isAuthor)
        while let mailbox = mailboxes.next() {
            if Self.hasSpecial(value, mailbox.name) {
                let name = Array(value[mailbox.name])[...].trimmed
                if name.elementsEqual(value[mailbox.address]) || !Self.hasAddress(name) {
                    let start = mailbox.name.lowerBound + name.startIndex
                    edits.replace(
                        shifted(start..<start + name.count), by: Self.quoted(Self.unquoted(name)))
                    flaws.insert(.name)
                }
            }
            if let domain = Self.unicodeDomain(value, mailbox.address),
                let labels = DomainName.ascii(value[domain])
            {
                edits.replace(shifted(domain), by: labels)
                flaws.insert(.domain)
            }
        }
        return flaws
    }

    /// Adds the sender's address to a From that has only a name, and returns whether it has.
    ///
    /// An `@` may belong to a mistyped address, whose owner must not be replaced. A word such as
    /// `root` is a local address. `HeaderEditor` qualifies that, and replaces an empty From.
    static func complete(
        author range: Range<Int>, of bytes: UnsafeRawBufferPointer, with sender: String,
        _ edits: inout ByteEdits
    ) -> Bool {
        let value = UnsafeRawBufferPointer(rebasing: bytes[range])
        guard !value.contains(Self.at), let last = value.lastIndex(where: { $0 > 0x20 })
        else { return false }
        var mailboxes = Mailboxes(value, isAuthor: true)
        while let address = mailboxes.next()?.address {
            guard address.isEmpty || value[address].starts(with: "=?".utf8) else { return false }
        }
        let name = FixedAuthor.name(value[...last])
        guard !name.isEmpty else { return false }
        let address = sender.isEmpty ? "MAILER-DAEMON" : sender
        edits.replace(
            range.lowerBound..<range.lowerBound + last + 1, by: [0x20] + name + " <\(address)>".utf8
        )
        return true
    }

    /// Whether a name has, outside quotes and comments, a sign at which readers would split it.
    private static func hasSpecial(_ bytes: UnsafeRawBufferPointer, _ name: Range<Int>) -> Bool {
        var (at, depth, isQuoted) = (name.lowerBound, 0, false)
        while at < name.upperBound {
            let byte = bytes[at]
            at += 1
            if byte == Self.backslash && (isQuoted || depth > 0) {
                at += 1
            } else if byte == Self.quote && depth == 0 {
                isQuoted.toggle()
            } else if !isQuoted && byte == UInt8(ascii: "(") {
                depth += 1
            } else if depth > 0 {
                if byte == UInt8(ascii: ")") { depth -= 1 }
            } else if !isQuoted && Syntax.isGraphic(byte) && !Syntax.isAtom(byte) {
                // Every reader takes dots (RFC 5322 §4.1).
                if byte != UInt8(ascii: ".") { return true }
            }
        }
        return false
    }

    private static func hasAddress(_ name: ArraySlice<UInt8>) -> Bool {
        name.split { $0 <= 0x20 }.contains { $0.dropFirst().dropLast().contains(Self.at) }
    }

    private static func unicodeDomain(
        _ bytes: UnsafeRawBufferPointer, _ address: Range<Int>
    ) -> Range<Int>? {
        var at = address.upperBound
        var seen: UInt8 = 0
        while at > address.lowerBound, bytes[at - 1] != Self.at {
            at -= 1
            seen |= bytes[at]
        }
        guard seen >= 0x80, at > address.lowerBound else { return nil }
        // An address with such a local part needs SMTPUTF8 anyway.
        return bytes[address.lowerBound..<at].contains { $0 >= 0x80 }
            ? nil : at..<address.upperBound
    }
}
