// EncodedParameters.swift - parameters of MIME fields in ASCII: `; filename*=utf-8''M%C3%A4rz.pdf`.
//
// Takes     the value of Content-Type or Content-Disposition on one line.
// Gives     the same value; parameters that are not ASCII are written anew.
// Standard  RFC 2231 §4. Encoded words may not stand there (RFC 2047 §5).

enum EncodedParameters {
    static func encode(_ value: [UInt8], charset: String) -> [UInt8] {
        let parts = Self.parts(value).map { part in
            part.contains { $0 >= 0x7F } ? Self.encoded(part, charset) : Array(part)
        }
        return Array(parts.joined(separator: [Self.semicolon]))
    }

    private static let semicolon = UInt8(ascii: ";")
    private static let quote = UInt8(ascii: "\"")

    /// Splits at semicolons outside quotes.
    static func parts(_ value: [UInt8]) -> [ArraySlice<UInt8>] {
        var parts: [ArraySlice<UInt8>] = []
        var start = 0
        var at = 0
        var isQuoted = false
        while at < value.count {
            switch value[at] {
            case Self.quote: isQuoted.toggle()
            case UInt8(ascii: "\\") where isQuoted: at += 1
            case Self.semicolon where !isQuoted:
                parts.append(value[start..<at])
                start = at + 1
            case _: break
            }
            at += 1
        }
        return parts + [value[start...]]
    }

    private static func encoded(_ part: ArraySlice<UInt8>, _ charset: String) -> [UInt8] {
        guard let sign = part.firstIndex(of: UInt8(ascii: "=")) else {
            // This is not a parameter, so there is no way to declare a charset.
            return part.map { $0 >= 0x7F ? UInt8(ascii: "?") : $0 }
        }
        var name = Array(part[..<sign])
        while let last = name.last, last == 0x20 || last == 0x09 { name.removeLast() }
        let isExtended = name.last == UInt8(ascii: "*")
        var out = name + Array((isExtended ? "=" : "*=\(charset)''").utf8)
        for byte in Self.plain(part[(sign + 1)...]) {
            let isKept =
                Syntax.isAlphanumeric(byte) || "-._".utf8.contains(byte)
                || isExtended && "%'".utf8.contains(byte)
            if isKept { out.append(byte) } else { out += Self.percent(byte) }
        }
        return out
    }

    /// Without blanks around it, quotes and backslashes.
    static func plain(_ value: ArraySlice<UInt8>) -> [UInt8] {
        let text = value.trimmed
        guard text.first == Self.quote else { return Array(text) }
        var result: [UInt8] = []
        var isEscaped = false
        for byte in text.dropFirst() {
            if !isEscaped && byte == UInt8(ascii: "\\") {
                isEscaped = true
            } else if !isEscaped && byte == Self.quote {
                break
            } else {
                result.append(byte)
                isEscaped = false
            }
        }
        return result
    }

    static func percent(_ byte: UInt8) -> [UInt8] {
        let hex = Array("0123456789ABCDEF".utf8)
        return [UInt8(ascii: "%"), hex[Int(byte >> 4)], hex[Int(byte & 15)]]
    }
}
