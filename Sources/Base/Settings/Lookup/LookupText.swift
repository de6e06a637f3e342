// LookupText.swift - reads a table in Postfix's text form, and makes the pages of a `LookupTable`.
//
// Gives     a fault if the text as a whole is no table. A single bad row gives only a warning, so
//           that one customer's entry in a database cannot hold up everybody's changes.
// Never     quotes a row in a warning: warnings appear in the status, and rows have addresses.
// Standard  postmap(1), regexp_table(5), cidr_table(5).

package import Primitives

package struct LookupText: Sendable {
    package enum Limit {
        package static let textBytes = 128 << 20
        /// A key and its value, with all continuation lines.
        package static let rowBytes = 64 << 10
        /// A lookup may have to try each of them.
        package static let expressions = 5000
        package static let warnings = 10
        static let hashedPages = 1024
        static let usualPageBytes = 32 << 10
    }

    /// The rows of one page in the order of the text.
    private struct Bucket {
        var bytes: [UInt8] = []
        var lines: [UInt32] = []
    }

    package private(set) var pages: [[UInt8]] = []
    package private(set) var rows = 0
    package private(set) var warnings: [String] = []
    package private(set) var isBlank = false
    /// The last row, if no newline ends the text. A failed export may have cut that row.
    package private(set) var openRow: (key: String, value: String)?

    private let checks: LookupChecks
    private var buckets: [Bucket] = []
    private var prefixes = LookupKey.octetPrefixes
    private var expressions: [String] = []

    package init(_ bytes: [UInt8], checks: LookupChecks) throws(SavedText.Fault) {
        self.checks = checks
        var decoder = SavedText.Decoder(head: bytes)
        var text: [UInt8] = []
        decoder.append(bytes, isLast: true, to: &text)
        self.isBlank = text.allSatisfy { $0 <= 0x20 }
        var count = 1
        while count < Limit.hashedPages, count * Limit.usualPageBytes < text.count { count *= 2 }
        self.buckets = Array(repeating: Bucket(), count: count)
        try self.readLines(of: text)
        if text.last == LookupTable.newline { self.openRow = nil }
        for index in 0..<count {
            self.addPage(self.buckets[index])
            self.buckets[index] = Bucket()
        }
        let lengths = self.prefixes.sorted(by: >).map { String($0) }.joined(separator: " ")
        self.pages.append(Array("\(lengths)\n\(self.expressions.joined())".utf8))
    }

    private mutating func readLines(of text: [UInt8]) throws(SavedText.Fault) {
        var row = ""
        var firstLine = 0
        var number = 0
        var start = 0
        while start < text.count {
            let end = text.withUnsafeBytes {
                LookupTable.index(of: LookupTable.newline, in: $0, from: start)
            }
            let whole = SavedText.trimmed(String(decoding: text[start..<end], as: UTF8.self)[...])
            let isIndented = Self.isBlank(text[start])
            number += 1
            start = end + 1
            guard !whole.isEmpty, !whole.hasPrefix("#") else { continue }
            let line = Self.withoutComment(whole, hasKey: !isIndented)
            guard isIndented else {
                if !row.isEmpty { try self.add(row, at: firstLine) }
                row = line
                firstLine = number
                continue
            }
            guard !row.isEmpty else {
                throw .init(line: number, what: "the first row is indented; \(Self.psqlHint)")
            }
            if !self.checks.mayHaveTargets, line.prefix(while: { $0 != " " }).contains("@") {
                self.warn(number, "the line is indented, so it continues the row above it")
            }
            row += " " + line
        }
        if !row.isEmpty { try self.add(row, at: firstLine) }
    }

    /// A comment begins with `#` after a blank, outside keys and quotes. A number such as `#12` in
    /// a reply is no comment.
    private static func withoutComment(_ line: String, hasKey: Bool) -> String {
        let bytes = line.utf8
        guard bytes.contains(UInt8(ascii: "#")) else { return line }
        var isQuoted = false
        for place in bytes[(hasKey ? Self.endOfKey(in: bytes) : bytes.startIndex)...].indices {
            if bytes[place] == UInt8(ascii: "\"") { isQuoted.toggle() }
            let rest = bytes[place...].dropFirst()
            guard !isQuoted, Self.isBlank(bytes[place]), rest.first == UInt8(ascii: "#"),
                rest.dropFirst().first.map("0123456789".utf8.contains) != true
            else { continue }
            return SavedText.trimmed(Substring(bytes[..<place]))
        }
        return line
    }

    /// Recognizes a line of an address book, such as `Info Desk <info@example.com>`.
    private static func isNamedAddress(_ key: String, _ value: String) -> Bool {
        guard value.hasSuffix(">"), value.contains("<"), value.contains("@"), !key.contains("@"),
            key.first?.isUppercase == true || key.hasPrefix("\"")
        else { return false }
        return Syntax.domain(key)?.contains(".") != true && AccessValue(value) == nil
            && RouteValue(value) == nil
    }

    private static let psqlHint = "with psql, use the options -At -F ' '"

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == LookupTable.tab }

    private mutating func warn(_ line: Int, _ what: String) {
        if self.warnings.count < Limit.warnings { self.warnings.append("line \(line): \(what)") }
    }

    private mutating func add(_ row: String, at line: Int) throws(SavedText.Fault) {
        let bytes = row.utf8
        guard !bytes.contains(0) else {
            throw .init(line: line, what: "this is no text; load the source of a .db file instead")
        }
        let end = Self.endOfKey(in: bytes)
        let written = String(Substring(bytes[..<end]))
        var value = String(Substring(bytes[end...].drop(while: Self.isBlank)))
        self.openRow = (written, value)
        if bytes.count > Limit.rowBytes {
            self.warn(line, "the row has more than \(Limit.rowBytes) bytes, so its value is lost")
            guard written.utf8.count < Limit.rowBytes else { return }
            value = Self.unusableValue
        }
        if let what = self.foreignForm(written, value), !Self.isAddress(written) {
            throw .init(line: line, what: what)
        }
        if Self.isNamedAddress(written, value) {
            let what = "a name stands before the address; write only the address"
            guard self.rows > 0 else { throw .init(line: line, what: what) }
            return self.warn(line, "the row is ignored: \(what)")
        }
        if written.hasPrefix("/"), !Self.isAddress(written) {
            return try self.addExpression(written, value, at: line)
        }
        if let what = Self.doubt(aboutKey: written) { self.warn(line, what) }
        if let range = LookupKey.network(written) { self.prefixes.insert(range.prefix) }
        var key = LookupKey.stored(written)
        let found = LookupRow(table: "", key: key, value: value, expression: nil)
        if let what = self.checks.objection(to: found) { self.warn(line, what) }
        let count = self.buckets.count
        let page = key.withUTF8 { LookupTable.page(of: UnsafeRawBufferPointer($0), among: count) }
        self.buckets[page].bytes += "\(key)\t\(value)\n".utf8
        self.buckets[page].lines.append(UInt32(line))
        self.rows += 1
    }

    /// No use takes this value, so the row's mail is deferred. A missing row would refuse it.
    private static let unusableValue = "|"

    /// A customer's address may have the characters that mark an expression or another format.
    private static func isAddress(_ key: String) -> Bool {
        let (local, domain) = AddressTemplate.halves(of: key)
        guard let domain, !domain.contains("/"), Syntax.domain(domain) != nil else { return false }
        return AddressTemplate.inQuotes(local) != nil || !local.contains { "@,;".contains($0) }
    }

    private static func doubt(aboutKey key: String) -> String? {
        if key.utf8.contains(where: { $0 < 0x20 || $0 > 0x7E }),
            key.unicodeScalars.contains(where: {
                $0.isInvisible || $0 == "\u{A0}" || $0 == "\u{FFFD}"
            })
        {
            return "the key has an invisible character, or is not in UTF-8"
        }
        guard key.utf8.contains(where: Self.isPunctuation), key != "<>", !key.hasPrefix("\""),
            !key.hasSuffix("]"), LookupKey.network(key) == nil
        else { return nil }
        return "the key has one of < > ( ) , ; : |, so it may never match"
    }

    private static func isPunctuation(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "<", ">", "(", ")", ",", ";", ":", "|": true
        case _: false
        }
    }

    /// A key may have spaces between quotes or slashes, but never a tab.
    private static func endOfKey(in row: String.UTF8View) -> String.Index {
        if row.first == UInt8(ascii: "/") {
            let word = row.prefix { !Self.isBlank($0) }
            if Self.isAddress(String(Substring(word))) { return word.endIndex }
        }
        let opening = row.first.flatMap { "/\"".utf8.contains($0) ? $0 : nil }
        var isOpen = opening != nil
        var isEscaped = false
        let end = row.dropFirst().firstIndex { byte in
            if byte == opening, !isEscaped { isOpen = false }
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
            return byte == LookupTable.tab || byte == 0x20 && !isOpen
        }
        return end ?? row.endIndex
    }

    /// Recognizes other formats, whose rows would load but never match.
    private func foreignForm(_ key: String, _ value: String) -> String? {
        if key == "endif" || key == "if" && value.contains("/")
            || key.hasPrefix("!") && (key.hasPrefix("!/") || !key.contains("@"))
        {
            return "if, endif and ! are not supported; write each case as a row of its own"
        }
        guard self.rows == 0, !key.hasPrefix("/"), LookupKey.network(key) == nil else { return nil }
        if key.hasSuffix(":") {
            return "the key ends with a colon, as in LDIF or /etc/aliases; write KEY VALUE"
        }
        guard key.contains(where: { "|,;".contains($0) }) else { return nil }
        return "a space or a tab must separate the key from its value; \(Self.psqlHint)"
    }

    private mutating func addExpression(
        _ key: String, _ value: String, at line: Int
    ) throws(SavedText.Fault) {
        let closed = key.hasSuffix("/i") ? key.dropLast() : key[...]
        guard closed.count > 2, closed.hasSuffix("/") else {
            throw .init(line: line, what: "write an expression as /…/, with no flag but i")
        }
        guard self.expressions.count < Limit.expressions else {
            throw .init(
                line: line, what: "more than \(Limit.expressions) expressions; use plain keys")
        }
        let expression: RegularExpression
        do {
            expression = try RegularExpression(String(closed.dropFirst().dropLast()))
        } catch {
            throw .init(line: line, what: "\(error.what); \(error.remedy)")
        }
        let row = LookupRow(table: "", key: String(closed), value: value, expression: expression)
        if let what = self.checks.objection(to: row) { self.warn(line, what) }
        self.expressions.append("\(expression.text)\t\(value)\n")
        self.rows += 1
    }

    /// If several rows have the same key, the first row applies, as in Postfix.
    private mutating func addPage(_ bucket: Bucket) {
        typealias Row = (key: UnsafeRawBufferPointer, whole: UnsafeRawBufferPointer, line: UInt32)
        var page: [UInt8] = []
        page.reserveCapacity(bucket.bytes.count)
        bucket.bytes.withUnsafeBytes { bytes in
            var rows: [Row] = []
            var start = 0
            for line in bucket.lines {
                let tab = LookupTable.index(of: LookupTable.tab, in: bytes, from: start)
                let end = LookupTable.index(of: LookupTable.newline, in: bytes, from: tab) + 1
                rows.append((bytes.part(start..<tab), bytes.part(start..<end), line))
                start = end
            }
            // The sort is stable.
            rows.sort { $0.key.order($1.key) < 0 }
            var kept: Row?
            for row in rows {
                guard let first = kept, first.key.order(row.key) == 0 else {
                    page += row.whole
                    kept = row
                    continue
                }
                self.rows -= 1
                guard first.whole.order(row.whole) != 0 else { continue }
                self.warn(Int(row.line), "the row is ignored: line \(first.line) has the same key")
            }
        }
        self.pages.append(page)
    }
}
