// WholeAdmission.swift - admits a complete message by the steps of an SMTP transaction.
//
// A message from HTTP or `sendmail` arrives all at once, but the rules and the filters expect a
// sender, then each recipient, and then the content. This class plays the SMTP client: it feeds a
// `WholeMessage` to an `AdmissionSession` step by step, and combines the answers into one
// `AdmissionOutcome`. The content is fed in pieces of 64 KiB, so other clients run in between.
//
// An SMTP session enforces the limits on size, recipients and hops itself, while it reads. This
// class gets the same limits from `AdmissionPolicy`, and uses the same type of `ContentReader`.
//
// For example, a message has three recipients, and the second is refused. After a temporary refusal
// nothing is queued, because the whole message will be submitted again. After a permanent refusal,
// the message is queued for the other two only if it sets `skipsRefusedRecipients`.

import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import SMTP

/// An instance is confined to one event loop.
final class WholeAdmission {
    enum Limit {
        /// This much content is handled in one turn of the loop, which other clients share.
        static let pieceBytes = 64 << 10
        /// The message is refused if the disk takes nothing for this long, or up to twice as long.
        static let stall = TimeAmount.seconds(15)
    }

    private enum Step {
        case sender, recipient, begin, content
        /// An answer, room on the disk or the next turn of the loop is awaited.
        case wait
    }

    private let principal: Principal
    private let loop: any EventLoop  // existential: NIO's own type
    private let answer: (AdmissionOutcome) -> Void
    /// The message's `content` holds only the bytes that have not been read yet.
    private var message: WholeMessage
    /// The session is nil before the start and after the outcome.
    private var session: AdmissionSession?
    private var reader = ContentReader(maxBytes: 0, maxReceived: 0)
    /// This piece is read before the recipients are checked, since the header may name a list or a
    /// stream.
    private var firstPiece: ByteBuffer?
    private var step = Step.wait
    private var isRunning = false
    /// The index of the recipient that is judged.
    private var index = 0
    private var accepted: [Recipient] = []
    /// This set has the addresses of `accepted`. It is never iterated.
    private var addresses: Set<String> = []
    private var refused: [AdmissionOutcome.Refused] = []
    private var skipped: [Int] = []
    private var awaitsRoom = false
    /// The disk was full at the last check, and has taken nothing since.
    private var isStalled = false
    private var timer: Scheduled<Void>?

    init(
        _ message: WholeMessage, of principal: Principal, on loop: any EventLoop,
        answer: @escaping (AdmissionOutcome) -> Void
    ) {
        self.message = message
        self.principal = principal
        self.loop = loop
        self.answer = answer
    }

    func start(_ service: AdmissionService) {
        let rules = service.rules.narrowed(to: self.principal)
        do {
            self.message.envelope = try rules.policy.envelope(
                self.message.envelope, contentBytes: self.message.contentBytes, of: self.principal)
        } catch {
            return self.end(.failure(error))
        }
        // The caller has truncated the message at a lower limit, which a reload has since raised.
        guard self.message.contentBytes <= self.message.content.readableBytes else {
            return self.end(.failure(.queue(.unavailable)))
        }
        self.reader = rules.policy.reader(for: self.principal, sender: self.message.envelope.sender)
        if self.message.envelope.hasTiming {
            self.reader.replacesDate =
                Timing(self.message.envelope.facts, acceptedAt: SystemClock.wallTime()).isScheduled
        }
        self.session = AdmissionSession(
            service, rules, client: self, principal: self.principal, on: self.loop)
        if self.message.skipsSuppressed {
            self.firstPiece = self.readPiece()
            self.session?.skipping = Skipping(
                self.message.envelope, self.reader, firstPiece: self.firstPiece,
                of: self.principal, rules.policy)
        }
        self.session?.reservedID = self.message.reservedID
        self.session?.startFilters()
        self.watchDisk()
        self.run(.sender)
    }

    /// Runs the steps in a loop. Thousands of recipients may be answered at once, which would be
    /// too deep for recursion.
    private func run(_ next: Step) {
        self.step = next
        guard !self.isRunning else { return }
        self.isRunning = true
        defer { self.isRunning = false }
        while let session = self.session {
            let step = self.step
            self.step = .wait
            switch step {
            case .sender: session.sender(self.message.envelope.sender, of: self.principal)
            case .recipient: session.recipient(self.message.envelope.recipients[self.index])
            case .begin: session.begin()
            case .content: self.appendPiece(to: session)
            case .wait: return
            }
        }
    }

    private func readPiece() -> ByteBuffer? {
        self.reader.readChunk(&self.message.content, count: Limit.pieceBytes)
    }

    private func appendPiece(to session: AdmissionSession) {
        if let piece = self.firstPiece.take() ?? self.readPiece() { session.append(piece) }
        let isLast = self.message.content.readableBytes == 0
        if isLast, let rest = self.reader.finishChunks() { session.append(rest) }
        if let refusal = session.policy.refusal(ofContentIn: self.reader) {
            return self.end(.failure(refusal))
        }
        if isLast {
            var envelope = self.message.envelope
            envelope.recipients = self.accepted
            if let last = self.skipped.last, envelope.facts.has(.idempotencyKey) {
                var bits = [UInt8](repeating: 0, count: last / 8 + 1)
                for index in self.skipped { bits[index / 8] |= 1 << (index % 8) }
                envelope.facts[bytes: .keySkipped] = bits
            }
            session.finish(ReceivedMessage(envelope, self.reader, keyword: .esmtp, mayRelay: true))
        } else if session.isFull {
            self.awaitsRoom = true
        } else {
            self.loop.assumeIsolated().execute { self.run(.content) }
        }
    }

    /// Queue and filters have their own time limits. A disk that takes nothing has none.
    private func watchDisk() {
        self.timer = self.loop.assumeIsolated().scheduleTask(in: Limit.stall) {
            if let session = self.session {
                session.service.meter.refuse(session.principal, IntakeMeter.noAnswer)
            }
            let isFull = self.session?.isFull == true
            if isFull, self.isStalled { return self.end(.failure(.queue(.unavailable))) }
            self.isStalled = isFull
            self.watchDisk()
        }
    }

    private func end(_ result: Result<QueueID, AdmissionRefusal>) {
        self.timer.take()?.cancel()
        var outcome = AdmissionOutcome(result)
        (outcome.refusedRecipients, outcome.skipped) = (self.refused, self.skipped)
        let session = self.session.take()
        session?.abandon()
        // The session ends later, since a filter that gave this answer is still finishing its step.
        self.loop.assumeIsolated().execute {
            session?.endTransaction()
            session?.end()
            self.answer(outcome)
        }
    }
}

extension WholeAdmission: AdmissionClient {
    var helo: String {
        guard let address = self.principal.address, !address.isLoopback else { return "localhost" }
        return DomainName.literal(address)
    }

    var details: ClientDetails {
        var details = ClientDetails()
        details.client = self.principal.address.map { ($0, 0) }
        details.mechanism = self.principal.name.map { _ in
            self.principal.wayIn.rawValue.uppercased()
        }
        var command = MailCommand(sender: .null)
        let envelope = self.message.envelope
        (command.size, command.utf8) = (UInt64(self.message.contentBytes), envelope.utf8)
        (command.ret, command.envid) = (envelope.ret, envelope.envid)
        details.senderParameters = command.parameters
        return details
    }

    var messageID: String? { self.reader.header.messageID }

    var replyToFields: Int? { self.reader.header.replyToFields }

    var messageSoFar: ReceivedMessage? {
        guard self.reader.header.isDone else { return nil }
        return ReceivedMessage(self.message.envelope, self.reader, keyword: .esmtp, mayRelay: true)
    }

    func putMessageID(into facts: inout Facts<MessageFact>) -> Bool {
        self.reader.header.putMessageID(into: &facts)
    }

    func answerSender(_ result: Result<String, AdmissionRefusal>) {
        switch result {
        case .failure(let refusal): self.end(.failure(refusal))
        case .success(let sender):
            self.message.envelope.sender = sender
            self.run(.recipient)
        }
    }

    func answerRecipient(_ result: Result<String, AdmissionRefusal>) {
        switch result {
        case .failure(let refusal):
            self.refused.append(AdmissionOutcome.Refused(index: self.index, refusal: refusal))
            // The message comes again as a whole, so no part of it may be queued now.
            if refusal.isTemporary { return self.end(.failure(refusal)) }
        case .success(let address):
            var recipient = self.message.envelope.recipients[self.index]
            recipient.address = address
            if self.session?.skipping?.causes[address] != nil { self.skipped.append(self.index) }
            if self.addresses.insert(address).inserted { self.accepted.append(recipient) }
        }
        self.index += 1
        if self.index < self.message.envelope.recipients.count { return self.run(.recipient) }
        let mayGoOn = self.message.skipsRefusedRecipients && !self.accepted.isEmpty
        if let first = self.refused.first, !mayGoOn { return self.end(.failure(first.refusal)) }
        self.run(.begin)
    }

    func answerBegin(_ refusal: AdmissionRefusal?) {
        if let refusal { return self.end(.failure(refusal)) }
        self.run(.content)
    }

    func answerFinish(_ result: Result<QueueID, AdmissionRefusal>) { self.end(result) }

    func resumeContent() {
        self.isStalled = false
        guard self.awaitsRoom else { return }
        self.awaitsRoom = false
        self.run(.content)
    }
}
