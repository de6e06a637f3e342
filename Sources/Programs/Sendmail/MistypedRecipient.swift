// MistypedRecipient.swift - carries what is no address through the drop folder, to be reported.
//
// Format    `"the text"@mistyped.invalid`. That is a valid recipient, so older releases read the
//           file too, and its delivery fails with a report (RFC 6761 §6.4).

import SMTP

enum MistypedRecipient {
    private static let suffix = "@mistyped.invalid"
    /// Bytes of the text that are kept; with a backslash before each, they fit a local part.
    private static let textBytes = 150

    static func address(for text: String) -> String? {
        let start = String(decoding: text.utf8.prefix(Self.textBytes), as: UTF8.self)
        return Path.address(AddressList.quoted(start) + Self.suffix)?.address
    }

    /// Nil for a real recipient.
    static func text(in address: String) -> String? {
        guard address.utf8.reversed().starts(with: Self.suffix.utf8.reversed()) else { return nil }
        let local = address.utf8.dropLast(Self.suffix.utf8.count)
        return String(decoding: AddressField.unquoted(local), as: UTF8.self)
    }
}
