// AccountFields.swift - the stored fields of an account, by their tags.
//
// Format    `Facts` with the numbers and texts. Then, until the end: u8 tag and a list of strings.
// Why       `apply` encodes a row again when it stores it, and all nodes must get the same bytes.
//           So the fields that release 0.6.0 knows keep the order in which it writes them.

package import Primitives

package struct AccountFields: Sendable {
    private struct Tag: RawRepresentable { let rawValue: UInt8 }

    private static let releasedOrder: [UInt8] = [
        1, 2, 3, 4, 42, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 24, 25, 40, 43, 41, 50, 15, 30, 31, 32,
        33, 34, 35, 36, 44, 45,
    ]

    private var facts = Facts<Tag>()
    private var laterTags: [UInt8] = []
    /// Lists can be longer than `Facts` permits.
    var lists: [UInt8: [String]] = [:]

    package init() {}

    package func has(_ tag: UInt8) -> Bool { self.facts.has(Tag(rawValue: tag)) }

    package subscript(number tag: UInt8) -> Int? {
        get { self.facts[number: Tag(rawValue: tag)].map { Int(min($0, 1 << 50)) } }
        set {
            self.facts[number: Tag(rawValue: tag)] = newValue.map(UInt64.init(clamping:))
            self.note(tag)
        }
    }

    package subscript(text tag: UInt8) -> String? {
        get { self.facts[text: Tag(rawValue: tag)] }
        set {
            self.facts[text: Tag(rawValue: tag)] = newValue
            self.note(tag)
        }
    }

    private mutating func note(_ tag: UInt8) {
        if self.has(tag), !Self.releasedOrder.contains(tag) { self.laterTags.append(tag) }
    }

    package func encode(into writer: inout ByteWriter) {
        var ordered = Facts<Tag>()
        for tag in (Self.releasedOrder + self.laterTags.sorted()).map(Tag.init) {
            ordered[bytes: tag] = self.facts[bytes: tag]
        }
        ordered.encode(into: &writer)
        for (tag, list) in self.lists.sorted(by: { $0.key < $1.key }) {
            writer.u8(tag)
            writer.varint(list.count)
            for text in list { writer.string(text) }
        }
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.facts = try Facts(from: &reader)
        while reader.remaining > 0 {
            let tag = try reader.u8()
            for _ in 0..<(try reader.count(atMost: reader.remaining)) {
                self.lists[tag, default: []].append(try reader.string())
            }
        }
    }
}
