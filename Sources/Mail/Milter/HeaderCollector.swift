// HeaderCollector.swift - takes the header off a message while it streams in.
//
// Takes     the content from its first byte, in pieces of any size; line ends are CR LF.
// Gives     the fields, and the pieces of the body without the empty line before it.
// Limits    `MilterLimit.headerBytes` and `fields`.
// Why       the first line that is not a field begins the body, and gets an empty line before it.
//           Otherwise a recipient's program could find fields that no filter has seen.

import SMTP

package import struct NIOCore.ByteBuffer

package struct HeaderCollector: Sendable {
    private var bytes = ByteBuffer()
    /// Where each field begins, and where the unfinished line does.
    private var starts: [Int] = []
    private var lineStart = 0
    /// The unfinished line belongs to a field.
    private var isInField = false
    /// The header has ended before the content did.
    package private(set) var hasBody = false
    /// A limit is exceeded; all further content is dropped.
    package private(set) var isTooLarge = false

    package init() {}

    /// Memory that the header takes, with its list of fields.
    package var heldBytes: Int {
        self.bytes.capacity + self.starts.count * MemoryLayout<HeaderField>.stride
    }

    /// - Returns: the part of `piece` that belongs to the body.
    package mutating func take(_ piece: consuming ByteBuffer) -> ByteBuffer? {
        while !self.hasBody, !self.isTooLarge, piece.readableBytes > 0 {
            let feed = piece.withUnsafeReadableBytes { $0.firstIndex(of: 0x0A) }
            let count = feed.map { $0 + 1 } ?? piece.readableBytes
            if self.bytes.capacity == 0 { self.bytes.reserveCapacity(1024) }
            piece.withUnsafeReadableBytes {
                _ = self.bytes.writeBytes(UnsafeRawBufferPointer(rebasing: $0[..<count]))
            }
            piece.moveReaderIndex(forwardBy: count)
            if !self.isInField, var text = self.classify(isComplete: feed != nil) {
                text.writeBuffer(&piece)
                return text
            }
            if feed != nil { (self.lineStart, self.isInField) = (self.bytes.writerIndex, false) }
            self.isTooLarge =
                self.bytes.writerIndex > MilterLimit.headerBytes
                || self.starts.count > MilterLimit.fields
        }
        return self.hasBody && piece.readableBytes > 0 ? piece : nil
    }

    /// - Returns: the current line, if it turns out to be the first of the body.
    private mutating func classify(isComplete: Bool) -> ByteBuffer? {
        let start = self.lineStart
        let (first, kind) = self.bytes.withUnsafeReadableBytes {
            ($0[start], FieldName.Line($0, at: start))
        }
        if (first == 0x20 || first == 0x09) && !self.starts.isEmpty {
            self.isInField = true
        } else if kind == .field {
            self.isInField = true
            self.starts.append(start)
        } else if isComplete || (kind != .unfinished && first != 0x0D) {
            self.hasBody = true
            defer { self.bytes.moveWriterIndex(to: start) }
            return first == 0x0D ? nil : ByteBuffer(bytes: self.bytes.readableBytesView[start...])
        }
        return nil
    }

    /// The content has ended. With BDAT, that may be within a line.
    ///
    /// - Returns: the last line, if it belongs to the body.
    package mutating func finish() -> ByteBuffer? {
        guard !self.hasBody, self.lineStart < self.bytes.writerIndex else { return nil }
        return self.take(ByteBuffer(string: "\r\n"))
    }

    package var fields: [HeaderField] {
        zip(self.starts, self.starts.dropFirst() + [self.bytes.writerIndex]).compactMap {
            self.bytes.getSlice(at: $0, length: $1 - $0).map(HeaderField.init)
        }
    }
}
