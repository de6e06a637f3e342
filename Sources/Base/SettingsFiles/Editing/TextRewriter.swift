// TextRewriter.swift - changes as little of a TOML text as it takes to give the text new values.
//
// A TOML library reads a file into values, and forgets the comments and the layout. Printing the
// values again would therefore lose the operator's notes. This type compares the old values with
// the new ones instead, and touches only the bytes of the values that differ. For example, with
// the new value "3d" for `delivery.expire`,
//
//     expire = "5d"  # agreed with the support team
//
// keeps its place, its spaces and its comment. Every change of a settings text takes this way:
// `config set`, `unset` and `add`, the replacement of secrets by references, and an export.
//
// Never     trusted: `SettingsText` reads the result again, and compares it with the new values.

import Settings

struct TextRewriter {
    private struct Edit {
        var range: Range<Int>
        var text: String
        /// Orders insertions at one offset: a table's keys come before the tables that follow.
        var rank = 0
    }

    private let outline: TextOutline
    private let catalogue: CatalogueIndex
    /// Lines to use for a new table or key, by the name of its place and by its value.
    private let excerpts: [String: [RawNode: String]]
    private var edits: [Edit] = []

    init(_ text: String, _ catalogue: CatalogueIndex, excerpts: [String: [RawNode: String]] = [:]) {
        self.outline = TextOutline(text)
        self.catalogue = catalogue
        self.excerpts = excerpts
    }

    /// - Parameter old: the values of the text.
    consuming func text(changing old: RawNode, to new: RawNode) -> String {
        self.changeMembers(at: [], from: old, to: new)
        let edits = self.edits.enumerated().sorted {
            ($0.element.range.lowerBound, $0.element.range.count, $0.element.rank, $0.offset)
                < ($1.element.range.lowerBound, $1.element.range.count, $1.element.rank, $1.offset)
        }
        var result: [UInt8] = []
        var offset = 0
        for edit in edits.map(\.element) {
            result += self.outline.bytes[offset..<max(offset, edit.range.lowerBound)]
            // A new table begins with a blank line, unless the text has one there already.
            let hasGap = result.isEmpty || Self.endsWithBlankLine(result[...])
            result += edit.text.utf8.dropFirst(hasGap && edit.text.hasPrefix("\n") ? 1 : 0)
            offset = max(offset, edit.range.upperBound)
        }
        result += self.outline.bytes[offset...]
        return String(decoding: result.drop { $0 == 0x0A }, as: UTF8.self)
    }

    /// With an array, `suffix(2) == […]` selects the `suffix` of `Sequence`, which reads all bytes.
    private static func endsWithBlankLine(_ bytes: ArraySlice<UInt8>) -> Bool {
        bytes.last == 0x0A && bytes.dropLast().last == 0x0A
    }

    private mutating func changeMembers(at path: [PathStep], from old: RawNode, to new: RawNode) {
        for key in self.catalogue.memberNames(old, new, at: path.name) {
            self.change(at: path + [.key(key)], from: old[key], to: new[key])
        }
    }

    private mutating func change(at path: [PathStep], from old: RawNode?, to new: RawNode?) {
        guard !self.catalogue.areSame(old, new, at: path.name) else { return }
        guard let new else { return self.remove(path) }
        guard let old else { return self.insert(new, at: path) }
        if let item = self.outline.items(under: path).first, item.path == path, !item.isHeader {
            let value = InlineValue(self.outline.text(item.value), at: path.name, self.catalogue)
            self.edits.append(Edit(range: item.value, text: value.changing(old, to: new)))
        } else if case .list = new {
            self.changeTables(at: path, from: old.elements, to: new.elements)
        } else {
            self.changeMembers(at: path, from: old, to: new)
        }
    }

    private mutating func changeTables(at path: [PathStep], from old: [RawNode], to new: [RawNode])
    {
        var next = 0
        for pair in self.catalogue.pairs(old, new, at: path.name) {
            if let index = pair.old {
                self.change(at: path + [.index(index)], from: old[index], to: pair.new)
                next = index + 1
            } else if let table = pair.new {
                let block = self.block(table, at: path)
                if let following = self.outline.items(under: path + [.index(next)]).first {
                    self.insert("\n" + block + "\n", at: following.commentStart, rank: 2)
                } else {
                    self.insert("\n" + block, at: self.end(of: path), rank: path.count > 1 ? 1 : 2)
                }
            }
        }
    }

    /// Comment lines stay, except those of a repeated table: they would describe the next table.
    private mutating func remove(_ path: [PathStep]) {
        let items = self.outline.items(under: path)
        for item in items {
            let isRepeated = item.path[..<item.headerDepth].dropFirst(path.count - 1)
                .contains { $0.key == nil }
            var start = isRepeated ? item.commentStart : item.lines.lowerBound
            if item.isHeader, Self.endsWithBlankLine(self.outline.bytes[..<start]) { start -= 1 }
            self.edits.append(Edit(range: start..<item.lines.upperBound, text: ""))
        }
    }

    private mutating func insert(_ value: RawNode, at path: [PathStep]) {
        let parent = Array(path.dropLast())
        if self.catalogue.sections[path.name] != nil {
            let offset = parent.isEmpty ? self.outline.bytes.count : self.end(of: parent)
            return self.insert(
                self.blocks(value, at: path), at: offset, rank: parent.isEmpty ? 3 : 1)
        }
        // The new key follows the last key of its table, and is dotted if that key is.
        let items = self.outline.items(under: parent)
        guard let last = items.last(where: { $0.headerDepth <= parent.count }) else {
            let block = "\n[\(parent.toml)]\n" + self.assignment(value, at: path)
            return self.insert(block, at: self.outline.bytes.count, rank: 3)
        }
        let indentation = self.outline.text(last.indentation)
        let line =
            last.headerDepth == parent.count
            ? self.assignment(value, at: path, indentation: indentation)
            : "\(indentation)\(Array(path[last.headerDepth...]).toml) = \(value.toml)\n"
        self.insert(line, at: last.lines.upperBound, rank: 0)
    }

    private mutating func insert(_ text: String, at offset: Int, rank: Int) {
        self.edits.append(Edit(range: offset..<offset, text: text, rank: rank))
    }

    private func end(of path: [PathStep]) -> Int {
        self.outline.items(under: path).last?.lines.upperBound ?? self.outline.bytes.count
    }

    // MARK: New lines

    private func assignment(_ value: RawNode, at path: [PathStep], indentation: String = "")
        -> String
    {
        self.excerpts[path.name]?[value]
            ?? "\(indentation)\(Array(path.suffix(1)).toml) = \(value.toml)\n"
    }

    /// A table, or all tables of a repeated one, each after a blank line.
    private func blocks(_ value: RawNode, at path: [PathStep]) -> String {
        let isRepeated = self.catalogue.sections[path.name]?.isArray == true
        return (isRepeated ? value.elements : [value]).map { "\n" + self.block($0, at: path) }
            .joined()
    }

    private func block(_ table: RawNode, at path: [PathStep]) -> String {
        if let excerpt = self.excerpts[path.name]?[table] { return excerpt }
        var text = (self.catalogue.sections[path.name]?.header ?? "[\(path.toml)]") + "\n"
        // The catalogue's order has the nested tables after all keys.
        for key in self.catalogue.memberNames(nil, table, at: path.name) {
            guard let value = table[key] else { continue }
            let inner = path + [.key(key)]
            let isTable = self.catalogue.sections[inner.name] != nil
            text += isTable ? self.blocks(value, at: inner) : self.assignment(value, at: inner)
        }
        return text
    }
}

extension CatalogueIndex {
    /// Says which old entry of a list becomes which new one, in one pass. A pair without `old` is
    /// an insertion, and a pair without `new` is a removal.
    func pairs(_ old: [RawNode], _ new: [RawNode], at name: String) -> [(old: Int?, new: RawNode?)]
    {
        let areTables = self.sections[name] != nil
        let wanted = areTables ? [] : Set(new)
        var pairs: [(old: Int?, new: RawNode?)] = []
        var (index, rest) = (0, new[...])
        while index < old.count, let next = rest.first {
            let surplus = old.count - index - rest.count
            let isPair =
                areTables
                ? surplus == 0 || self.areSame(old[index], next, at: name) : old[index] == next
            let isRemoval = !isPair && (areTables ? surplus > 0 : !wanted.contains(old[index]))
            pairs.append((isPair || isRemoval ? index : nil, isRemoval ? nil : next))
            if isPair || isRemoval { index += 1 }
            if !isRemoval { rest.removeFirst() }
        }
        pairs += (index..<old.count).map { ($0, nil) }
        return pairs + rest.map { (nil, $0) }
    }
}
