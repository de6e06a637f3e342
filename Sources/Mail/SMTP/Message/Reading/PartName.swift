// PartName.swift - the name of an attachment: as it is stated, and as a file may be called.
//
// Standard  RFC 2231 §3, §4; RFC 2183 §2.3 (no directories). Many programs write encoded words.

enum PartName {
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

    /// Without folders, leading dots, and characters that hide or reorder others.
    static func file(_ name: String?, number: Int, _ type: String) -> String {
        let last = Array((name ?? "").unicodeScalars).split { $0 == "/" || $0 == "\\" }.last ?? []
        var safe = String.UnicodeScalarView()
        // The end has the extension. Most file systems take 255 bytes.
        for scalar in last.suffix(last.allSatisfy(\.isASCII) ? 240 : 60)
        where !safe.isEmpty || !".- ".unicodeScalars.contains(scalar) {
            let category = scalar.properties.generalCategory
            let isUnsafe =
                category == .control || category == .format
                || "<>:\"|?*".unicodeScalars.contains(scalar)
            safe.append(isUnsafe ? "_" : scalar)
        }
        let endings = [
            "text/plain": ".txt", "text/html": ".html", "text/calendar": ".ics",
            "message/rfc822": ".eml", "image/png": ".png", "image/jpeg": ".jpg",
        ]
        return safe.isEmpty ? "part-\(number)\(endings[type] ?? "")" : String(safe)
    }
}
