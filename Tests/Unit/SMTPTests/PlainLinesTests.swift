// PlainLinesTests.swift - passing over ordinary lines in steps changes no result.

import NIOCore
import SMTP
import Testing

@Suite("Content in steps of 16 bytes")
struct PlainLinesTests {
    private struct Reading: Equatable {
        var content: [UInt8] = []
        var unread = 0
        var flags: [Bool] = []
    }

    /// Pieces of one byte are too short for a step, so they show what is right.
    private func read(_ bytes: [UInt8], pieceBytes: Int) -> Reading {
        var reader = ContentReader(maxBytes: 100_000, maxReceived: 3)
        var (reading, rest, isEnd) = (Reading(), ByteBuffer(bytes: bytes), false)
        var input = ByteBuffer()
        while !isEnd, !reader.hasLoneDot, rest.readableBytes > 0 {
            input = rest.readSlice(length: min(pieceBytes, rest.readableBytes)) ?? input
            let (piece, ends) = reader.readDotted(&input)
            reading.content += piece.map { Array(buffer: $0) } ?? []
            isEnd = ends
        }
        // Of a refused message, nothing counts.
        if reader.hasLoneDot { reading.content = [] }
        reading.unread = input.readableBytes + rest.readableBytes
        reading.flags = [isEnd, reader.hasLoneDot, reader.hasEightBit]
        return reading
    }

    @Test(arguments: [
        "\r\n.\r\n", "\n.\n", "\r\n.\n", "\n.\r\n", "\r.\r", "\r\n..", "\r\n\0.\r\n", "\n", "\r",
        "\r\r\n", "\r\n\n", "\r\n\r\n", "é", "\r\n.\r\né\r\n",
    ])
    func `anything unusual is seen, at every place in a step`(oddity: String) {
        let line = String(repeating: "x", count: 19) + "\r\n"
        for shift in 0..<36 {
            let text =
                "Subject: s\r\n\r\n" + line + String(repeating: "y", count: shift) + oddity
                + line + line + ".\r\nQUIT é, and enough for another step\r\n"
            let wanted = self.read(Array(text.utf8), pieceBytes: 1)
            for size in [37, 1000] {
                #expect(self.read(Array(text.utf8), pieceBytes: size) == wanted, "\(shift)")
            }
        }
    }
}
