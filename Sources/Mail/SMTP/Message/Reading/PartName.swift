// PartName.swift - the name of an attachment: as it is stated, and as a file may be called.
//
// Standard  RFC 2231 §3, §4; RFC 2183 §2.3 (no directories). Many programs write encoded words.

enum PartName {
    /// Most file systems allow no longer name.
    private static let fileBytesMax = 255

    /// Nil if the field lacks the parameter, or if that is empty.
    static func parameter(_ name: String, of field: [UInt8]) -> String? {
        var plain: [UInt8]?
        var sections: [(number: Int, isEncoded: Bool, value: [UInt8])] = []
        for parameter in EncodedParameters.parts(field).dropFirst() {
            guard let sign = parameter.firstIndex(of: UInt8(ascii: "=")) else { continue }
            let key = String(decoding: parameter[..<sign].trimmed.map(Syntax.lower), as: UTF8.self)
            let value = EncodedParameters.plain(parameter[(sign + 1)...])
            if key == name {
                plain = plain ?? value
            } else if key.hasPrefix(name + "*") {
                sections.append((Int(key.filter(\.isNumber)) ?? 0, key.hasSuffix("*"), value))
            }
        }
        var bytes: [UInt8] = []
        var charset: String?
        for section in sections.sorted(by: { $0.number < $1.number }) {
            var value = section.value[...]
            let words = value.split(
                separator: UInt8(ascii: "'"), maxSplits: 2, omittingEmptySubsequences: false)
            if section.isEncoded, section.number == 0, words.count == 3 {
                charset = String(decoding: words[0].map(Syntax.lower), as: UTF8.self)
                value = words[2]
            }
            // Only the sign differs from quoted-printable.
            let signed = value.map { $0 == UInt8(ascii: "%") ? UInt8(ascii: "=") : $0 }
            bytes += section.isEncoded ? QuotedPrintable.decode(signed[...]) : Array(value)
        }
        if bytes.isEmpty { bytes = plain ?? [] }
        guard !bytes.isEmpty else { return nil }
        return charset.map { Charset.text(bytes, from: $0) } ?? HeaderText.decoded(bytes)
    }

    /// Cuts out the middle, since the start tells files apart and the end has the extension.
    static func shortened(_ text: String, toBytes limit: Int) -> String {
        guard text.utf8.count > limit else { return text }
        let bytes = Array(text.utf8)
        let half = (limit - "…".utf8.count) / 2
        let cut = bytes[...half].lastIndex { $0 & 0xC0 != 0x80 } ?? 0
        let end = bytes.suffix(half).drop { $0 & 0xC0 == 0x80 }
        return String(decoding: bytes[..<cut], as: UTF8.self) + "…"
            + String(decoding: end, as: UTF8.self)
    }

    /// Removes leading dots, and replaces slashes and characters that hide or reorder others.
    static func file(_ name: String?, number: Int, _ type: String) -> String {
        var safe = String.UnicodeScalarView()
        for scalar in (name ?? "").unicodeScalars
        where !safe.isEmpty || !".- /\\".unicodeScalars.contains(scalar) {
            let category = scalar.properties.generalCategory
            // Persian words and emoji need the joiners.
            let isUnsafe =
                category == .control || category == .format && !scalar.properties.isJoinControl
                || "<>:\"|?*/\\".unicodeScalars.contains(scalar)
            safe.append(isUnsafe ? "_" : scalar)
        }
        guard safe.isEmpty else { return Self.shortened(String(safe), toBytes: Self.fileBytesMax) }
        let endings = [
            "text/plain": ".txt", "text/html": ".html", "text/calendar": ".ics",
            "message/rfc822": ".eml", "image/png": ".png", "image/jpeg": ".jpg",
        ]
        return "part-\(number)\(endings[type] ?? "")"
    }
}
