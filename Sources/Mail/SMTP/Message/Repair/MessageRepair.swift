// MessageRepair.swift - rewrites the faulty fields and MIME parts of a message.
//
// Overlong lines and forbidden bytes must be removed without changing what the recipient sees. A
// `RepairPlan` has found the faulty parts in a first pass. This second pass reads the same bytes,
// in pieces of any size. It folds long header fields, encodes a faulty text part as
// quoted-printable and any other faulty part as base64, and shortens the lines of a part that is
// already encoded. Everything else is copied.
//
// For example, an HTML part with a line of 5,000 bytes gets the field `Content-Transfer-Encoding:
// quoted-printable` and soft line breaks. A mail program decodes it to the original line.
//
// A text grows to a little more than three times its size at most, and the limits of `MIMEReader`
// apply. See RFC 2045 §6, RFC 2046 §5.1.1 and RFC 6376 §5.3.

import Primitives

package import struct NIOCore.ByteBuffer

package struct MessageRepair: Sendable {
    /// A message in memory is repaired in slices of this size.
    private static let inputSliceBytes: Int = 64 << 10

    private var reader: MIMEReader
    private var writer: Writer

    package init(_ plan: RepairPlan) {
        self.reader = MIMEReader(entersSigned: plan.findings.goal == .sevenBit)
        self.writer = Writer(plan: plan.findings)
    }

    package mutating func take(_ piece: ByteBuffer) -> ByteBuffer {
        self.reader.take(piece) { self.writer.take($0, of: $1) }
        return self.drain()
    }

    package mutating func finish() -> ByteBuffer {
        self.reader.finish { self.writer.take($0, of: $1) }
        return self.drain()
    }

    private mutating func drain() -> ByteBuffer {
        defer { self.writer.out.removeAll(keepingCapacity: true) }
        return ByteBuffer(bytes: self.writer.out)
    }

    /// Runs both passes over a message that is in memory.
    package static func whole(
        _ pieces: [ByteBuffer], for goal: RepairGoal
    ) -> (message: ByteBuffer, repairs: RepairNotes) {
        var plan = RepairPlan(goal)
        for piece in pieces { plan.take(piece) }
        plan.finish()
        var message = ByteBuffer()
        guard !plan.repairs.done.isEmpty else {
            if pieces.count == 1 { return (pieces[0], plan.repairs) }
            for piece in pieces { message.writeImmutableBuffer(piece) }
            return (message, plan.repairs)
        }
        var repair = MessageRepair(plan)
        for var rest in pieces {
            // The input is sliced, so that the output is not held twice.
            while rest.readableBytes > 0,
                let slice = rest.readSlice(length: min(rest.readableBytes, Self.inputSliceBytes))
            {
                message.writeImmutableBuffer(repair.take(slice))
            }
        }
        message.writeImmutableBuffer(repair.finish())
        return (message, plan.repairs)
    }
}

extension MessageRepair {
    private struct Writer: Sendable {
        private static let encodingName = "content-transfer-encoding"
        private static let lineEnd: [UInt8] = [0x0D, 0x0A]
        /// A line of base64 has this many characters (RFC 2045 §6.8).
        private static let columns = 76

        let plan: RepairPlan.Findings
        var out: [UInt8] = []
        var quotedPrintable = QuotedPrintable(isEncoded: false)
        /// These bytes do not fill a line of base64 yet.
        var open: [UInt8] = []
        /// The last line end of a text, which belongs to the boundary if one follows.
        var owed: ArraySlice<UInt8> = []
        var isAtLineStart = true

        mutating func take(_ event: MIMEReader.Event, of part: MIMEReader.Part) {
            let before = self.out.count
            switch event {
            case .field(let name, let bytes): self.field(name, bytes, of: part)
            case .headerBytes(let bytes, _): self.out += bytes
            case .headerEnd(let emptyLine): self.endHeader(emptyLine, of: part)
            case .text(let segment): self.text(segment, of: part)
            case .textEnd(let isAtBoundary):
                if !isAtBoundary { self.open += self.owed }
                self.owed = []
                self.base64(isLast: true)
            case .unclosed(let delimiter):
                guard self.plan.goal == .sevenBit else { break }
                self.out += (self.isAtLineStart ? [] : Self.lineEnd) + delimiter + "--\r\n".utf8
            case .boundary(let segment): self.out += segment.bytes
            }
            if self.out.count > before { self.isAtLineStart = self.out.last == 0x0A }
        }

        private mutating func field(_ name: String, _ bytes: [UInt8], of part: MIMEReader.Part) {
            if name == Self.encodingName, part.encoding == .plain {
                let isEncodedAnew = self.plan.texts[part.number]?.isLeaf == true
                if isEncodedAnew || self.plan.goal == .sevenBit { return }
            }
            let isSound = self.plan.flaws(ofField: bytes, of: part).isEmpty
            self.out +=
                isSound ? bytes : self.plan.rewritten(field: bytes, name: name, of: part) ?? bytes
        }

        private mutating func endHeader(_ emptyLine: [UInt8], of part: MIMEReader.Part) {
            self.quotedPrintable = QuotedPrintable(isEncoded: part.encoding != .plain)
            guard let text = self.plan.texts[part.number], text.isLeaf, part.encoding == .plain
            else {
                self.out += self.plan.goal == .sevenBit ? Self.lineEnd : emptyLine
                return
            }
            if part.isMessage && !part.hasVersion { self.out += "MIME-Version: 1.0\r\n".utf8 }
            if text.hasEightBit && text.isUTF8 {
                self.out += "Content-Type: text/plain; charset=utf-8\r\n".utf8
            }
            let name = part.kind == .text ? "quoted-printable" : "base64"
            self.out += "Content-Transfer-Encoding: \(name)\r\n\r\n".utf8
        }

        private mutating func text(_ segment: LineCutter.Segment, of part: MIMEReader.Part) {
            let text = self.plan.texts[part.number]
            let isEncodedAnew = text?.isLeaf == true && part.encoding == .plain
            guard let text, isEncodedAnew || !self.plan.flaws(of: segment, of: part).isEmpty else {
                self.out += segment.bytes
                return
            }
            if !text.isLeaf {
                // No mail program shows this text. The blank keeps it from being a boundary.
                let letters = segment.text.map {
                    EncodedWords.isForeign($0) ? UInt8(ascii: "?") : $0
                }
                self.lines(letters, margin: [0x20])
            } else if part.encoding == .base64 {
                // Decoders skip all other characters.
                self.lines(
                    segment.text.filter { Syntax.isAlphanumeric($0) || "+/=".utf8.contains($0) })
            } else if part.encoding == .plain && part.kind != .text {
                self.open += self.owed + segment.text
                self.owed = segment.lineEnd
                self.base64(isLast: false)
            } else {
                self.quotedPrintable.add(segment.text, endsLine: segment.endsLine, into: &self.out)
                self.out += segment.lineEnd
            }
        }

        private mutating func base64(isLast: Bool) {
            let lineBytes = Self.columns / 4 * 3
            let count = isLast ? self.open.count : self.open.count / lineBytes * lineBytes
            self.lines(Base64.encode(Array(self.open[..<count])))
            self.open.removeFirst(count)
        }

        private mutating func lines(_ letters: [UInt8], margin: [UInt8] = []) {
            for start in stride(from: 0, to: letters.count, by: Self.columns) {
                self.out += margin
                self.out += letters[start..<min(start + Self.columns, letters.count)]
                self.out += Self.lineEnd
            }
        }
    }
}
