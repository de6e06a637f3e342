// NodeIntake.swift - a complete message becomes a body on disk and an Enqueue in the log.
//
// Order     body end first, then the entry: the journal keeps this order, so an entry that is
//           durable has its body (Docs/Internals/Storage.md).
// Fails     no node session for too long (IntakeShortages): 451 4.3.2; the body is abandoned. No
//           space: refused earlier, by `obstacle`. No result within `commit_timeout`: 451 4.4.5 and
//           a Cancel (NodeCancels).

import Logging
import MailPolicy
import MailQueue
import NIOCore
import Networking
import NodeAPI
package import OpenSSL
import Primitives
import QueueModel
import Replication
import SMTP
package import Spool
import Storage

extension Node {
    /// Takes a complete message from any loop.
    func submit(_ submission: IncomingMessage) {
        if self.loop.inEventLoop {
            self.enqueue(submission)
        } else {
            self.loop.execute { self.enqueue(submission) }
        }
    }

    func enqueue(_ submission: IncomingMessage) {
        guard self.phase == .ready || self.phase == .stopping else {
            return self.refuse(submission, .unavailable)
        }
        // Any number of clients may have begun a message while there was room.
        if self.memory.isFull { return self.refuse(submission, .overQuota) }
        let charge: NodeOwners.Charge
        switch self.owners.admit(submission) {
        case .success(let admitted): charge = admitted
        case .failure(let refusal): return self.refuse(submission, refusal)
        }
        if let refusal = self.rows.refusal(of: submission) {
            return self.refuse(submission, refusal)
        }
        let reserved = submission.filtered?.queueID.flatMap { self.reservations.claim($0) }
        guard let queueID = reserved ?? self.context.machine.allocateQueueID() else {
            return self.waitForSession { isOpen in
                if isOpen {
                    self.enqueue(submission)
                } else {
                    self.refuse(submission, .unavailable)
                }
            }
        }
        self.owners.begin(queueID, charge)
        let head = submission.head(queueID)
        let (receipt, position) = self.store(submission, queueID: queueID, head: head)
        var message = Enqueue(
            envelope: submission.envelope, destinations: submission.destinations,
            receipt: receipt, acceptedAt: self.wallClock(),
            receivedFrom: submission.receivedFrom)
        message.envelope.noteMessageID(in: head)
        message.holdReason = submission.filtered?.holdReason
        message.fingerprint = submission.fingerprint
        var body: MessageBody?
        if self.options.delivers, !submission.pieces.isEmpty || submission.contentBytes == 0 {
            var parts: [ByteBuffer] = []
            parts.reserveCapacity(1 + submission.pieces.count)
            parts.append(head)
            parts.append(contentsOf: submission.pieces)
            body = MessageBody(parts: parts)
        }
        let path = self.acceptancePath(for: submission.client)
        guard path == .alone else {
            self.bodies.placements.place(
                submission, queueID: queueID, message, head: head, memory: body, position: position)
            if path == .overlapped { self.bodies.placements.overlap(queueID) }
            return
        }
        if self.mesh != nil {
            if case .streamed(let streamed) = submission.content {
                self.bodies.placements.abandon(streamed.stream)
            }
            // The plan also divides a message with many recipients into parts.
            message.plan = self.context.planLeases(for: message, at: SystemClock.bootTime())
        }
        self.propose(queueID, .enqueue(message), .submission(submission.client, body, queueID))
    }

    /// Appends the body's end (for a small one: the whole) to the journal.
    ///
    /// - Returns: the receipt for the Enqueue, with this node as the only holder, and the journal
    ///   position that must be synced for the body to be durable.
    private func store(
        _ submission: IncomingMessage, queueID: QueueID, head: ByteBuffer
    ) -> (BodyReceipt, position: UInt64) {
        let digest: BodyDigest
        var position: UInt64 = 0
        let blockBytes: UInt64
        switch submission.content {
        case .whole(let whole):
            digest = BodyDigest(whole.digest)
            blockBytes = UInt64(whole.blocks.count)
            head.withUnsafeReadableBytes { head in
                whole.blocks.withUnsafeBytes { blocks in
                    position = self.storage.appendBody(
                        queueID: queueID, head: head, blocks: blocks, blockCount: whole.blockCount,
                        contentBytes: submission.contentBytes, digest: digest)
                }
            }
        case .streamed(let streamed):
            digest = BodyDigest(streamed.digest)
            blockBytes = streamed.storedBytes
            head.withUnsafeReadableBytes { head in
                position = self.storage.endStream(
                    streamed.stream, queueID: queueID, head: head, blockCount: streamed.blockCount,
                    contentBytes: submission.contentBytes, digest: digest)
            }
        }
        let headBytes = UInt64(head.readableBytes)
        let receipt = BodyReceipt(
            originalBytes: submission.contentBytes + headBytes, storedBytes: blockBytes + headBytes,
            digest: digest, holders: [self.ownHolder])
        return (receipt, position)
    }

    func refuse(_ submission: IncomingMessage, _ refusal: IntakeRefusal) {
        if case .streamed(let streamed) = submission.content {
            self.storage.abandon(streamed.stream)
            self.bodies.placements.abandon(streamed.stream)
        }
        if let queueID = submission.filtered?.queueID { self.reservations.release(queueID) }
        submission.client.refuse(refusal)
    }

    /// Stores a locally generated report. One command enqueues it and marks it as no longer owed.
    func submitReport(
        _ report: ReportID, envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (QueueID) -> ByteBuffer
    ) {
        let delayed = self.context.machine.queue.delayedMessage(of: report)
        if let delayed,
            self.owners.refusesDelayNotice(
                about: delayed.envelope, receivedFrom: delayed.receivedFrom)
        {
            self.logger.notice(
                "no delay notice is sent: the sender has used its share of the queue",
                metadata: ["id": "\(report.message.text)"])
            self.propose(.waiveReport(report), .nothing)
            return
        }
        guard let queueID = self.context.machine.allocateQueueID() else { return }
        if delayed != nil { self.owners.begin(queueID, NodeOwners.Charge(use: MailShares.least)) }
        let submission = self.reportSubmission(
            envelope: envelope, destinations: destinations, content: content, head: head)
        let (receipt, position) = self.store(submission, queueID: queueID, head: head(queueID))
        var message = Enqueue(
            envelope: envelope, destinations: destinations, receipt: receipt,
            acceptedAt: self.wallClock(), receivedFrom: "")
        message.envelope.noteMessageID(in: head(queueID))
        guard self.mesh == nil else {
            self.bodies.placements.place(
                submission, queueID: queueID, message, head: head(queueID), memory: nil,
                position: position,
                report: report)
            return
        }
        self.propose(queueID, .report(of: report, message: message), .nothing)
    }

    /// Blocks and digest of a report, which is small: all of it is in memory.
    private func reportSubmission(
        envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (QueueID) -> ByteBuffer
    ) -> IncomingMessage {
        var blocks: [UInt8] = []
        var blockCount = 0
        var rest = content
        var digest = SHA256()
        while rest.readableBytes > 0,
            let piece = rest.readSlice(length: min(IncomingBody.blockBytes, rest.readableBytes))
        {
            piece.withUnsafeReadableBytes {
                digest.update($0)
                BlockCodec.encode($0, into: &blocks)
            }
            blockCount += 1
        }
        return IncomingMessage(
            envelope: envelope, destinations: destinations, receivedFrom: "", head: head,
            content: .whole(
                IncomingMessage.Whole(
                    blocks: blocks, blockCount: blockCount, digest: digest.finish())),
            contentBytes: UInt64(content.readableBytes), pieces: [], body: nil, loop: nil)
    }
}

extension BodyDigest {
    package init(_ digest: Digest256) {
        self.init(a: digest.a, b: digest.b, c: digest.c, d: digest.d)
    }
}

extension IncomingMessage.Client {
    /// Sends the refusal to the SMTP session. The body has no open journal stream at this point.
    func refuse(_ refusal: IntakeRefusal) {
        guard let body, let loop else { return }
        // Deferred so that it never runs inside `finish` and re-enters the SMTP session.
        loop.execute { body.value.decide(.refused(refusal)) }
    }
}
