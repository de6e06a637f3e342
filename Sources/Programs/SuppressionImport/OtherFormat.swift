// OtherFormat.swift - recognizes files that people take for an export, and says what to do.

enum OtherFormat {
    static let headBytes = 4096

    /// Completes "FILE is …"; nil if the file may be a table or JSON.
    ///
    /// - Parameter text: `head`, decoded.
    static func describe(_ head: [UInt8], text: [UInt8]) -> String? {
        let spreadsheet = "a spreadsheet; save it as CSV, and import that"
        let start = String(decoding: text.prefix(Self.headBytes), as: UTF8.self).lowercased()
            .drop(while: \.isWhitespace)
        if head.starts(with: [0x50, 0x4B, 3, 4]) {
            let parts = ["[content_types].xml", "xl/", "_rels/", "docprops/", "opendocument"]
            return parts.contains { start.contains($0) }
                ? spreadsheet : "a ZIP archive; unpack it, and import each CSV file"
        }
        if head.starts(with: [0xD0, 0xCF, 0x11, 0xE0]) { return spreadsheet }
        if head.starts(with: [0x1F, 0x8B]) { return "compressed with gzip; unpack it first" }
        if start.hasPrefix("%pdf-") { return "a PDF document; export the list as CSV or JSON" }
        if ["<!doctype", "<html", "<?xml"].contains(where: { start.hasPrefix($0) }) {
            return "a web page or XML; export the list as CSV or JSON"
        }
        if Self.hasTextAboveJSON(start) { return "JSON with other text above it; remove that text" }
        return start.contains("\0") ? "not text in UTF-8 or UTF-16; save it as CSV in UTF-8" : nil
    }

    /// Such as a comment, or the header that `curl -i` prints.
    private static func hasTextAboveJSON(_ start: Substring) -> Bool {
        guard start.first != "{", start.first != "[" else { return false }
        return start.prefix { $0 != "@" }.split(whereSeparator: \.isNewline).contains { line in
            line == "{" || line == "[" || ["{\"", "[{", "[\""].contains { line.hasPrefix($0) }
        }
    }
}
