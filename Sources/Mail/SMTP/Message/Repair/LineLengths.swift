// LineLengths.swift - notices a line that is too long, while the message streams in.
//
// Takes     content in pieces of any size; line ends are CRLF.
// Hot path  from a line's start it jumps to the last place where the line may end, and looks back
//           for a line feed. So it reads half a line in each thousand bytes.
// Standard  RFC 5321 §4.5.3.1.6.

struct LineLengths: Sendable {
    private(set) var hasLongLine = false
    /// Bytes of the unfinished line.
    private var column = 0

    mutating func scan(_ bytes: UnsafeRawBufferPointer) {
        var start = -self.column
        while !self.hasLongLine {
            let end = start + LineFacts.lineBytes + 2
            let (low, high) = (max(start, 0), min(end, bytes.count))
            var at = high
            while at > low, bytes[at - 1] != 0x0A { at -= 1 }
            if at > low { start = at }
            guard at == low || high == bytes.count else { continue }
            self.column = bytes.count - start
            let openCRs = bytes.count > 0 && bytes[bytes.count - 1] == 0x0D ? 1 : 0
            self.hasLongLine = bytes.count > 0 && self.column - openCRs > LineFacts.lineBytes
            return
        }
    }
}
