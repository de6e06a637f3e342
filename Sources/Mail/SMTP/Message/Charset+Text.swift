// Charset+Text.swift - text in any charset, as a mail program would show it.
//
// Never     runs inside `apply`: the tables are those of this machine's C library.

import Primitives

extension Charset {
    /// Names that senders give to a larger charset, or that the C library spells differently.
    private static let meant = [
        "iso-8859-1": "cp1252", "latin1": "cp1252", "gb2312": "gb18030", "gbk": "gb18030",
        "euc-kr": "cp949", "ks_c_5601-1987": "cp949", "shift_jis": "cp932", "x-sjis": "cp932",
        "iso-2022-jp": "iso-2022-jp-3", "iso-8859-8-i": "iso-8859-8", "tis-620": "cp874",
        "unicode-1-1-utf-7": "utf-7", "big5_tw": "big5", "eucgb2312_cn": "gb18030",
    ]

    /// What is not valid becomes U+FFFD. An unknown charset counts as UTF-8, or as Windows-1252 if
    /// the bytes cannot be UTF-8.
    package static func text(_ bytes: [UInt8], from name: String) -> String {
        let name = name.lowercased()
        if name == "utf-8" || name == "utf8" { return String(decoding: bytes, as: UTF8.self) }
        let isName =
            !name.isEmpty && name != "us-ascii"
            && name.utf8.allSatisfy { Syntax.isAlphanumeric($0) || "-_.".utf8.contains($0) }
        if isName, let text = SystemCharsets.text(bytes, from: Self.meant[name] ?? name) {
            guard name == "iso-2022-jp", text.unicodeScalars.contains("\u{FFFD}") else {
                return text
            }
            return Self.shiftJIS(bytes).flatMap { SystemCharsets.text($0, from: "cp932") } ?? text
        }
        return String(validating: bytes, as: UTF8.self) ?? SystemCharsets.text(
            bytes, from: "cp1252")
            ?? String(decoding: bytes, as: UTF8.self)
    }

    /// Browsers read ISO-2022-JP with Windows' additions, such as ①. The C library has those only
    /// in Shift JIS. Nil if the text is broken, or has a set that browsers lack.
    private static func shiftJIS(_ bytes: [UInt8]) -> [UInt8]? {
        var rest = bytes[...]
        var set = "(B"
        var out: [UInt8] = []
        while let byte = rest.popFirst() {
            switch (byte, set) {
            case (0x1B, _):
                set = String(decoding: rest.prefix(2), as: UTF8.self)
                rest = rest.dropFirst(2)
            case (...0x20, _), (...0x7F, "(B"), (...0x7F, "(J"): out.append(byte)
            case (...0x5F, "(I"): out.append(byte | 0x80)
            case (...0x7E, "$B"), (...0x7E, "$@"):
                guard let cell = rest.popFirst(), (0x21...0x7E).contains(cell) else { return nil }
                let shift: UInt8 = byte.isMultiple(of: 2) ? 0x7E : cell < 0x60 ? 0x1F : 0x20
                out.append((byte + 1) / 2 + (byte < 0x5F ? 0x70 : 0xB0))
                out.append(cell + shift)
            case _: return nil
            }
        }
        return out
    }
}
