// LineCutter.swift - cuts content into lines, and long lines into segments.
//
// Takes     pieces of any size.
// Gives     the same segments however the pieces were cut. No segment ends within a character of
//           UTF-8 or within a line end.
// Limits    holds at most `segmentBytes` and a few more.

struct LineCutter: Sendable {
    static let segmentBytes = 4096
    /// Bytes after a full segment that must be seen before it is cut.
    private static let marginBytes = 4

    struct Segment {
        /// With the line end, if there is one.
        let bytes: [UInt8]
        let beginsLine: Bool
        let endsLine: Bool

        var text: ArraySlice<UInt8> {
            guard self.bytes.last == 0x0A else { return self.bytes[...] }
            return self.bytes.dropLast(self.bytes.dropLast().last == 0x0D ? 2 : 1)
        }

        var lineEnd: ArraySlice<UInt8> { self.bytes[self.text.endIndex...] }

        var isOfLongLine: Bool {
            !self.beginsLine || !self.endsLine || self.text.count > LineFacts.lineBytes
        }
    }

    private var held: [UInt8] = []
    private var isAtLineStart = true

    mutating func take(_ bytes: UnsafeRawBufferPointer, _ visit: (Segment) -> Void) {
        var at = 0
        while at < bytes.count {
            let room = Self.segmentBytes + Self.marginBytes - self.held.count
            let reach = UnsafeRawBufferPointer(rebasing: bytes[at..<min(at + room, bytes.count)])
            let feed = ByteSearch.lineFeed(reach, from: 0)
            let count = feed.map { $0 + 1 } ?? reach.count
            self.held += UnsafeRawBufferPointer(rebasing: reach[..<count])
            at += count
            if feed != nil {
                self.give(self.held.count, endsLine: true, visit)
            } else if count == room {
                var end = Self.segmentBytes
                while end < self.held.count - 1, self.held[end] & 0xC0 == 0x80 { end += 1 }
                self.give(end, endsLine: false, visit)
            }
        }
    }

    /// The content has ended, perhaps within a line.
    mutating func finish(_ visit: (Segment) -> Void) {
        if !self.held.isEmpty { self.give(self.held.count, endsLine: true, visit) }
    }

    private mutating func give(_ count: Int, endsLine: Bool, _ visit: (Segment) -> Void) {
        let bytes = Array(self.held[..<count])
        visit(Segment(bytes: bytes, beginsLine: self.isAtLineStart, endsLine: endsLine))
        self.held.removeFirst(count)
        self.isAtLineStart = endsLine
    }
}
