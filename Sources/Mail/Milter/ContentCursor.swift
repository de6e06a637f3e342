// ContentCursor.swift - goes through a message's content for one filter, event by event.
//
// Takes     the fields, and the body block by block when it asks for one.
// Gives     events, ending with `.endOfMessage`. Parts that the filter does not want are not read.

package import struct NIOCore.ByteBuffer

package struct ContentCursor: Sendable {
    package enum Step: Equatable {
        case send(MilterEvent)
        /// Answer with `take`.
        case read(block: Int)
    }

    /// Nil after the end of the header.
    private var fields: ArraySlice<HeaderField>?
    /// The number of the next block; nil after the last.
    private var block: Int? = 0
    private var unsent = ByteBuffer()

    package init(_ draft: FilterDraft) { self.fields = draft.fields[...] }

    package mutating func next(for session: MilterSession) -> Step {
        while session.wants(.field), let field = self.fields?.popFirst() {
            if !field.isOwn { return .send(.field(field)) }
        }
        if self.fields.take() != nil { return .send(.endOfHeader) }
        guard session.wants(.body) else { return .send(.endOfMessage) }
        // A stored block has one byte more than a packet may, so it is sent in halves.
        let count = self.unsent.readableBytes
        let fitting = count > MilterLimit.chunkBytes ? (MilterLimit.chunkBytes + 1) / 2 : count
        if count > 0, let piece = self.unsent.readSlice(length: fitting) {
            if self.unsent.readableBytes == 0 { self.unsent = ByteBuffer() }
            return .send(.body(piece))
        }
        return self.block.map { .read(block: $0) } ?? .send(.endOfMessage)
    }

    /// - Parameter block: nil: the body has ended.
    package mutating func take(_ block: ByteBuffer?) {
        self.unsent = block ?? ByteBuffer()
        self.block = block == nil ? nil : self.block.map { $0 + 1 }
    }
}
