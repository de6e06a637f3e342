// FixedAuthor.swift - the From of a relay with one sender, where replacing addresses is not enough.
//
// Takes     the value of a From field.
// Gives     one mailbox with the fixed address, if the value has no usable address, or several that
//           all become that one. A smart host would refuse either.
// Standard  RFC 5322 §3.2.4 (quoted strings), §3.6.2 (several authors need a Sender).

struct FixedAuthor {
    /// The value without the blanks and the line end around it.
    let range: Range<Int>
    let mailbox: [UInt8]
    let setsReplyTo: Bool

    /// Nil if the addresses can be changed where they stand.
    init?(_ value: UnsafeRawBufferPointer, by rewriting: AddressRewriting) {
        guard let fixed = rewriting.fixedAuthor,
            let first = value.firstIndex(where: { $0 > 0x20 }),
            let last = value.lastIndex(where: { $0 > 0x20 })
        else { return nil }
        var (count, setsReplyTo) = (0, false)
        var mailboxes = Mailboxes(value, isAuthor: true)
        while let span = mailboxes.next()?.address {
            let old = UnsafeRawBufferPointer(rebasing: value[span])
            let change = rewriting.headerAddress(old, in: .from)
            guard let address = change?.address ?? Self.address(old) else { continue }
            guard address == fixed else { return nil }
            count += 1
            if change?.setsReplyTo == true { setsReplyTo = true }
        }
        guard count != 1 else { return nil }
        let name = count == 0 ? Self.name(value[first...last]) : []
        self.range = first..<last + 1
        self.mailbox = name.isEmpty ? Array(fixed.utf8) : name + Array(" <\(fixed)>".utf8)
        self.setsReplyTo = setsReplyTo
    }

    private static func address(_ bytes: UnsafeRawBufferPointer) -> String? {
        guard bytes.contains(UInt8(ascii: "@")), let text = String(validating: bytes, as: UTF8.self)
        else { return nil }
        return Path.address(text)?.address
    }

    /// The text as a display name. Plain words get no quotes, which would hide an encoded word.
    static func name(_ text: Slice<UnsafeRawBufferPointer>) -> [UInt8] {
        let words = text.filter { !"\"\\<>".utf8.contains($0) }.split { $0 <= 0x20 }
        let name = Array(words.joined(separator: [0x20]))
        let quote = [UInt8(ascii: "\"")]
        return name.allSatisfy { $0 == 0x20 || Syntax.isAtom($0) } ? name : quote + name + quote
    }
}
