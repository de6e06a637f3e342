// LookupTable.swift - searches one version of a lookup table, such as a list of aliases.
//
// A table can have a million rows, and a new version must be usable as soon as a node applies its
// last log entry. There is no time to build an index. So the table is searched in the form in which
// it is replicated: sorted "pages" of text. The hash of a key selects a page, and a binary search
// finds the key's line in that page.
//
// `find` tries the most specific key first. For example, with the delimiter "+", it looks up
// ann+news@example.com, and then ann@example.com. It then tries the regular expressions in order,
// and finally wider keys, such as that of the whole domain.
//
// Format    every page but the last has lines "KEY\tVALUE\n", sorted by their bytes. The key's
//           `StableHash` chooses the page. The first line of the last page lists the prefix lengths
//           of all networks. Its other lines are the regular expressions, in their order.
// See       LookupText, which makes the pages; Docs/Internals/Reception.md#lookup-tables.

import Primitives
import Synchronization

package final class LookupTable: Sendable {
    /// An expression is compiled at its first use, so that the node's loop compiles nothing.
    private final class Expression: Sendable {
        let text: String
        private let known = Mutex<RegularExpression?>(nil)

        init(_ text: String) { self.text = text }

        var compiled: RegularExpression? {
            self.known.withLock { known in
                // `try?`: the caller reports the table as unavailable.
                if known == nil { known = try? RegularExpression(self.text) }
                return known
            }
        }
    }

    static let tab = UInt8(ascii: "\t")
    static let newline = UInt8(ascii: "\n")

    package let name: String
    package let pages: [[UInt8]]
    /// The longest prefix comes first.
    private let prefixes: [Int]
    private let expressions: [(expression: Expression, value: String)]

    /// - Parameter earlier: a previous version, whose compiled expressions are reused.
    package init?(name: String, pages: [[UInt8]], after earlier: LookupTable? = nil) {
        guard pages.count >= 2, let last = pages.last else { return nil }
        let lines = last.split(separator: Self.newline, omittingEmptySubsequences: false)
        var known: [String: Expression] = [:]
        for row in earlier?.expressions ?? [] { known[row.expression.text] = row.expression }
        self.name = name
        self.pages = pages
        self.prefixes = Self.text(lines[0]).split(separator: " ").compactMap { Int($0) }
        self.expressions = lines.dropFirst().dropLast().map { line in
            let key = line.prefix { $0 != LookupTable.tab }
            let text = LookupTable.text(key)
            let value = LookupTable.text(line.dropFirst(key.count + 1))
            return (known[text] ?? Expression(text), value)
        }
    }

    package func compileExpressions() {
        for row in self.expressions { _ = row.expression.compiled }
    }

    /// Tries the exact keys, then the expressions, and then the keys that stand for many.
    package func find(_ text: String, for use: LookupUse, delimiters: String) -> LookupAnswer {
        let subject = LookupKey.normalized(text)
        if let row = self.row(subject) { return .found(row) }
        let untagged = LookupKey.untagged(subject, delimiters)
        if let untagged, let row = self.row(untagged) { return .found(row) }
        // A name without a domain must not match an expression that was written for addresses.
        if use == .aliases, !subject.contains("@") { return .absent }
        for (expression, value) in self.expressions {
            guard let compiled = expression.compiled else { return .unavailable(table: self.name) }
            guard compiled.matches(subject) else { continue }
            if use == .domains, !LookupKey.isOwn(domain: subject, by: compiled) { continue }
            let key = "/\(expression.text)/"
            return .found(LookupRow(table: self.name, key: key, value: value, expression: compiled))
        }
        let wider =
            use == .clients
            ? LookupKey.networks(around: subject, prefixes: self.prefixes)
            : LookupKey.wider(than: subject, untagged: untagged, for: use)
        for key in wider {
            if let row = self.row(key) { return .found(row) }
        }
        return .absent
    }

    /// Returns the row with exactly this key, as it would be written in a table.
    package func row(written key: String) -> LookupRow? { self.row(LookupKey.stored(key)) }

    private func row(_ key: String) -> LookupRow? {
        var bytes = key
        guard let value = bytes.withUTF8({ self.value(of: UnsafeRawBufferPointer($0)) }) else {
            return nil
        }
        return LookupRow(table: self.name, key: key, value: value, expression: nil)
    }

    static func page(of key: UnsafeRawBufferPointer, among count: Int) -> Int {
        var hash = StableHash()
        hash.add(key)
        return Int(hash.value % UInt64(count))
    }

    /// A binary search, in which `low` and `high` are always at the start of a line.
    private func value(of key: UnsafeRawBufferPointer) -> String? {
        self.pages[Self.page(of: key, among: self.pages.count - 1)].withUnsafeBytes { page in
            var low = 0
            var high = page.count
            while low < high {
                var start = (low + high) / 2
                while start > low, page[start - 1] != Self.newline { start -= 1 }
                let tab = Self.index(of: Self.tab, in: page, from: start)
                let end = Self.index(of: Self.newline, in: page, from: tab)
                let order = page.part(start..<tab).order(key)
                if order == 0 {
                    return String(decoding: page.part(min(tab + 1, end)..<end), as: UTF8.self)
                }
                if order < 0 { low = end + 1 } else { high = start }
            }
            return nil
        }
    }

    /// Returns the end of the bytes if they have no such byte.
    static func index(of byte: UInt8, in bytes: UnsafeRawBufferPointer, from start: Int) -> Int {
        var index = start
        while index < bytes.count, bytes[index] != byte { index += 1 }
        return index
    }

    /// Counts the keys of this table that `other` lacks.
    package func countOfKeys(missingFrom other: LookupTable) -> Int {
        let kept = Set(other.expressions.map(\.expression.text))
        var count = self.expressions.count { !kept.contains($0.expression.text) }
        for (index, page) in self.pages.dropLast().enumerated() {
            if self.pages.count == other.pages.count, page == other.pages[index] { continue }
            Self.forEachKey(in: page) { if other.value(of: $0) == nil { count += 1 } }
        }
        return count
    }

    var expressionTexts: [String] { self.expressions.map(\.expression.text) }

    var samples: [String] {
        let samplesPerDomain = 3
        var found: [String: [String]] = [:]
        for page in self.pages.dropLast() {
            Self.forEachKey(in: page) { key in
                guard let at = key.lastIndex(of: UInt8(ascii: "@")), at > 0 else { return }
                let domain = String(decoding: key.part(at..<key.count), as: UTF8.self)
                guard found[domain, default: []].count < samplesPerDomain else { return }
                found[domain, default: []].append(String(decoding: key, as: UTF8.self))
            }
        }
        return found.values.joined().sorted()
    }

    func domains(limit: Int) -> [String] {
        var found: [String] = []
        for page in self.pages.dropLast() where found.count < limit {
            Self.forEachKey(in: page) { key in
                guard found.count < limit, !key.contains(UInt8(ascii: "@")),
                    let domain = Syntax.domain(String(decoding: key, as: UTF8.self))
                else { return }
                found.append(domain)
            }
        }
        return found
    }

    private static func forEachKey(in page: [UInt8], _ visit: (UnsafeRawBufferPointer) -> Void) {
        page.withUnsafeBytes { page in
            var start = 0
            while start < page.count {
                let tab = Self.index(of: Self.tab, in: page, from: start)
                visit(page.part(start..<tab))
                start = Self.index(of: Self.newline, in: page, from: tab) + 1
            }
        }
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self)
    }
}
