// RowKey.swift - the key of a row: texts and numbers, as bytes that sort as their parts do.
//
// Tables sort their rows by the bytes of the keys, and find related rows, such as those of one
// account, by a prefix. A key with several parts must therefore preserve their order and their
// boundaries.
//
// A number is written as 8 bytes, big-endian. A text is written as its bytes, followed by a 0.
// Within a text, the byte 0 is escaped as 1 1, and the byte 1 as 1 2. For example, the key ("ann")
// is a prefix of ("ann", "x"), but not of ("anna").

package import Primitives

package struct RowKey: Hashable, Comparable, Sendable {
    package static let bytesMax = 8192

    package private(set) var bytes: [UInt8]

    /// Recreates a key from its `bytes`.
    package init(bytes: [UInt8]) { self.bytes = bytes }

    /// Without texts, this is the key of a table's only row, and the prefix of all keys.
    package init(_ texts: String...) {
        self.bytes = []
        for text in texts { self.append(text.utf8) }
    }

    /// Creates a key from one text, which need not be UTF-8.
    package init(text: [UInt8]) {
        self.bytes = []
        self.append(text)
    }

    package init(number: UInt64) {
        self.bytes = withUnsafeBytes(of: number.bigEndian) { Array($0) }
    }

    private mutating func append(_ text: some Collection<UInt8>) {
        self.bytes.reserveCapacity(self.bytes.count + text.count + 1)
        if text.contains(where: { $0 < 2 }) {
            for byte in text { self.bytes += byte < 2 ? [1, byte + 1] : [byte] }
        } else {
            self.bytes.append(contentsOf: text)
        }
        self.bytes.append(0)
    }

    /// The parts of `a`, and then those of `b`.
    package static func + (a: Self, b: Self) -> Self { Self(bytes: a.bytes + b.bytes) }

    /// The first text alone; see `Table.Share`.
    package var owner: RowKey {
        self.bytes.firstIndex(of: 0).map { Self(bytes: Array(self.bytes[...$0])) } ?? self
    }

    package func hasPrefix(_ prefix: Self) -> Bool { self.bytes.starts(with: prefix.bytes) }

    /// The order of memcmp, as in the checkpoint file.
    package static func < (a: Self, b: Self) -> Bool {
        a.bytes.withUnsafeBytes { a in b.bytes.withUnsafeBytes { a.order($0) < 0 } }
    }

    /// An array would hash its bytes one by one.
    package func hash(into hasher: inout Hasher) {
        self.bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
    }
}

/// Reads the parts of a key, in their order.
package struct KeyReader {
    private var rest: ArraySlice<UInt8>

    init(_ key: RowKey) { self.rest = key.bytes[...] }

    package mutating func text() throws(CodecError) -> String {
        String(decoding: try self.textBytes(), as: UTF8.self)
    }

    package mutating func textBytes() throws(CodecError) -> [UInt8] {
        guard let end = self.rest.firstIndex(of: 0) else { throw .truncated }
        var escaped = self.rest[..<end]
        self.rest = self.rest[(end + 1)...]
        guard escaped.contains(1) else { return Array(escaped) }
        var text: [UInt8] = []
        while let byte = escaped.popFirst() {
            guard let next = byte == 1 ? escaped.popFirst() : byte else { throw .truncated }
            text.append(byte == 1 ? next - 1 : byte)
        }
        return text
    }

    package mutating func number() throws(CodecError) -> UInt64 {
        guard self.rest.count >= 8 else { throw .truncated }
        defer { self.rest = self.rest.dropFirst(8) }
        return self.rest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
