// SimulatedTransaction.swift - one message of a client at one node's Intake, as an SMTP session
// brings it.
//
// Gives     the content in pieces, and waits when the node has enough; then one answer.

import Cluster
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import SMTP

/// What a client sends. Only `losesReply` differs between its tries.
struct ClientMessage {
    var bytes: ByteBuffer
    /// See `MailLedger.key`.
    var content: UInt64
    var envelope: Envelope
    /// It has its own `Message-ID` and a current `Date`, so the queue can recognize a retry.
    var isRecognizable = false
    /// The connection is reset before the 250 is written.
    var losesReply = false
}

/// `@unchecked Sendable`: confined to the loop of the node's process.
final class SimulatedTransaction: @unchecked Sendable {
    enum Answer {
        case accepted(QueueID)
        case refused
        /// The process has ended before it said anything, or the connection has.
        case cut
    }
    private static let pieceBytes = 16 << 10
    let message: ClientMessage
    /// The client hangs up at this time.
    private let deadline: Instant
    private let node: RunningNode
    private let truth: Truth
    private let loop: VirtualLoop
    private var rest: ByteBuffer
    private var body: IncomingBody?
    private var isWhole = false
    private var isStopped = false
    private var answer: ((Answer) -> Void)?
    /// Drawn with the end of the content.
    private var queueID: QueueID?

    init(
        _ message: ClientMessage, _ node: RunningNode, _ loop: VirtualLoop, _ truth: Truth,
        answer: @escaping (Answer) -> Void
    ) {
        self.message = message
        self.deadline = truth.world.timeline.now + SimulatedClient.timeout
        self.node = node
        self.truth = truth
        self.loop = loop
        self.rest = message.bytes
        self.answer = answer
    }

    var isOver: Bool { self.answer == nil }

    func begin() {
        guard !self.isOver else { return }
        let begun = self.node.intake.begin(on: self.loop) { self.goOn() }
        guard case .success(let body) = begun else { return self.end(.refused) }
        self.body = body
        self.goOn()
    }

    private func goOn() {
        guard let body, !self.isWhole, !self.isOver else { return }
        while let piece = self.rest.readSlice(
            length: min(Self.pieceBytes, self.rest.readableBytes)),
            piece.readableBytes > 0
        {
            guard body.append(piece) else { return }
        }
        self.isWhole = true
        if self.message.isRecognizable {
            body.recognize(by: Fingerprint(high: self.message.content, low: 0, isFresh: true))
        }
        body.finish(
            envelope: self.message.envelope,
            destinations: self.message.envelope.recipients.map {
                self.truth.routes.destination(for: $0.domain)
            },
            head: { self.head($0) }
        ) { verdict in
            guard !self.isOver else { return }
            switch verdict {
            case .accepted(let queueID): self.accept(queueID)
            case .repeated: self.truth.fail(1, "a message without a key is taken for another")
            case .refused: self.end(.refused)
            }
        }
    }

    private func accept(_ queueID: QueueID) {
        self.truth.accepted(queueID, self.message)
        guard !self.message.losesReply, self.truth.world.timeline.now < self.deadline else {
            self.node.intake.noteUnanswered(queueID)
            return self.end(.cut)
        }
        self.truth.repeats.heard.insert(queueID)
        self.end(.accepted(queueID))
    }

    private func head(_ queueID: QueueID) -> ByteBuffer {
        self.queueID = queueID
        // Its client was told no while it waited for a session.
        if self.isOver {
            self.truth.refused(queueID, by: self.loop.process.name, isStop: self.isStopped)
        }
        return ByteBuffer(string: "Received: by relay.test id \(queueID.text)\r\n")
    }

    /// The node stops: the client is told 421.
    func refuse() {
        guard !self.isOver else { return }
        self.isStopped = true
        if self.isWhole { self.body?.refuse() } else { self.body?.abandon() }
        self.end(.refused)
    }

    /// The process has ended.
    func cut() {
        if !self.isOver, let queueID = self.queueID { self.truth.repeats.cut.insert(queueID) }
        self.end(.cut)
    }

    private func end(_ answer: Answer) {
        guard let told = self.answer else { return }
        self.answer = nil
        if case .refused = answer, let queueID = self.queueID {
            self.truth.refused(queueID, by: self.loop.process.name, isStop: self.isStopped)
        }
        told(answer)
    }
}
