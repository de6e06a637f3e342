// PieceWriter.swift - cuts an encoding into pieces, so that a change alters only a few of them.
//
// A large value, such as the content of a list, begins and ends a piece. Its pieces therefore stay
// the same when the values before it change their size.

import Primitives

struct PieceWriter {
    /// The small values since the last large one.
    var small = ByteWriter()
    private var pieces: [[UInt8]] = []

    /// Appends the bytes as they are.
    mutating func append(_ bytes: [UInt8]) {
        guard bytes.count > FileParts.smallPieceBytesMax else {
            return bytes.withUnsafeBytes { self.small.raw($0) }
        }
        self.endSmallValues()
        self.cut(bytes)
    }

    mutating func finish() -> [[UInt8]] {
        self.endSmallValues()
        return self.pieces
    }

    private mutating func endSmallValues() {
        self.cut(self.small.bytes)
        self.small = ByteWriter()
    }

    private mutating func cut(_ bytes: [UInt8]) {
        for start in stride(from: 0, to: bytes.count, by: FileParts.pieceBytesMax) {
            self.pieces.append(Array(bytes[start...].prefix(FileParts.pieceBytesMax)))
        }
    }
}

extension [UInt8] {
    /// Like `==`, which compares byte by byte in code that is not optimized.
    package func isSame(as other: [UInt8]) -> Bool {
        self.count == other.count
            && self.withUnsafeBytes { own in other.withUnsafeBytes { own.order($0) == 0 } }
    }
}
