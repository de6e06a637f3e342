// PartDecoder.swift - decodes one part whose place in the message is known.
//
// Takes     the bytes of `range`, in pieces of any size. `MessageOutline` finds that range.
// Gives     the part's content without its transfer encoding.

package import struct NIOCore.ByteBuffer

package struct PartDecoder: Sendable {
    /// The offsets of the part's encoded body in the message.
    package private(set) var range: Range<Int>
    private(set) var transfer: TransferDecoder
    private var isAtBoundary = false
    private var cutter = LineCutter()

    init(_ transfer: TransferDecoder, at offset: Int) {
        self.transfer = transfer
        self.range = offset..<offset
    }

    mutating func end(at offset: Int, isAtBoundary: Bool) {
        self.range = self.range.lowerBound..<offset
        self.isAtBoundary = isAtBoundary
    }

    /// - Parameter offset: where the piece begins in the message. The piece must overlap `range`.
    package mutating func take(_ piece: ByteBuffer, at offset: Int) -> [UInt8] {
        var output: [UInt8] = []
        let own = self.range.clamped(to: offset..<offset + piece.readableBytes)
        piece.withUnsafeReadableBytes { all in
            let bytes = all.dropFirst(own.lowerBound - offset).prefix(own.count)
            self.cutter.take(UnsafeRawBufferPointer(rebasing: bytes)) {
                output += self.transfer.take($0)
            }
        }
        guard own.upperBound == self.range.upperBound else { return output }
        self.cutter.finish { output += self.transfer.take($0) }
        return output + self.transfer.finish(isAtBoundary: self.isAtBoundary)
    }
}
