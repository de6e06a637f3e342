// SessionHandler.swift - the driver of one ServerSession: one handler per connection.
//
// Takes     bytes, channel events, answers of admission.
// Gives     replies in one buffer, one flush per read; content to admission as it was read.
// Limits    reading and command processing pause while a decision is pending, the queue applies
//           backpressure, or the client does not read our replies.
// See       SessionAnswers, SessionSignIn, SessionClient, SessionTimeouts.
// Standard  RFC 5321 §3.8; RFC 3207 §4; RFC 9293 §3.6 (half-close).

import Admission
import Logging
import MailPolicy
import Metrics
import Milter
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP

final class SessionHandler: ChannelDuplexHandler, RegisteredSession {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Initial capacity of the reply buffer, which is reused for the whole session.
    private static let outBytes = 256
    /// First byte of a TLS handshake record (RFC 8446 §5.1). No SMTP command starts with it.
    private static let tlsRecord: UInt8 = 22
    /// How long a client may take to read its last replies.
    static let lastReplyTime = TimeAmount.seconds(30)

    let shared: SessionContext
    let transport: ListenerTransport
    /// The rules at the start of the session. Those of admission and sign-in follow a reload.
    let rules: SessionRules
    /// XCLIENT replaces it.
    var caller: Caller
    /// What the session counts against for `relay.max_sessions_per_address`.
    var countedAddress: IPAddress?
    /// The session's place in `SessionShares`.
    var shareTicket: UInt64?
    var isBusyStranger = false
    /// XCLIENT has been used, and what it has said of the client's name.
    var isNamedByFront = false
    var frontsName: ClientName?
    var session: ServerSession
    var out = ByteBuffer()
    private var direct = DirectWriter(nil)
    private var acknowledgement = PromptAcknowledgement()
    var context: ChannelHandlerContext?
    /// Nil until the handler has its channel.
    private(set) var admission: AdmissionSession?
    /// The filter or rule whose refusal is logged next.
    var refusalSource: (kind: String, name: String)?
    var exchange: SignInExchange?
    /// What the client has signed in with, unless that was Dovecot, a certificate or a front.
    var credential: Credential?
    /// When the message's last byte came.
    var endedAt = NIODeadline.uptimeNanoseconds(0)
    var tls: TLSInfo?
    var transcript: SessionTranscript?

    var timer: Scheduled<Void>?
    /// The session timeout counts from this time, at which the session had this many messages.
    var renewal = (time: NIODeadline.uptimeNanoseconds(0), messages: 0)
    var lastReadAt = NIODeadline.uptimeNanoseconds(0)
    /// The `lastReadAt` of the last stall that was counted for the status.
    var stalledAt: NIODeadline?
    /// Start of the current or most recent transaction.
    var transactionAt = NIODeadline.uptimeNanoseconds(0)
    /// The session timeout has passed. The session ends after its transaction.
    var isOverdue = false
    private var isCounted = false
    /// Bytes that arrived with the PROXY header, before the greeting.
    private var arrived: ByteBuffer
    /// The client has sent at least one byte.
    private var hasSpoken = false
    private var isRunning = false
    /// The last reply is being sent; nothing more is read or written.
    private(set) var isEnding = false
    private var hasEnded = false
    /// The session has no pending decision and needs more input.
    private var wantsBytes = true
    private var isWritable = true
    /// Command processing is paused until the client reads our replies.
    private var isHalted = false
    /// The channel requested a read while reading was paused.
    private var owesRead = false
    private let onStart: (SessionHandler) -> Void
    private let onEnd: (SessionHandler) -> Void

    /// - Parameters:
    ///   - transport: the listener's configuration when the connection was accepted.
    ///   - arrived: what came before the session began; always empty with implicit TLS.
    init(
        _ shared: SessionContext, _ transport: ListenerTransport = ListenerTransport(),
        caller: Caller,
        arrived: ByteBuffer = ByteBuffer(),
        onStart: @escaping (SessionHandler) -> Void = { _ in },
        onEnd: @escaping (SessionHandler) -> Void = { _ in }
    ) {
        let rules = shared.currentRules
        (self.shared, self.transport) = (shared, transport)
        self.rules = rules
        self.caller = caller
        self.arrived = arrived
        self.session = ServerSession(
            options: rules.options, hasTLS: transport.isImplicit,
            isTrusted: rules.trusts(caller))
        self.session.authOffer = rules.authOffer
        self.session.isExemptFromTLS = rules.listener.exemptsFromTLS(caller)
        self.session.mayUseXClient = rules.allowsXClient(caller)
        // A front carries many clients, who are counted once it names them.
        self.countedAddress = self.session.mayUseXClient ? nil : caller.counted
        (self.onStart, self.onEnd) = (onStart, onEnd)
    }

    // MARK: The channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.admission = AdmissionSession(
            self.shared.admission, self.rules.admission, client: self, principal: self.principal,
            on: context.eventLoop)
        self.onStart(self)
        if context.channel.isActive { self.start(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.end() }

    func channelActive(context: ChannelHandlerContext) {
        self.start(context)
        context.fireChannelActive()
    }

    private func start(_ context: ChannelHandlerContext) {
        guard !self.isCounted, !self.isEnding else { return }
        let now = context.eventLoop.now
        self.renewal.time = now
        self.lastReadAt = now
        self.shared.meters.connections.increment()
        self.followTranscriptRules(isNewSession: true)
        let limits = self.rules.limits
        let descriptor = context.channel.descriptor
        if !self.transport.isImplicit { self.direct = DirectWriter(descriptor) }
        let hasFile = !limits.isBeyondFiles(descriptor)
        guard hasFile, self.takePlace(context) else {
            let reply = ServerReply.tooManySessions
            self.logConnectionRefusal(
                "\(reply.text)", reason: hasFile ? "sessions" : "open files", context)
            // With implicit TLS, no reply can be sent before the handshake.
            if !self.transport.isImplicit { reply.write(into: &self.out) }
            return self.close(context)
        }
        self.isCounted = true
        self.shared.intake.count(sessions: 1)
        self.shared.meters.sessions.record(self.shared.limiter.sessions)
        if self.transport.isImplicit {
            self.arm(context)
        } else {
            let arrived = self.arrived
            self.arrived = ByteBuffer()
            if self.takesForTLS(arrived, context) { return }
            self.receive(arrived)
            self.awaitSilence(context)
        }
    }

    private func receive(_ bytes: ByteBuffer) {
        guard bytes.readableBytes > 0 else { return }
        self.hasSpoken = true
        self.session.receive(bytes)
    }

    /// Sends the greeting after the early-talker delay, if one is set.
    private func awaitSilence(_ context: ChannelHandlerContext) {
        let delay = self.rules.limits.earlyTalkerDelay
        guard delay > .zero, self.session.mustAwaitGreeting else {
            self.greet(context)
            return self.arm(context)
        }
        let loop = context.eventLoop.assumeIsolated()
        self.timer = loop.scheduleTask(in: TimeAmount(delay)) {
            self.timer = nil
            guard !self.isEnding else { return }
            self.greet(context)
            self.arm(context)
        }
    }

    func greet(_ context: ChannelHandlerContext) {
        let refusal: Reply? =
            switch self.shared.intake.obstacle {
            case .stopping: IntakeRefusal.stopping.reply
            case .unavailable, .noCopies, .withheld:
                Reply(421, EnhancedCode(4, 3, 2), "Queue not available, try again later")
            case .accountQuota, .tooManyKeys, .accountGone, .accountNotStored, .repeated: nil
            case .full, .overQuota, .timedOut, .userLimit, nil: nil
            }
        if let refusal { self.logConnectionRefusal(refusal.summary, reason: "queue", context) }
        self.currentAdmission?.startFilters()
        let hasFilters = self.admission?.hasFilters == true
        self.session.asksAboutUnknown = hasFilters
        // Health checks and fronts do not concern the filters, unless they send mail themselves.
        if hasFilters, refusal == nil, !self.session.isEarlyTalker, !self.caller.isLocal,
            !self.session.mayUseXClient
        {
            self.askFiltersBeforeGreeting(context)
            return self.goOn()
        }
        self.session.greet(refusal: refusal, mark: self.shared.intake.greetingMark, into: &self.out)
        if refusal == nil, self.session.isClosed {
            let reply = ServerReply.earlyTalker
            self.logConnectionRefusal("\(reply.text)", reason: "early talker", context)
        }
        self.goOn()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isEnding else { return }
        self.lastReadAt = context.eventLoop.now
        let bytes = self.unwrapInboundIn(data)
        if self.takesForTLS(bytes, context) { return }
        self.acknowledgement.noteInput()
        self.followTranscriptRules()
        self.receive(bytes)
        self.run(context)
    }

    /// Detects a TLS handshake on a plain-text port and closes: the client could not read a reply.
    private func takesForTLS(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) -> Bool {
        guard !self.hasSpoken, bytes.getInteger(at: bytes.readerIndex) == Self.tlsRecord else {
            return false
        }
        self.hasSpoken = true
        self.errorCaught(context: context, error: TLSFailure.unexpected)
        return true
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.flush(context)
        context.fireChannelReadComplete()
    }

    func read(context: ChannelHandlerContext) {
        if self.mayRead { context.read() } else { self.owesRead = true }
    }

    /// A client that awaits its verdict in silence is not paused, which saves two system calls.
    private var mayRead: Bool {
        (self.wantsBytes || self.admission?.isFinishing == true && !self.session.hasInput)
            && !self.isQueueFull && self.isWritable
    }

    /// The queue has enough content in flight.
    var isQueueFull: Bool { self.admission?.isFull == true }

    func readOn(_ context: ChannelHandlerContext) {
        guard self.owesRead, self.mayRead else { return }
        self.owesRead = false
        context.read()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.isWritable = context.channel.isWritable
        if self.isWritable, self.isHalted {
            self.isHalted = false
            // Reading our replies also counts as client activity.
            self.lastReadAt = context.eventLoop.now
            self.run(context)
            self.flush(context)
        } else {
            self.readOn(context)
        }
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let event = event as? TLSEvent else {
            if let event = event as? ChannelEvent, event == .inputClosed {
                self.closeInput(context)
            }
            if event is SessionShares.Displacement { return self.leaveIfStranger(context) }
            return context.fireUserInboundEventTriggered(event)
        }
        switch event {
        case .established(let info):
            self.tls = info
            self.transcript?.note(info)
            self.lastReadAt = context.eventLoop.now
            if self.transport.isImplicit {
                self.secured(info)
                self.greet(context)
            } else {
                self.session.tlsEstablished()
                self.secured(info)
                self.run(context)
            }
        // Truncation is harmless: the final dot or the BDAT length proves a message complete.
        case .peerClosed, .truncated: self.closeInput(context)
        }
    }

    /// Handles a half-close: the client sends nothing more but may still read.
    private func closeInput(_ context: ChannelHandlerContext) {
        guard !self.isEnding else { return }
        self.session.closeInput()
        self.run(context)
        self.flush(context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.end()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let failure = error as? TLSFailure {
            // A close before implicit TLS is a health check. After STARTTLS it is a failure.
            let isLook = failure == .notBegun && self.transport.isImplicit
            if !self.caller.isLocal && !isLook {
                self.shared.meters.tlsFailures.increment()
                self.logTLSFailure(failure, context)
            }
        } else {
            self.shared.log.debug(
                "connection lost",
                metadata: ["client": "\(self.client)", "reason": "\(plainText(of: error))"])
        }
        context.close(promise: nil)
    }

    /// The channel is gone, or about to be.
    private func end() {
        guard !self.hasEnded else { return }
        self.hasEnded = true
        if let context = self.context { self.logInterruption(context) }
        self.countMissingAuth()
        self.endTranscript()
        self.context = nil
        self.timer?.cancel()
        self.timer = nil
        self.endExchange()
        self.admission?.end()
        self.releaseShare()
        if self.isCounted {
            self.isCounted = false
            if self.caller.isLocal {
                self.shared.meters.probe(.local)
            } else if !self.hasSpoken {
                self.shared.meters.probe(.silent)
            }
            self.shared.limiter.close(self.countedAddress)
            self.shared.intake.count(sessions: -1)
            self.shared.meters.sessions.record(self.shared.limiter.sessions)
        }
        self.isEnding = true
        self.onEnd(self)
    }

    // MARK: The session

    /// Performs the SMTP session's actions until it needs input or a decision.
    func run(_ context: ChannelHandlerContext) {
        guard !self.isRunning, !self.isEnding, !self.isHalted else { return }
        self.isRunning = true
        defer { self.isRunning = false }
        // A failed write may close the channel during this loop.
        while !self.isEnding {
            let action = self.session.next(into: &self.out)
            switch action {
            case .read, .wait:
                self.wantsBytes = if case .read = action { true } else { false }
                self.noteTransaction()
                if self.wantsBytes, !self.session.hasTransaction {
                    self.admission?.endTransaction()
                }
                return self.readOn(context)
            case .close: return self.close(context)
            case .startTLS: return self.startTLS(context)
            case .flush:
                self.flush(context)
                guard self.isWritable else {
                    self.isHalted = true
                    self.wantsBytes = false
                    return
                }
            case .refused(let refusal): self.logRefusal(refusal, context)
            case .askSender(let address):
                self.transactionAt = context.eventLoop.now
                self.askSender(address)
            case .askRecipient(let recipient): self.currentAdmission?.recipient(recipient)
            case .begin: self.currentAdmission?.begin()
            case .content(let piece): self.admission?.append(piece)
            case .abandon: self.admission?.abandon()
            case .finish(let message):
                if let reply = self.revocation {
                    self.admission?.abandon()
                    self.session.answerFinish(refused: reply, into: &self.out)
                    continue
                }
                self.transcribeContent()
                self.endedAt = context.eventLoop.now
                self.currentAdmission?.finish(message)
            case .authenticate(let user, let password):
                self.authenticate(user, password, context)
            case .beginExchange(let mechanism, let response):
                self.beginExchange(mechanism, response, context)
            case .continueExchange(let response): self.continueExchange(response)
            case .xclient(let attributes): self.become(attributes, context)
            case .unknownCommand(let line): self.askFilters(unknown: line)
            }
        }
    }

    /// Resumes the session after an answer, then flushes. Within `run`, its caller does both.
    func goOn() {
        guard let context = self.context, !self.isRunning else { return }
        // A filter may have taken minutes, in which the client was not idle.
        if self.admission?.hasFilters == true { self.lastReadAt = context.eventLoop.now }
        self.run(context)
        self.flush(context)
    }

    /// Sends the pending replies. Without any, acknowledges an incomplete command or message.
    func flush(_ context: ChannelHandlerContext) {
        self.transcribe(isFlushing: true)
        guard self.out.readableBytes > 0 else {
            if self.wantsBytes, !self.isEnding {
                self.acknowledgement.awaitPeer(on: context.channel)
            }
            return
        }
        self.acknowledgement.settle()
        self.shared.meters.add(self.session.takeCounts())
        self.send(self.out, context)
        // Reuses the buffer, unless a pending write still holds it.
        self.out.clear(minimumCapacity: Self.outBytes)
    }

    func send(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        guard let rest = self.direct.write(bytes, to: context.channel) else { return }
        context.writeAndFlush(self.wrapOutboundOut(rest), promise: nil)
    }

    private func startTLS(_ context: ChannelHandlerContext) {
        self.flush(context)
        self.direct.end()
        self.wantsBytes = true
        guard let store = self.transport.certificates else { return self.close(context) }
        do {
            try context.startTLS(
                store.current.makeConnection(minimum: self.rules.minimumTLS(for: self.caller)),
                handshakeTimeout: self.rules.limits.handshake)
        } catch {
            self.shared.log.warning(
                "TLS cannot start", metadata: ["reason": "\(plainText(of: error))"])
            self.close(context)
        }
    }

    /// Closes when the last reply has left.
    func close(_ context: ChannelHandlerContext) {
        guard !self.isEnding else { return }
        self.isEnding = true
        self.admission?.end()
        self.transcribe(isFlushing: true)
        guard self.out.readableBytes > 0 else { return context.close(promise: nil) }
        self.shared.meters.add(self.session.takeCounts())
        // A client that is cut off may go on sending, and keeps the connection meanwhile.
        if self.session.isCutOff { self.direct.end() }
        let rest = self.direct.writeLast(self.out, to: context.channel)
        self.out = ByteBuffer()
        guard let rest else { return context.close(promise: nil) }
        let written = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(self.wrapOutboundOut(rest), promise: written)
        if !self.session.isCutOff || !LingeringClose.begins(in: context) {
            written.futureResult.assumeIsolated().whenComplete { _ in context.close(promise: nil) }
        }
        if !self.hasEnded { self.arm(context) }
    }

    /// The node stops: see `ServerSession.stop`.
    func stop() {
        guard let context = self.context, !self.isEnding else { return }
        if self.session.stop(into: &self.out) == .close { self.close(context) }
    }

    /// Forces the session to end when the shutdown grace period is over.
    func cut() {
        guard let context = self.context else { return }
        // The client is not reading its last reply.
        if self.isEnding { return context.channel.abort() }
        if self.session.isAwaitingVerdict { self.admission?.refusePending() }
        self.session.expire(.stopping, into: &self.out)
        self.close(context)
    }
}
