// BodySource.swift - a queued message's body: whole in memory, or read piece by piece.
//
// Takes     requests for the next piece, one at a time, from any loop.
// Gives     the head at once, then the content. The last piece comes only if the digest is correct,
//           so a sender that waits for it never completes a corrupt message.
// Threads   answers arrive on the caller's loop.

package import NIOCore

/// A message as it is sent on: the head, then the content; CRLF line ends, not dot-stuffed.
package struct MessageBody: Sendable {
    package var parts: [ByteBuffer]
    package init(parts: [ByteBuffer]) { self.parts = parts }
    package var byteCount: Int { self.parts.reduce(0) { $0 + $1.readableBytes } }
}

/// Why a body cannot be read now.
package enum BodyReadError: Error, Equatable, Sendable {
    /// The read failed this time, or another node has a copy. Retry later; never treat it as lost.
    case unavailable
    /// The only copy is confirmed lost, and the queue will fail the message. Give back the lease
    /// without an attempt.
    case lost
    /// The message has ended meanwhile.
    case gone
}

/// The next part of a body's content.
package struct BodyPiece: Sendable {
    package var bytes: ByteBuffer
    /// The content is complete and verified.
    package var isLast: Bool
    package init(bytes: ByteBuffer, isLast: Bool) {
        self.bytes = bytes
        self.isLast = isLast
    }
}

/// An open body. It holds no file or lock and can be dropped at any time.
package final class BodySource: Sendable {
    package typealias Answer = @Sendable (Result<BodyPiece, BodyReadError>) -> Void
    package let head: ByteBuffer
    /// Head and content.
    package let byteCount: Int
    private let more: @Sendable (@escaping Answer) -> Void

    /// - Parameter more: gives the next piece, on any thread.
    package init(
        head: ByteBuffer, contentBytes: Int, more: @escaping @Sendable (@escaping Answer) -> Void
    ) {
        self.head = head
        self.byteCount = head.readableBytes + contentBytes
        self.more = more
    }

    /// Returns the next piece on `loop`. One request at a time, and none after the last piece.
    package func next(
        on loop: any EventLoop,
        _ answer: @escaping (Result<BodyPiece, BodyReadError>) -> Void
    ) {
        let bound = NIOLoopBound(answer, eventLoop: loop)
        self.more { result in loop.execute { bound.value(result) } }
    }
}
