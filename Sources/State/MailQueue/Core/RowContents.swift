// RowContents.swift - reads a message's `StaticPart` from its row, decoding no more than is asked.

import Primitives
import QueueModel
import SMTP
import Spool

/// The start of a `StaticPart`, with its texts as ranges of the row's blob. Reading it allocates
/// nothing, so `apply` can do so for every message.
struct HeadSpans {
    var originalBytes: UInt64
    var acceptedAt: UInt64
    var isIncoming = false
    var facts = 0..<0
    var sender: Range<Int>
    var user = 0..<0
    /// The first recipient follows this text.
    var receivedFrom: Range<Int>

    fileprivate init(_ row: borrowing MessageRow) throws(CodecError) {
        typealias Flag = StaticPart.Flag
        var reader = row.staticReader
        let end = row.blob.count
        self.originalBytes = try reader.varint()
        _ = try reader.varint()
        try reader.skip(32)
        self.acceptedAt = try reader.varint()
        let flags = try reader.u8()
        if flags >> Flag.returnShift & 3 == Flag.hasFacts {
            self.isIncoming = try reader.u8() & Flag.incoming != 0
            self.facts = try reader.span(end: end)
        }
        self.sender = try reader.span(end: end)
        if flags & Flag.envid != 0 { _ = try reader.span(end: end) }
        if flags & Flag.user != 0 { self.user = try reader.span(end: end) }
        self.receivedFrom = try reader.span(end: end)
    }
}

/// Which facts a message has.
struct FactTags {
    /// There is one bit for each of the 256 tags.
    private var words = SIMD4<UInt64>.zero

    fileprivate mutating func insert(_ tag: UInt8) {
        self.words[Int(tag / 64)] |= 1 << UInt64(tag % 64)
    }

    func has(_ fact: MessageFact) -> Bool {
        self.words[Int(fact.rawValue / 64)] & 1 << UInt64(fact.rawValue % 64) != 0
    }
}

extension MessageRow {
    /// Allocates nothing, so `apply` can ask it of every message.
    var factTags: FactTags {
        var tags = FactTags()
        self.visitFacts(in: self.spans.facts) { tag, _, _ in tags.insert(tag) }
        return tags
    }

    var spans: HeadSpans {
        do { return try HeadSpans(self) } catch { unreachable("own row: \(error)") }
    }

    /// Passes each fact's tag, the range of its value and the range of the whole field to `body`.
    @inline(__always)
    func visitFacts(
        in range: Range<Int>, _ body: (UInt8, Range<Int>, Range<Int>) throws(CodecError) -> Void
    ) {
        var reader = ByteReader(self.blob, range: range)
        do {
            while reader.remaining > 0 {
                let start = range.upperBound - reader.remaining
                let tag = try reader.u8()
                let value = try reader.span(end: range.upperBound)
                try body(tag, value, start..<value.upperBound)
            }
        } catch {
            return  // as in `Facts`, a damaged field ends the search
        }
    }

    /// The decoded static part, without recipients.
    var head: StaticPart.Head {
        var reader = self.staticReader
        do { return try StaticPart.head(from: &reader) } catch { unreachable("own row: \(error)") }
    }

    /// The decoded static part, including all recipients.
    var contents: StaticPart.Head {
        var reader = self.staticReader
        do {
            var head = try StaticPart.head(from: &reader)
            head.envelope.recipients.reserveCapacity(self.recipientCount)
            for _ in 0..<self.recipientCount {
                head.envelope.recipients.append(try StaticPart.recipient(from: &reader))
            }
            return head
        } catch {
            unreachable("own row: \(error)")
        }
    }

    /// Decodes the recipients at the given ascending envelope indexes in one pass.
    func recipients(at indexes: [UInt16]) -> [Recipient] {
        var reader = ByteReader(
            self.blob, range: self.spans.receivedFrom.upperBound..<self.blob.count)
        var found: [Recipient] = []
        found.reserveCapacity(indexes.count)
        do {
            var next = 0
            for index in indexes {
                while next < Int(index) {
                    try StaticPart.skipRecipient(in: &reader)
                    next += 1
                }
                found.append(try StaticPart.recipient(from: &reader))
                next += 1
            }
        } catch {
            unreachable("own row: \(error)")
        }
        return found
    }

    var sizes: (original: UInt64, stored: UInt64) {
        var reader = self.staticReader
        do { return (try reader.varint(), try reader.varint()) } catch {
            unreachable("own row: \(error)")
        }
    }

    var staticReader: ByteReader {
        ByteReader(self.blob, range: self.staticStart..<self.blob.count)
    }

    /// The digest of the content as accepted.
    var digest: BodyDigest {
        var reader = self.staticReader
        do {
            _ = try reader.varint()
            _ = try reader.varint()
            return try BodyDigest(from: &reader)
        } catch {
            unreachable("own row: \(error)")
        }
    }
}
