// Charset.swift - text in any charset as UTF-8, well enough to find ASCII words and addresses.
//
// Gives     UTF-8, UTF-16 and Latin-1 exactly. Of other charsets, what is not ASCII becomes U+FFFD.

import Primitives

package enum Charset {
    /// - Parameter name: in lower case; empty if unknown. The bytes count for more than the name.
    package static func utf8(_ bytes: [UInt8], from name: String) -> [UInt8] {
        switch SavedText.form(bytes) {
        case .utf16(let isBigEndian, let markBytes):
            return Self.utf8(fromUTF16: bytes[markBytes...], isBigEndian: isBigEndian)
        case .utf8 where name.hasPrefix("utf-16") && bytes.contains(0):
            return Self.utf8(fromUTF16: bytes[...], isBigEndian: name != "utf-16le")
        case .utf8(let markBytes):
            let text = Self.withoutShifts(bytes[markBytes...])
            if String(validating: text, as: UTF8.self) != nil { return text }
            guard ["iso-8859-1", "iso-8859-15", "windows-1252"].contains(name) else {
                return Array(String(decoding: text, as: UTF8.self).utf8)
            }
            return Array(String(decoding: text.map(UInt16.init), as: UTF16.self).utf8)
        }
    }

    package static func utf8(fromUTF16 bytes: ArraySlice<UInt8>, isBigEndian: Bool) -> [UInt8] {
        let units = stride(from: bytes.startIndex, to: bytes.endIndex - 1, by: 2).map { at in
            let (first, second) = (UInt16(bytes[at]), UInt16(bytes[at + 1]))
            return isBigEndian ? first << 8 | second : second << 8 | first
        }
        return Array(String(decoding: units, as: UTF16.self).utf8)
    }

    /// ISO-2022-JP (RFC 1468) writes Japanese with the bytes of ASCII, also with `@`.
    private static func withoutShifts(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        let escape: UInt8 = 0x1B
        guard bytes.contains(escape) else { return Array(bytes) }
        var (rest, text) = (bytes, [UInt8]())
        while let byte = rest.popFirst() {
            if byte == escape, rest.first == UInt8(ascii: "$") {
                rest = rest.drop { $0 != escape && $0 != 0x0A }
                text += "\u{FFFD}".utf8
            } else if byte == escape, rest.first == UInt8(ascii: "(") {
                rest = rest.dropFirst(2)
            } else {
                text.append(byte)
            }
        }
        return text
    }
}
