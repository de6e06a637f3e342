// Charset.swift - text in any charset, as a mail program would show it.
//
// Never     runs inside `apply`: the tables are those of this machine's C library.
// Standard  WHATWG Encoding §4.2 (names and labels).

import Primitives

package enum Charset {
    /// Each line has a charset of the C library, and then labels that mean this charset. They are
    /// the labels that the library lacks, or that senders use for a larger charset. The library
    /// gets all other labels as they are.
    private static let labels = """
        utf-8 utf8 unicode11utf8 unicode20utf8
        us-ascii usascii ascii ansix341968
        utf-7 unicode11utf7
        utf-16le utf16 utf16le unicode csunicode unicodefeff ucs2 iso10646ucs2
        utf-16be utf16be unicodefffe
        cp1252 iso88591 iso885911987 isoir100 latin1 l1 csisolatin1 cp819 ibm819
        cp1254 iso88599 iso885991989 isoir148 latin5 l5 csisolatin5
        cp874 iso885911 tis620 dos874
        iso-8859-6 iso88596e iso88596i csiso88596e csiso88596i
        iso-8859-7 suneugreek
        iso-8859-8 iso88598e iso88598i csiso88598e csiso88598i visual logical
        iso-8859-15 l9 csisolatin9
        koi8-r koi koi8 koi8r
        koi8-u koi8ru
        macintosh macroman
        mac-cyrillic macukrainian
        gb18030 gbk gb2312 gb231280 csgb2312 csiso58gb231280 isoir58 chinese eucgb2312cn
        big5-hkscs big5 big5tw cnbig5 csbig5 xbig5
        euc-jp-ms eucjp cseucpkdfmtjapanese
        iso-2022-jp-3 iso2022jp csiso2022jp
        cp932 shiftjis sjis csshiftjis mskanji
        cp949 euckr cseuckr ksc5601 ksc56011987 ksc56011989 csksc56011987 isoir149 korean windows949
        """

    /// The keys have only the letters and digits of a label.
    private static let meant: [String: String] = {
        var names: [String: String] = [:]
        for line in Charset.labels.split(separator: "\n") {
            let words = line.split(separator: " ").map { String($0) }
            for label in words.dropFirst() { names[label] = words[0] }
        }
        return names
    }()

    private static func systemName(of label: String) -> String {
        let lower = Array(label.lowercased().utf8)[...].trimmed
        let name = lower.dropFirst(lower.starts(with: "x-".utf8) ? 2 : 0)
        let key = String(decoding: name.filter(Syntax.isAlphanumeric), as: UTF8.self)
        return Self.meant[key] ?? String(decoding: name, as: UTF8.self)
    }

    /// What is not valid becomes U+FFFD. An unknown charset counts as UTF-8, or as Windows-1252 if
    /// the bytes cannot be UTF-8.
    package static func text(_ bytes: [UInt8], from label: String) -> String {
        var name = label == "utf-8" || label.isEmpty ? label : Self.systemName(of: label)
        // Japanese mail often has no label, and its letters are bytes of ASCII, including `@`.
        if name.isEmpty || name == "us-ascii", bytes.contains("\u{1B}$B".utf8) {
            name = "iso-2022-jp-3"
        }
        // A byte order mark overrides the label's byte order.
        let isMarked = bytes.count > 1 && bytes[0] >= 0xFE && bytes[0] ^ bytes[1] == 1
        if isMarked, name.hasPrefix("utf-16") { name = "utf-16" }
        if name == "utf-8" { return String(decoding: bytes, as: UTF8.self) }
        let isName =
            !name.isEmpty && name != "us-ascii"
            && name.utf8.allSatisfy { Syntax.isAlphanumeric($0) || "-_.:".utf8.contains($0) }
        if isName, let text = SystemCharsets.text(bytes, from: name) {
            guard name == "iso-2022-jp-3", text.unicodeScalars.contains("\u{FFFD}") else {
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
