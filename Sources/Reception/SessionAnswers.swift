// SessionAnswers.swift - answers an SMTP session's requests from policy, queue and callouts.

import Cluster
import Logging
import Metrics
import NIOCore
import Networking
import OpenSSL
import Primitives
import SMTP

extension SessionHandler {
    private var policy: ReceptionPolicy { self.shared.currentRules.policy }

    func askSender(_ address: String) {
        self.session.answerSender(self.senderDecision(address), into: &self.out)
    }

    private func senderDecision(_ address: String) -> ServerDecision {
        if let obstacle = self.shared.intake.obstacle { return .reply(obstacle.reply) }
        if !self.shared.memory.hasRoom { return .reply(IntakeRefusal.full.reply) }
        if let user = self.session.user,
            !self.shared.limiter.maySend(
                user, limit: self.policy.messagesPerUserPerHour, at: SystemClock.bootTime())
        {
            return .fixed(.rateLimited)
        }
        return .goAs(self.policy.sender(address, mayRelay: self.session.mayRelay))
    }

    func askRecipient(_ recipient: Recipient, _ context: ChannelHandlerContext) {
        let mayRelay = self.session.mayRelay
        let address = self.policy.address(of: recipient, mayRelay: mayRelay)
        let go = ServerDecision.goAs(address)
        switch self.policy.decide(Recipient(address: address), mayRelay: mayRelay) {
        case .accept: self.session.answerRecipient(go, into: &self.out)
        case .refuse(let reply): self.session.answerRecipient(.fixed(reply), into: &self.out)
        case .verify:
            guard let verifier = self.shared.verifier else {
                return self.session.answerRecipient(go, into: &self.out)
            }
            let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
            verifier.verify(address, on: context.eventLoop) { answer in
                handler.value.take(answer, for: address)
            }
        }
    }

    private func take(_ answer: RecipientAnswer, for address: String) {
        switch answer {
        case .valid, .unknown: self.session.answerRecipient(.goAs(address), into: &self.out)
        case .invalid(let reply): self.session.answerRecipient(.reply(reply), into: &self.out)
        }
        self.goOn()
    }

    func begin(_ context: ChannelHandlerContext) {
        guard self.shared.memory.hasRoom else {
            return self.session.answerBegin(.reply(IntakeRefusal.full.reply), into: &self.out)
        }
        switch self.shared.intake.open(on: context.eventLoop, resume: self.onRoom) {
        case .success(let sink):
            self.sink = sink
            self.session.answerBegin(
                .go, rewriting: self.policy.routes.rewriting, into: &self.out)
        case .failure(let refusal):
            self.session.answerBegin(.reply(refusal.reply), into: &self.out)
        }
    }

    /// The next piece of a message.
    func take(_ piece: ByteBuffer) {
        guard let sink = self.sink else { return }
        if !sink.append(piece) { self.sinkIsFull = true }
        let memory = self.shared.memory
        if !memory.hasRoom { sink.shed() }
        if memory.change(from: self.heldBytes, to: sink.heldBytes) {
            self.heldBytes = sink.heldBytes
        } else {
            self.dropSink()
            self.isOverMemory = true
            self.sinkIsFull = false
        }
    }

    /// Discards the incoming message. After `finish`, this only signals that the client no longer
    /// waits: the queue holds the message until its verdict.
    func dropSink() {
        self.sink?.abandon()
        self.sink = nil
        if !self.isFinishing { self.releaseMemory() }
    }

    private func releaseMemory() {
        guard self.heldBytes > 0 else { return }
        _ = self.shared.memory.change(from: self.heldBytes, to: 0)
        self.heldBytes = 0
    }

    func finish(_ message: ReceivedMessage, _ context: ChannelHandlerContext) {
        if self.isOverMemory {
            self.isOverMemory = false
            return self.session.answerFinish(
                refused: IntakeRefusal.full.reply, into: &self.out)
        }
        guard let sink = self.sink else { unreachable("a message ends without a body") }
        self.sinkIsFull = false
        self.isFinishing = true
        self.endedAt = context.eventLoop.now
        let head = self.traceHead(message.keyword)
        let recipient =
            message.envelope.recipients.count == 1 ? message.envelope.recipients[0].address : nil
        let sender = message.envelope.sender
        let added = message.added
        let time = SystemClock.wallTime()
        let isLogged = self.shared.log.logLevel <= .info
        let facts = AcceptedFacts(
            message, messageID: isLogged ? self.session.messageID : nil, trace: head, time: time)
        var envelope = message.envelope
        envelope.isTrusted = self.session.mayRelay
        sink.finish(
            envelope: envelope, destinations: self.destinations(message.envelope),
            receivedFrom: self.clientLiteral,
            head: { queueID in
                head.head(
                    id: queueID.text, at: time, recipient: recipient, sender: sender, added: added)
            },
            verdict: { verdict in self.take(verdict, for: facts) })
    }

    /// The cached fixed part of the Received field. Rebuilt after TLS, AUTH or EHLO change it.
    private func traceHead(_ keyword: ProtocolKeyword) -> TraceHead {
        if let trace = self.trace, trace.keyword == keyword, trace.helo == self.session.helo {
            return trace.head
        }
        let head = TraceHead(
            helo: self.session.helo, client: self.client, hostname: self.rules.options.hostname,
            domain: self.policy.routes.local.domain, keyword: keyword,
            tls: self.tls.map { ($0.version, $0.cipher) })
        self.trace = (keyword, self.session.helo, head)
        return head
    }

    /// Each recipient's destination name. Caches the last lookup, which most messages repeat.
    private func destinations(_ envelope: Envelope) -> [String] {
        let routes = self.policy.routes
        return envelope.recipients.map { recipient in
            let domain = recipient.domain
            if let known = self.destination, known.domain == domain { return known.name }
            let name = routes.destination(for: domain)
            self.destination = (String(domain), name)
            return name
        }
    }

    /// The queue has decided; the reply is written and flushed before this returns.
    private func take(_ verdict: IntakeVerdict, for facts: AcceptedFacts) {
        self.sink = nil
        self.isFinishing = false
        self.releaseMemory()
        let isConnected = self.context != nil
        switch verdict {
        case .accepted(let queueID):
            let id = queueID.text
            self.session.answerFinish(accepted: id, into: &self.out)
            self.shared.meters.accepted.increment()
            self.shared.meters.acceptedBytes.increment(by: Int64(facts.bytes))
            if let user = facts.user {
                self.shared.limiter.noteMessage(user, at: SystemClock.bootTime())
            }
            self.goOn()
            self.logAccepted(id, facts, isConnected: isConnected)
        case .refused(let refusal):
            self.session.answerFinish(refused: refusal.reply, into: &self.out)
            self.goOn()
        }
        if let context = self.context {
            let waited = context.eventLoop.now - self.endedAt
            self.shared.meters.replied(in: .nanoseconds(waited.nanoseconds))
        }
    }

    private func logAccepted(_ id: String, _ facts: AcceptedFacts, isConnected: Bool) {
        guard self.shared.log.logLevel <= .info else { return }
        var metadata = facts.message(id).metadata(id: id)
        metadata["client"] = .string(self.clientText)
        if let tls = self.tls { metadata["tls"] = .string(tls.version) }
        if let user = facts.user { metadata["user"] = .string(user) }
        if let balancer = self.caller.balancer {
            metadata["balancer"] = .stringConvertible(balancer)
        }
        // The client has gone without its 250: it will send the message again.
        if !isConnected { metadata["unconfirmed"] = "true" }
        self.shared.log.info("accepted", metadata: metadata)
    }

    func authenticate(_ user: [UInt8], _ password: [UInt8], _ context: ChannelHandlerContext) {
        let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.shared.authenticator.check(
            user: user, password: password, from: self.client, users: self.policy.users,
            on: context.eventLoop, clock: { SystemClock.bootTime() }
        ) { decision in
            handler.value.take(decision, for: user)
        }
    }

    private func take(_ decision: AuthDecision, for user: [UInt8]) {
        if let refusal = decision.refusal {
            self.shared.meters.authFailures.increment()
            if let context = self.context { self.logLoginRefusal(user, refusal, context) }
        } else {
            self.trace = nil
        }
        self.session.answerAuth(decision, into: &self.out)
        self.goOn()
    }
}

/// Message details kept for the log and metrics until the verdict arrives.
private struct AcceptedFacts {
    private let envelope: Envelope
    let bytes: UInt64
    private let messageID: String?
    /// `trace` and `time` generate the Message-ID if the client sent none.
    private let trace: TraceHead
    private let time: WallTime
    private let hasAddedID: Bool

    init(_ message: ReceivedMessage, messageID: String?, trace: TraceHead, time: WallTime) {
        self.envelope = message.envelope
        self.bytes = message.bytes
        self.messageID = messageID
        self.trace = trace
        self.time = time
        self.hasAddedID = message.added.contains(.messageID)
    }

    var user: String? { self.envelope.user }

    func message(_ id: String) -> AcceptedMessage {
        AcceptedMessage(
            self.envelope, bytes: self.bytes,
            messageID: self.hasAddedID
                ? self.trace.messageID(id: id, at: self.time) : self.messageID)
    }
}
