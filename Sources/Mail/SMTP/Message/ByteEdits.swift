// ByteEdits.swift - changes to borrowed bytes, which cost no memory while there are none.

import struct NIOCore.ByteBuffer

/// The edited copy, allocated on the first change.
struct ByteEdits {
    private let bytes: UnsafeRawBufferPointer
    private(set) var out: ByteBuffer?
    /// Input bytes already copied or replaced.
    private var done = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// Ranges must be passed in ascending order.
    mutating func replace(_ range: Range<Int>, by text: some Sequence<UInt8>) {
        var out = self.out ?? ByteBuffer()
        self.out = nil
        if self.done == 0 { out.reserveCapacity(self.bytes.count + 256) }
        out.writeBytes(
            UnsafeRawBufferPointer(rebasing: self.bytes[self.done..<range.lowerBound]))
        out.writeBytes(text)
        self.done = range.upperBound
        self.out = out
    }

    mutating func replace(_ range: Range<Int>, by text: String) {
        self.replace(range, by: text.utf8)
    }

    mutating func finish(_ end: Int) {
        self.out?.writeBytes(UnsafeRawBufferPointer(rebasing: self.bytes[self.done..<end]))
    }
}
