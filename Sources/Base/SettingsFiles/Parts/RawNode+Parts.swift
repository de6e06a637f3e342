// RawNode+Parts.swift - walks through the values of a part, and writes them as bytes.
//
// Format    u8 tag, then: 0 a string; 1 u64 integer; 2 u64 bits of a real number; 3 a bool; 4 a
//           date as a string; 5 nothing; 6 a count of values; 7 a count of keys with values.

import Primitives
import Settings

extension RawNode {
    /// Settings are nested only a few levels deep.
    private static let depthMax = 16

    /// This value's path, and then those of its keys and nested tables.
    func paths(below path: String) -> [String] {
        let keys = self.entries.flatMap { $0.value.paths(below: "\(path).\($0.key)") }
        let tables = self.elements.enumerated().flatMap { index, node in
            node.entries.isEmpty ? [] : node.paths(below: "\(path)[\(index)]")
        }
        return [path] + keys + tables
    }

    /// Replaces each text that names a file or holds a secret.
    ///
    /// - Parameter name: the catalogue's name of this value, such as "route" or "relay.users".
    func replacingHeldTexts(
        at name: String, _ replace: (_ key: String, KeyContent, _ text: String) -> String
    ) -> RawNode {
        switch self {
        case .list(let nodes):
            guard CatalogueIndex.shared.sections[name] != nil else { return self }
            return .list(nodes.map { $0.replacingHeldTexts(at: name, replace) })
        case .table(let entries):
            return .table(
                entries.map {
                    let value = $0.value.replacingHeldTexts(at: "\(name).\($0.key)", replace)
                    return Entry(key: $0.key, value: value)
                })
        case .text(let text):
            let content = CatalogueIndex.shared.keys[name]?.content.resolved(for: self) ?? .plain
            return content == .plain || text.isEmpty ? self : .text(replace(name, content, text))
        case .number, .real, .flag, .day, .moment: return self
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .text(let text):
            writer.u8(0)
            writer.string(text)
        case .number(let number):
            writer.u8(1)
            writer.u64(UInt64(truncatingIfNeeded: number))
        case .real(let number):
            writer.u8(2)
            writer.u64(number.bitPattern)
        case .flag(let flag):
            writer.u8(3)
            writer.bool(flag)
        case .day(let day):
            writer.u8(4)
            writer.string(day)
        case .moment: writer.u8(5)
        case .list(let nodes):
            writer.u8(6)
            writer.varint(nodes.count)
            for node in nodes { node.encode(into: &writer) }
        case .table(let entries):
            writer.u8(7)
            writer.varint(entries.count)
            for entry in entries {
                writer.string(entry.key)
                entry.value.encode(into: &writer)
            }
        }
    }

    init(from reader: inout ByteReader, depth: Int = 0) throws(CodecError) {
        guard depth < Self.depthMax else { throw .outOfRange("the depth of a setting") }
        switch try reader.u8() {
        case 0: self = .text(try reader.string(atMost: reader.remaining))
        case 1: self = .number(Int(truncatingIfNeeded: try reader.u64()))
        case 2: self = .real(Double(bitPattern: try reader.u64()))
        case 3: self = .flag(try reader.bool())
        case 4: self = .day(try reader.string())
        case 5: self = .moment
        case 6:
            var nodes: [RawNode] = []
            for _ in 0..<(try reader.count(atMost: reader.remaining)) {
                nodes.append(try RawNode(from: &reader, depth: depth + 1))
            }
            self = .list(nodes)
        case 7:
            var entries: [Entry] = []
            for _ in 0..<(try reader.count(atMost: reader.remaining)) {
                let key = try reader.string()
                entries.append(Entry(key: key, value: try RawNode(from: &reader, depth: depth + 1)))
            }
            self = .table(entries)
        case _: throw .unknown("kind of value")
        }
    }
}

extension SettingsDocument {
    /// See `RawNode.replacingHeldTexts`.
    func replacingHeldTexts(_ replace: (String, KeyContent, String) -> String) -> Self {
        var document = self
        document.entries = self.entries.map {
            RawNode.Entry(key: $0.key, value: $0.value.replacingHeldTexts(at: $0.key, replace))
        }
        return document
    }

    /// Removes settings by their names, such as "relay.allow" or "route". A single table remains
    /// even if it is empty.
    func removing(where isRemoved: (String) -> Bool) -> Self {
        var document = self
        document.entries = self.entries.compactMap { entry in
            guard case .table(let keys) = entry.value else {
                return isRemoved(entry.key) ? nil : entry
            }
            let kept = keys.filter { !isRemoved("\(entry.key).\($0.key)") }
            return RawNode.Entry(key: entry.key, value: .table(kept))
        }
        return document
    }
}
