// AddressList.swift - envelope addresses from arguments and aliases, and what to say of wrong ones.

import CommandIO
import SMTP

enum AddressList {
    /// At least one address; any mistyped one is a failure.
    static func addresses(in text: String) throws(CommandFailure) -> [String] {
        let list = RecipientList(ArraySlice(text.utf8))
        guard list.mistyped.isEmpty, !list.addresses.isEmpty else {
            throw Self.invalid(list.mistyped.first ?? text)
        }
        return list.addresses
    }

    /// A quoted string on one line (RFC 5322 §3.2.4).
    static func quoted(_ text: String) -> String {
        String(decoding: AddressField.quoted(Human.safe(text).utf8), as: UTF8.self)
    }

    static func invalid(_ text: String) -> CommandFailure {
        CommandFailure(
            .badData, "\(Self.quoted(text)) is not an address; write it like ann@example.org")
    }
}
