// Markup.swift - the words and lines of a report that comes only as HTML.

import SMTP

enum Markup {
    private static let breaks: Set<String> = [
        "br", "p", "div", "tr", "li", "h1", "h2", "h3", "pre",
    ]
    private static let entities: [(name: String, byte: Unicode.Scalar)] = [
        ("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&"), ("&quot;", "\""), ("&nbsp;", " "),
        ("&#39;", "'"), ("&#43;", "+"), ("&#64;", "@"),
    ]

    static func plain(_ html: TextLine) -> [UInt8] {
        var (rest, text) = (html, [UInt8]())
        var isHidden = false
        while let byte = rest.first, text.count < 2 * ReportReading.Limit.textBytes {
            if byte == UInt8(ascii: "<") {
                let tag = rest.dropFirst().prefix { $0 != UInt8(ascii: ">") }
                rest = rest.dropFirst(tag.count + 2)
                let name = tag.prefix(while: Syntax.isAlphanumeric).string.lowercased()
                isHidden = name == "style" || name == "script"
                if Self.breaks.contains(name) {
                    text.append(0x0A)
                    rest = rest.drop { $0 == 0x0D || $0 == 0x0A }
                } else if name == "td" {
                    text.append(0x20)
                } else if !tag.contains(0x20), tag.contains(UInt8(ascii: "@")) {
                    // An address whose brackets were not escaped.
                    text += "<".utf8 + tag + ">".utf8
                }
            } else if byte == UInt8(ascii: "&"),
                let entity = Self.entities.first(where: { rest.starts(with: $0.name.utf8) })
            {
                text.append(UInt8(ascii: entity.byte))
                rest = rest.dropFirst(entity.name.utf8.count)
            } else {
                if !isHidden { text.append(byte) }
                rest = rest.dropFirst()
            }
        }
        return text
    }
}
