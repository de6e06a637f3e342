// BodySource.swift - a stored body, read piece by piece for delivery.
//
// Takes     requests for the next piece, one at a time, from any loop.
// Gives     the head at once, then the content. The last piece comes only if the digest is correct,
//           so a sender that waits for it never completes a corrupt message.
// Threads   local pieces are read and digested on the storage reader thread, fetched ones on the
//           node's loop. Answers arrive on the caller's loop.

package import NIOCore
import OpenSSL
import Primitives
import Spool
import Storage
import Synchronization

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

/// Verifies the length and digest of content as it is read.
struct ContentCheck: ~Copyable {
    private var digest = SHA256()
    private var bytes: UInt64 = 0
    private let expectedBytes: UInt64
    private let expected: BodyDigest

    init(bytes: UInt64, digest: BodyDigest) {
        self.expectedBytes = bytes
        self.expected = digest
    }

    /// Adds the next piece. An empty piece marks the end of the input.
    ///
    /// - Returns: true if complete and correct, false if more is expected, nil on a mismatch.
    mutating func take(_ content: [UInt8]) -> Bool? {
        self.digest.update(content)
        self.bytes += UInt64(content.count)
        // Fail if the content is truncated or too long.
        guard self.bytes <= self.expectedBytes,
            !content.isEmpty || self.bytes == self.expectedBytes
        else { return nil }
        guard self.bytes == self.expectedBytes else { return false }
        return BodyDigest(self.digest.finish()) == self.expected ? true : nil
    }
}

/// Reads and digests the content of one stored body. Storage already serializes the requests; the
/// lock only satisfies the compiler.
final class StoredContent: Sendable {
    private let storage: Storage
    private let cursor: BodyCursor
    private let check: Mutex<ContentCheck>

    init(_ storage: Storage, _ cursor: BodyCursor, digest: BodyDigest) {
        self.storage = storage
        self.cursor = cursor
        self.check = Mutex(ContentCheck(bytes: cursor.contentBytes, digest: digest))
    }

    var byteCount: UInt64 { self.cursor.contentBytes }

    /// Reads the next piece. `isLast` is set once the content is complete and verified.
    func next(
        _ answer: @escaping @Sendable (Result<(bytes: [UInt8], isLast: Bool), BodyError>) -> Void
    ) {
        self.storage.readMore(self.cursor) { result in
            answer(result.flatMap { self.take($0) })
        }
    }

    private func take(_ bytes: [UInt8]) -> Result<(bytes: [UInt8], isLast: Bool), BodyError> {
        guard let isLast = self.check.withLock({ $0.take(bytes) }) else {
            return .failure(.damaged)
        }
        return .success((bytes, isLast))
    }

    /// Reads to the end, discarding the content. Answers nil if the body is intact.
    func verify(_ answer: @escaping @Sendable (BodyError?) -> Void) {
        self.next { result in
            switch result {
            case .failure(let error): answer(error)
            case .success((_, true)): answer(nil)
            case .success((_, false)): self.verify(answer)
            }
        }
    }
}
