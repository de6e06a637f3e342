// DotStuffer.swift - a message as SMTP sends it: a dot doubled at each line start, a lone dot last.
//
// Takes     the message in parts of any size, with CRLF line ends (ContentReader ensures that).
// Gives     one stuffed copy, or slices of the parts where they are large.
// Standard  RFC 5321 §4.5.2.
//
// A dot after a bare LF is doubled too, as a precaution. Otherwise a server that treats LF as a
// line end could see the end of data in the middle of a message.

package import struct NIOCore.ByteBuffer

/// Stuffs one message; make another for the next.
package struct DotStuffer: Sendable {
    /// The last two bytes seen; a message begins as if after a CRLF.
    private var last: UInt8 = 0x0A
    private var beforeLast: UInt8 = 0x0D

    package init() {}

    /// Appends a stuffed copy of `part`.
    package mutating func copy(_ part: ByteBuffer, into out: inout ByteBuffer) {
        part.withUnsafeReadableBytes { bytes in
            self.cut(bytes) { range in
                out.writeBytes(UnsafeRawBufferPointer(rebasing: bytes[range]))
            }
        }
    }

    /// Gives out slices of `part` which together are its stuffed form. Two slices that meet at a
    /// stuffed dot both contain it, so no byte is copied.
    package mutating func slices(_ part: ByteBuffer, _ emit: (ByteBuffer) -> Void) {
        let start = part.readerIndex
        part.withUnsafeReadableBytes { bytes in
            self.cut(bytes) { range in
                guard let slice = part.getSlice(at: start + range.lowerBound, length: range.count)
                else { return }
                emit(slice)
            }
        }
    }

    /// Appends the end of data: CRLF unless the message ended with one, then the lone dot.
    package mutating func end(into out: inout ByteBuffer) {
        if self.last != 0x0A || self.beforeLast != 0x0D { out.writeStaticString("\r\n") }
        out.writeStaticString(".\r\n")
    }

    /// Cuts `bytes` after each dot at a line start; the next range begins with that dot again.
    @inline(__always)
    private mutating func cut(
        _ bytes: UnsafeRawBufferPointer, _ emit: (Range<Int>) -> Void
    ) {
        guard !bytes.isEmpty else { return }
        var start = 0
        if self.last == 0x0A && bytes[0] == 0x2E { emit(0..<1) }
        var at = 0
        while let dot = Self.dotBehindLF(bytes, from: at) {
            emit(start..<dot + 1)
            start = dot
            at = dot
        }
        emit(start..<bytes.count)
        self.beforeLast = bytes.count > 1 ? bytes[bytes.count - 2] : self.last
        self.last = bytes[bytes.count - 1]
    }

    /// Finds the first dot after an LF, searching from `from`.
    private static func dotBehindLF(_ bytes: UnsafeRawBufferPointer, from: Int) -> Int? {
        let blockBytes = 64
        var i = from
        while i + blockBytes < bytes.count {
            // The compiler vectorizes this loop, because it has no branch and no overflow check.
            var least = UInt8.max
            for k in 0..<blockBytes {
                // The value is zero exactly where an LF is followed by a dot.
                least = min(least, (bytes[i &+ k] ^ 0x0A) | (bytes[i &+ k &+ 1] ^ 0x2E))
            }
            if least == 0 { break }
            i += blockBytes
        }
        while i + 1 < bytes.count {
            if bytes[i] == 0x0A && bytes[i + 1] == 0x2E { return i + 1 }
            i += 1
        }
        return nil
    }
}
