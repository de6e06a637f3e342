// TextOutline.swift - the lines on which each table and each key of a TOML text stands.

import Settings

struct TextOutline {
    /// A header, or an assignment with all the lines of its value.
    struct Item {
        var path: [PathStep]
        var isHeader: Bool
        /// How many steps of `path` belong to the header above. For a header, that is all steps.
        var headerDepth: Int
        /// The offset of the comment lines directly above the item, or else of its first line.
        var commentStart: Int
        /// Whole lines, with the last line feed.
        var lines: Range<Int>
        var indentation: Range<Int>
        var value: Range<Int>
    }

    /// The text, which ends with a line feed unless it is empty.
    let bytes: [UInt8]
    private var items: [Item] = []
    private var positions: [[PathStep]: [Int]] = [:]

    init(_ text: String) {
        var bytes = Array(text.utf8)
        if !bytes.isEmpty, bytes.last != 0x0A { bytes.append(0x0A) }
        self.bytes = bytes
        var scanner = TOMLScanner(bytes)
        var header: [PathStep] = []
        var counts: [[PathStep]: Int] = [:]
        while let statement = scanner.next() {
            let isHeader = statement.kind != .key
            if isHeader { header = Self.path(ofHeader: statement, counts: &counts) }
            let path = isHeader ? header : header + statement.path.map(PathStep.key)
            let start = self.lineStart(at: statement.start)
            let lineFeed = bytes[statement.value.upperBound...].firstIndex(of: 0x0A)
            for length in 1...path.count {
                self.positions[Array(path[..<length]), default: []].append(self.items.count)
            }
            self.items.append(
                Item(
                    path: path, isHeader: isHeader, headerDepth: header.count,
                    commentStart: self.commentStart(above: start),
                    lines: start..<(lineFeed.map { $0 + 1 } ?? bytes.count),
                    indentation: start..<statement.start, value: statement.value))
        }
    }

    /// The items at `path` and below it, in the order of the text.
    func items(under path: [PathStep]) -> some BidirectionalCollection<Item> {
        (self.positions[path] ?? []).lazy.map { [items] in items[$0] }
    }

    /// Groups comments by the assignment that they describe: on their lines, or else the next one.
    ///
    /// - Parameter comments: in the order of the text.
    func assignments(near comments: [Range<Int>]) -> [(item: Item, comments: [Range<Int>])] {
        let assignments = self.items.filter { !$0.isHeader }
        var rest = comments[...]
        var groups: [(item: Item, comments: [Range<Int>])] = []
        for (index, item) in assignments.enumerated() {
            let isLast = index == assignments.count - 1
            let own = rest.prefix { isLast || $0.lowerBound < item.lines.upperBound }
            rest = rest.dropFirst(own.count)
            if !own.isEmpty { groups.append((item, Array(own))) }
        }
        return groups
    }

    /// The entry of a list that each comment describes: on its line, or else the next one. It is
    /// nil for a comment outside the list, or directly after its opening bracket.
    ///
    /// - Parameter comments: in the order of the text.
    func entries(near comments: [Range<Int>], in item: Item) -> [RawNode?] {
        guard self.bytes[item.value].first == UInt8(ascii: "[") else {
            return comments.map { _ in nil }
        }
        let start = item.value.lowerBound
        let entries: [Range<Int>] = TOMLScanner.entries(of: Array(self.bytes[item.value]))
            .map { (start + $0.text.lowerBound)..<(start + $0.text.upperBound) }
        var passed = 0
        return comments.map(\.lowerBound).map { offset -> RawNode? in
            guard item.value.contains(offset) else { return nil }
            while passed < entries.count, entries[passed].upperBound <= offset { passed += 1 }
            let line = self.lineStart(at: offset)
            let beside = entries[..<passed].last.flatMap { $0.upperBound > line ? $0 : nil }
            let below = line > start ? entries[passed...].first { $0.lowerBound > offset } : nil
            return (beside ?? below).flatMap { RawNode(toml: self.text($0)) }
        }
    }

    func text(_ range: Range<Int>) -> String { String(decoding: self.bytes[range], as: UTF8.self) }

    /// The lines of a table or an assignment with their comments. Returns nil unless the lines
    /// stand together and can be moved into another text as they are.
    func excerpt(_ path: [PathStep]) -> String? {
        guard let found = self.positions[path], let first = found.first, let last = found.last,
            last - first + 1 == found.count, self.items[first].path == path,
            self.items[first].headerDepth >= path.count - 1
        else { return nil }
        return self.text(self.items[first].commentStart..<self.items[last].lines.upperBound)
    }

    /// Where a parent in a header is an array of tables, its last element is meant.
    private static func path(
        ofHeader statement: TOMLScanner.Statement, counts: inout [[PathStep]: Int]
    ) -> [PathStep] {
        var path: [PathStep] = []
        for (depth, key) in statement.path.enumerated() {
            path.append(.key(key))
            if statement.kind == .arrayTable, depth == statement.path.count - 1 {
                counts[path, default: 0] += 1
            }
            if let count = counts[path] { path.append(.index(count - 1)) }
        }
        return path
    }

    private func lineStart(at offset: Int) -> Int {
        self.bytes[..<offset].lastIndex(of: 0x0A).map { $0 + 1 } ?? 0
    }

    private func commentStart(above line: Int) -> Int {
        var start = line
        while start > self.items.last?.lines.upperBound ?? 0 {
            let above = self.lineStart(at: start - 1)
            let first = self.bytes[above..<start].first { $0 != 0x20 && $0 != 0x09 }
            guard first == UInt8(ascii: "#") else { break }
            start = above
        }
        return start
    }
}
