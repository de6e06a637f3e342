// IncomingBody.swift - one message's content on its way to the disks.
//
// Takes     pieces of content, as read from the socket.
// Gives     digested, compressed blocks: a small body as a whole at its end, a larger one as a
//           stream while it arrives.
// Limits    `blockBytes` of content per block. A message of at most `memoryBytesMax` stays in
//           memory: as content for its first attempt, and as blocks for its peers.

package import MailPolicy
import MailQueue
package import NIOCore
package import NodeAPI
import OpenSSL
package import Primitives
import QueueModel
package import SMTP
import Storage
import Synchronization

/// Scratch memory of one event loop, shared by all its SMTP sessions.
final class IntakeLane {
    /// Where the pieces of one block are put together.
    let block = UnsafeMutableRawBufferPointer.allocate(
        byteCount: IncomingBody.blockBytes, alignment: 16)
    /// Compressed blocks on their way to the journal.
    var encoded: [UInt8] = []
    var digest = SHA256()
    private let zstandard = Zstandard()

    deinit { self.block.deallocate() }

    /// Replaces `encoded` by the block of `content`.
    func encode(_ content: UnsafeRawBufferPointer, for node: Node) {
        let pays =
            node.shared.hasSeveralCopies.load(ordering: .relaxed)
            || content.count >= IncomingBody.largeBlockBytes && BlockCodec.hasRepeats(content)
        self.encoded.removeAll(keepingCapacity: true)
        BlockCodec.encode(content, with: pays ? self.zstandard : nil, into: &self.encoded)
    }
}

/// One message's content on its way to the disks. Confined to the SMTP session's event loop. After
/// `finish`, the node works on an `IncomingMessage`, and this object only waits for the verdict.
package final class IncomingBody: MessageSink {
    /// Content bytes of one compressed block.
    static let blockBytes = 64 << 10
    /// A single copy of a smaller block uses LZ4, since Zstandard would slow such mail down.
    static let largeBlockBytes = 16 << 10
    /// Initial capacity of `pieces`; avoids reallocation for small messages.
    private static let usualPieces = 8
    /// What a piece costs at least, with its buffer's header.
    private static let pieceBytesLeast = 128
    /// A body up to this size stays in memory for its first attempt.
    static let memoryBytesMax = 256 << 10

    let loop: any EventLoop
    private let node: Node
    private let lane: IntakeLane
    private let resume: () -> Void
    /// Kept for the first attempt; empty above `memoryBytesMax`.
    private var pieces: [ByteBuffer] = []
    private var contentBytes = 0
    /// The memory of the pieces and of the stream's current block.
    private var ownBytes = 0
    private var keepsPieces = true
    private var streaming: StreamedContent?
    private var verdict: ((IntakeVerdict) -> Void)?
    /// See `refuse`.
    private(set) var isRefused = false
    /// The disk or the owner has no room. The content is discarded, and the message refused.
    private var isCutOff = false
    /// See `cutOff(with:)`.
    private var ownersRefusal: IntakeRefusal?
    private var reading: BlockRead?
    package var filtered: Filtered?
    private var fingerprint: Fingerprint?
    private var keyName: Fingerprint.Digest?

    init(node: Node, loop: any EventLoop, lane: IntakeLane, resume: @escaping () -> Void) {
        self.node = node
        self.loop = loop
        self.lane = lane
        self.resume = resume
    }

    package var heldBytes: Int { self.ownBytes + (self.streaming?.keptBytes ?? 0) }

    package func append(_ piece: consuming ByteBuffer) -> Bool {
        self.contentBytes += piece.readableBytes
        if self.isCutOff { return true }
        if self.contentBytes > Self.blockBytes, !self.mayWrite(piece.readableBytes) {
            self.isCutOff = true
            self.abandon()
            return true
        }
        guard let streaming = self.streaming else {
            if self.pieces.isEmpty { self.pieces.reserveCapacity(Self.usualPieces) }
            self.keep(piece)
            if self.contentBytes > Self.blockBytes { self.startStreaming() }
            return true
        }
        streaming.append(piece, lane: self.lane)
        if self.contentBytes > Self.memoryBytesMax {
            self.shed()
        } else if !self.node.options.delivers {
            self.dropPieces()
        } else if self.keepsPieces {
            self.keep(piece)
        }
        return self.node.mayReadOn(self.loop, resume: self.resume)
    }

    private func mayWrite(_ bytes: Int) -> Bool {
        let storage = self.node.storage
        let held = Int(self.streaming?.storedBytes ?? 0)
        return self.ownersRefusal == nil && storage.takesChunks
            && self.node.shared.uploads.admit(
                bytes, toUploadOf: held, ownRoomBytes: storage.roomBytes)
    }

    package func cutOff(with refusal: IntakeRefusal) { self.ownersRefusal = refusal }

    /// A piece that fills little of its buffer is copied, so that it does not retain the rest.
    private func keep(_ piece: ByteBuffer) {
        let isSparse = piece.readableBytes < piece.storageCapacity / 4
        let kept = isSparse ? ByteBuffer(buffer: piece) : piece
        self.ownBytes += max(kept.storageCapacity, Self.pieceBytesLeast)
        self.pieces.append(kept)
    }

    private func startStreaming() {
        let streaming = StreamedContent(self.node)
        for piece in self.pieces { streaming.append(piece, lane: self.lane) }
        self.streaming = streaming
        self.ownBytes += Self.blockBytes
    }

    package func shed() {
        self.streaming?.dropBlocks()
        self.dropPieces()
    }

    private func dropPieces() {
        guard self.streaming != nil, self.keepsPieces else { return }
        self.keepsPieces = false
        self.pieces = []
        self.ownBytes = Self.blockBytes
    }

    package func read(
        block: Int, answer: @escaping (Result<ByteBuffer?, IntakeRefusal>) -> Void
    ) {
        self.reading.take()?.cancel()
        if self.isCutOff { return answer(.failure(self.ownersRefusal ?? .full)) }
        guard let streaming = self.streaming else {
            if self.pieces.count > 1 { self.pieces = [self.joined(after: ByteBuffer())] }
            return answer(.success(block == 0 ? self.pieces.first : nil))
        }
        streaming.complete(lane: self.lane)
        guard block < streaming.blockCount else { return answer(.success(nil)) }
        self.reading = BlockRead(self.node, on: self.loop, streaming.stream, number: block) {
            answer($0.map { .success($0) } ?? .failure(.unavailable))
        }
    }

    private func joined(after start: consuming ByteBuffer) -> ByteBuffer {
        start.reserveCapacity(minimumWritableBytes: self.contentBytes)
        for piece in self.pieces { start.writeImmutableBuffer(piece) }
        return start
    }

    package func prepend(_ bytes: ByteBuffer) -> Bool {
        guard self.contentBytes + bytes.readableBytes <= Self.blockBytes else { return false }
        self.pieces.insert(bytes, at: 0)
        self.contentBytes += bytes.readableBytes
        return true
    }

    package func recognize(by fingerprint: Fingerprint) { self.fingerprint = fingerprint }

    package func recognize(byKey name: Fingerprint.Digest) { self.keyName = name }

    /// The key of an HTTP request wins over the header field.
    private func fieldKey(of envelope: Envelope) -> IdempotencyKey? {
        guard let name = self.keyName, !envelope.facts.has(.idempotencyKey) else { return nil }
        // The name covers all that makes a repeat, so no message can conflict with the key.
        return IdempotencyKey(
            name: (name.high, name.low), request: 0, keysMax: self.node.options.idempotencyKeysMax,
            account: envelope.facts[text: .account])
    }

    package func finish(
        envelope: Envelope, destinations: [String], receivedFrom: String = "",
        head: @escaping @Sendable (QueueID) -> ByteBuffer,
        verdict: @escaping (IntakeVerdict) -> Void
    ) {
        self.verdict = verdict
        self.reading.take()?.cancel()
        let content: IncomingMessage.Content
        if let streaming = self.streaming {
            content = .streamed(streaming.finish(lane: self.lane))
            // 1 The submission now owns the stream. 2 The client may disconnect before the node
            // takes it, and `abandon` must then leave the stream alone.
            self.streaming = nil
        } else {
            content = .whole(self.encodeWhole())
        }
        var submission = IncomingMessage(
            envelope: envelope, destinations: destinations, receivedFrom: receivedFrom, head: head,
            content: content, contentBytes: UInt64(self.contentBytes),
            pieces: self.pieces, body: NIOLoopBound(self, eventLoop: self.loop), loop: self.loop,
            filtered: self.filtered, fingerprint: self.fingerprint,
            fieldKey: self.fieldKey(of: envelope))
        if let key = submission.fieldKey { key.add(to: &submission.envelope.facts) }
        self.pieces = []
        if self.isCutOff {
            let refusal = self.ownersRefusal ?? .full
            return self.node.onLoop { [submission] in $0.refuse(submission, refusal) }
        }
        self.node.submit(submission)
    }

    /// Digest and blocks of a body of at most one block.
    private func encodeWhole() -> IncomingMessage.Whole {
        let lane = self.lane
        for piece in self.pieces { piece.withUnsafeReadableBytes { lane.digest.update($0) } }
        if self.pieces.count == 1 {
            self.pieces[0].withUnsafeReadableBytes { lane.encode($0, for: self.node) }
        } else {
            var offset = 0
            for piece in self.pieces {
                piece.withUnsafeReadableBytes { bytes in
                    UnsafeMutableRawBufferPointer(rebasing: lane.block[offset...])
                        .copyMemory(from: bytes)
                    offset += bytes.count
                }
            }
            lane.encode(UnsafeRawBufferPointer(rebasing: lane.block[..<offset]), for: self.node)
        }
        return IncomingMessage.Whole(
            blocks: lane.encoded, blockCount: self.contentBytes > 0 ? 1 : 0,
            digest: lane.digest.finish())
    }

    package func abandon() {
        self.pieces = []
        self.reading.take()?.cancel()
        self.streaming?.abandon()
        self.streaming = nil
    }

    package func refuse() { self.isRefused = true }

    /// Called by the node on the SMTP session's loop.
    func decide(_ verdict: IntakeVerdict) {
        guard let callback = self.verdict else { unreachable("a second verdict") }
        self.verdict = nil
        if self.isRefused, case .accepted(let queueID) = verdict {
            self.node.onLoop { $0.cancel(queueID) }
        }
        callback(verdict)
    }
}

/// A message whose content is complete, on its way to the queue.
struct IncomingMessage: Sendable {
    /// All blocks of a small body.
    struct Whole: Sendable {
        var blocks: [UInt8]
        var blockCount: Int
        var digest: Digest256
    }
    /// A body whose blocks are in the journal already.
    struct Streamed: Sendable {
        var stream: BodyStream
        var blockCount: Int
        var digest: Digest256
        var storedBytes: UInt64
        /// All blocks, so that peers need not wait for the local sync; nil if they were not kept.
        var blocks: [ByteBuffer]?
    }
    enum Content: Sendable {
        case whole(Whole)
        case streamed(Streamed)
    }
    /// Who waits for the verdict. It is kept until then, so it has none of the content.
    struct Client: Sendable {
        var body: NIOLoopBound<IncomingBody>?
        var loop: (any EventLoop)?
        var hasKey: Bool
        var fieldKey: IdempotencyKey?
    }

    var client: Client {
        // The receipt of a report that is passed on is such a key.
        let hasKey =
            IdempotencyKey(self.envelope.facts) != nil || self.envelope.facts.has(.passedReport)
        return Client(body: self.body, loop: self.loop, hasKey: hasKey, fieldKey: self.fieldKey)
    }

    var envelope: Envelope
    var destinations: [String]
    var receivedFrom: String
    var head: @Sendable (QueueID) -> ByteBuffer
    var content: Content
    var contentBytes: UInt64
    /// Cached content for the first attempt. If empty, the body is read from the journal.
    var pieces: [ByteBuffer]
    /// Receives the verdict; nil for a locally generated report.
    var body: NIOLoopBound<IncomingBody>?
    var loop: (any EventLoop)?
    var filtered: Filtered?
    var fingerprint: Fingerprint?
    /// The key from `Posthouse-Idempotency-Key`. The envelope has it too.
    var fieldKey: IdempotencyKey?
}

/// The blocks of a body that is larger than one block.
private final class StreamedContent {
    private let node: Node
    private let storage: Storage
    let stream: BodyStream
    private var digest = SHA256()
    /// Empty once the content is complete.
    private var block = UnsafeMutableRawBufferPointer.allocate(
        byteCount: IncomingBody.blockBytes, alignment: 16)
    private var filled = 0
    private(set) var blockCount = 0
    private(set) var storedBytes: UInt64 = 0
    /// The blocks so far, for peers.
    private var kept: [ByteBuffer]?

    init(_ node: Node) {
        self.node = node
        self.storage = node.storage
        let stream = self.storage.openStream()
        self.stream = stream
        guard node.options.isClustered else { return }
        self.kept = []
        node.onLoop { $0.bodies.placements.begin(stream) }
    }

    deinit {
        self.block.deallocate()
        self.node.shared.uploads.bytes.subtract(Int(self.storedBytes), ordering: .relaxed)
    }

    var keptBytes: Int { self.kept?.reduce(0) { $0 + $1.storageCapacity } ?? 0 }

    /// From now on, peers get the blocks from the journal.
    func dropBlocks() { self.kept = nil }

    func append(_ piece: ByteBuffer, lane: IntakeLane) {
        invariant(!self.block.isEmpty, "nothing follows the last block")
        piece.withUnsafeReadableBytes { bytes in
            self.digest.update(bytes)
            var rest = bytes[...]
            while !rest.isEmpty {
                let room = self.block.count - self.filled
                let part = rest.prefix(room)
                UnsafeMutableRawBufferPointer(rebasing: self.block[self.filled...])
                    .copyMemory(from: UnsafeRawBufferPointer(rebasing: part))
                self.filled += part.count
                rest = rest.dropFirst(part.count)
                if self.filled == self.block.count { self.writeBlock(lane: lane) }
            }
        }
    }

    private func writeBlock(lane: IntakeLane) {
        guard self.filled > 0 else { return }
        lane.encode(UnsafeRawBufferPointer(rebasing: self.block[..<self.filled]), for: self.node)
        self.filled = 0
        self.blockCount += 1
        self.storedBytes += UInt64(lane.encoded.count)
        self.node.shared.uploads.bytes.add(lane.encoded.count, ordering: .relaxed)
        self.storage.appendChunk(self.stream, blocks: lane.encoded)
        if self.blockCount > IncomingBody.memoryBytesMax / IncomingBody.blockBytes {
            self.dropBlocks()
        }
        self.kept?.append(ByteBuffer(bytes: lane.encoded))
        if self.blockCount == Int(Spreading.bodyBytesMax) / IncomingBody.blockBytes {
            self.node.onLoop { [stream] in $0.bodies.placements.open(stream) }
        }
    }

    /// Writes the last block, and frees its memory.
    func complete(lane: IntakeLane) {
        self.writeBlock(lane: lane)
        self.block.deallocate()
        self.block = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    }

    func finish(lane: IntakeLane) -> IncomingMessage.Streamed {
        self.complete(lane: lane)
        return IncomingMessage.Streamed(
            stream: self.stream, blockCount: self.blockCount, digest: self.digest.finish(),
            storedBytes: self.storedBytes, blocks: self.kept)
    }

    func abandon() {
        self.storage.abandon(self.stream)
        let stream = self.stream
        if self.node.options.isClustered {
            self.node.onLoop { $0.bodies.placements.abandon(stream) }
        }
    }
}
