// Path+Pasted.swift - reads an address that was copied from a suppression list.

extension Path {
    /// The address in a line of an exported file, as the list keeps it; nil if there is none.
    package static func pastedAddress(_ text: String) -> String? {
        let isPadding = { (letter: Character) in
            letter.isWhitespace || "<>\u{FEFF}\u{200B}".contains(letter)
        }
        let bare = String(text.drop(while: isPadding).reversed().drop(while: isPadding).reversed())
        // `*` would be taken for a pattern, and is none.
        guard let path = Path.address(bare), path.address.utf8.contains(UInt8(ascii: "@")),
            !bare.hasPrefix("*@")
        else { return nil }
        return path.address
    }
}
