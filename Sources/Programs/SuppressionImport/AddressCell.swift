// AddressCell.swift - the addresses in one argument, or in one cell of a table.

import Primitives
import SMTP

package enum AddressCell {
    /// An export may hold all recipients of a message in one cell. One address may have a comment.
    package static func parts(of text: String) -> [String] {
        if let mark = text.firstRange(of: " #") ?? text.firstRange(of: "\t#"),
            case let before = String(text[..<mark.lowerBound]), Self.address(in: before) != nil
        {
            return [before]
        }
        guard text.utf8.count(where: { $0 == UInt8(ascii: "@") }) > 1 else { return [text] }
        let list = RecipientList(ArraySlice(text.replacing("\n", with: ",").utf8))
        let parts = list.addresses + list.mistyped
        return parts.count > 1 ? parts : [text]
    }

    /// Also that of `Ann <ann@example.org>` and `mailto:ann@example.org`.
    package static func address(in text: String) -> String? {
        var bare = SavedText.trimmed(text[...])[...].trimmingPrefix("mailto:")
        if bare.hasSuffix(">"), let open = bare.lastIndex(of: "<"), !bare[..<open].contains(">") {
            bare = bare[open...]
        }
        // U+FFFD stands for a byte of another code page, so this is not the address that was meant.
        return bare.contains("\u{FFFD}") ? nil : Path.pastedAddress(String(bare))
    }
}
