// FragmentComments.swift - copies the comments of a fragment into the settings: `config add`.
//
// A new table brings its comments along. The other comments need a place in lines that exist
// already. A comment inside a list stays with its entry, and each other comment goes above the line
// that now has its key. All comments are inserted in one pass, because a list can have thousands.

import Settings

extension SettingsText {
    private struct Comment {
        let text: String
        /// The key in the settings that the comment describes.
        let path: [PathStep]
        /// This is nil unless the comment describes one entry of the key's list.
        let entry: RawNode?
    }

    private typealias Replacement = (range: Range<Int>, text: String)

    mutating func copyComments(from fragment: SettingsText) {
        let comments = self.missingComments(of: fragment)
        guard !comments.isEmpty else { return }
        let target = TextOutline(self.text)
        var replacements: [Replacement] = []
        var placed: Set<Int> = []
        let ofEntries = comments.indices.filter { comments[$0].entry != nil }
        for (path, numbers) in Dictionary(grouping: ofEntries, by: { comments[$0].path }) {
            guard let item = target.items(under: path).first, item.path == path, !item.isHeader,
                let list = Self.place(numbers, of: comments, inList: target.text(item.value))
            else { continue }
            replacements.append((item.value, list.text))
            placed.formUnion(list.placed)
        }
        for (number, comment) in comments.enumerated() where !placed.contains(number) {
            var path = comment.path
            // A key of an inline table has no line of its own.
            while path.count > 1, target.items(under: path).isEmpty { path.removeLast() }
            let offset = target.items(under: path).first?.lines.lowerBound ?? target.bytes.count
            replacements.append((offset..<offset, comment.text + "\n"))
        }
        self.text = Self.text(target.bytes, with: replacements)
    }

    private func missingComments(of fragment: SettingsText) -> [Comment] {
        let present = Set(Self.comments(in: self.maskingCommentedSecrets()))
        let source = TextOutline(fragment.maskingCommentedSecrets())
        let missing = Self.commentRanges(in: source.bytes).filter {
            !present.contains(source.text($0))
        }
        var finders: [String: TableFinder] = [:]
        var comments: [Comment] = []
        for (item, ranges) in source.assignments(near: missing) {
            var path = item.path
            if let name = path[0].key, path.count > 1, path[1].key == nil {
                let finder =
                    finders[name]
                    ?? TableFinder(self.values[name]?.elements ?? [], name: name, self.catalogue)
                finders[name] = finder
                let table = fragment.values[Array(path[..<2])] ?? .table([])
                path[1] = .index(finder.position(of: table) ?? 0)
            }
            for (range, entry) in zip(ranges, source.entries(near: ranges, in: item)) {
                comments.append(Comment(text: source.text(range), path: path, entry: entry))
            }
        }
        return comments
    }

    /// Writes each comment beside its entry, or above it if the line has a comment already. A list
    /// on one line gets a line for each entry first.
    ///
    /// - Parameter numbers: the positions in `comments` of the comments for this list.
    /// - Returns: nil if no comment has such a place.
    private static func place(_ numbers: [Int], of comments: [Comment], inList old: String)
        -> (text: String, placed: [Int])?
    {
        guard old.hasPrefix("[") else { return nil }
        var list = Array(old.utf8)
        func text(_ range: Range<Int>) -> String { String(decoding: list[range], as: UTF8.self) }
        if !list.contains(0x0A) {
            let rows: [String] = TOMLScanner.entries(of: list).map { "    \(text($0.text)),\n" }
            list = Array("[\n\(rows.joined())]".utf8)
        }
        var ranges: [RawNode?: Range<Int>] = [:]
        for entry in TOMLScanner.entries(of: list).reversed() {
            ranges[RawNode(toml: text(entry.text))] = entry.text
        }
        var insertions: [Replacement] = []
        var placed: [Int] = []
        var commentedLineEnds: Set<Int> = []
        for number in numbers {
            guard let found = ranges[comments[number].entry],
                let start = list[..<found.lowerBound].lastIndex(of: 0x0A),
                let end = list[found.upperBound...].firstIndex(of: 0x0A)
            else { continue }
            let isFirst = commentedLineEnds.insert(end).inserted
            if isFirst, !list[found.upperBound..<end].contains(UInt8(ascii: "#")) {
                insertions.append((end..<end, " \(comments[number].text)"))
            } else {
                insertions.append((start..<start, "\n    \(comments[number].text)"))
            }
            placed.append(number)
        }
        let new = Self.text(list, with: insertions)
        // Inside a string of several lines, a comment would change a value.
        guard !placed.isEmpty, RawNode(toml: new) == RawNode(toml: old) else { return nil }
        return (new, placed)
    }

    /// The ranges must not overlap. Insertions at one offset keep their order, except that the end
    /// of a line comes before a new line.
    private static func text(_ bytes: [UInt8], with replacements: [Replacement]) -> String {
        func rank(_ index: Int) -> (Int, Int, Int) {
            let replacement = replacements[index]
            return (replacement.range.lowerBound, replacement.text.hasPrefix("\n") ? 1 : 0, index)
        }
        var result: [UInt8] = []
        var copied = 0
        for index in replacements.indices.sorted(by: { rank($0) < rank($1) }) {
            result += bytes[copied..<replacements[index].range.lowerBound]
            result += replacements[index].text.utf8
            copied = replacements[index].range.upperBound
        }
        return String(decoding: result + bytes[copied...], as: UTF8.self)
    }
}
