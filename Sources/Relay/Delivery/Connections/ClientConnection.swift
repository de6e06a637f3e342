// ClientConnection.swift - delivery attempts on one SMTP connection, from dialing to QUIT.
//
// `ClientSession` decides what to say, but has no socket, clock or queue. This channel handler
// performs its actions. For example, a connection that carries two messages opens (step 1 below),
// takes the first message (2), sends its envelope (3), content (4) and final dot (5), and settles
// the result (6) BEFORE it takes the second message. When idle for long, it quits (7).
//
// The final dot must never be in flight while another node holds the lease (invariant 6, and
// Docs/Internals/Consensus.md#leases). So the node confirms the lease right before the final write,
// and the kernel aborts the connection if it gets no ACK while the lease lasts (`DotGuard`). This
// requires that the kernel's timeout starts with the dot:
//   small message  DATA was the last write and 354 has arrived, so the peer has all earlier bytes.
//   BDAT           every earlier command has been answered, so the same holds.
//   large message  slices were written after 354, so TCP_INFO is polled until nothing is unsent or
//                  unacknowledged.
//
// Never     pipelines anything after the dot, or sends the dot of a body whose digest is wrong.
// Limits    of a streamed body, it holds one chunk, the final write and NIO's pending writes.
// Threads   confined to its loop, with one flush per read.
// Standard  RFC 5321 §4.1.1.4, §4.5.2, §4.5.3.2; RFC 2920 §3.1; RFC 5482 (user timeout); RFC 3207
//           §6 (plain text after the 220 reply to STARTTLS is discarded).

import Logging
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import SMTP
import Settings

/// `@unchecked Sendable`: its closures return to its own loop before they use it.
final class ClientConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum State {
        case dialing
        /// Greeting, EHLO, TLS, AUTH.
        case opening
        case idle
        case busy
        /// A batch is taken and its body is being read or signed.
        case fetching
        /// Closed; carries no more work.
        case ended
    }

    private enum Window {
        /// Every host has room for this.
        static let leastBytes = 4096
        /// For the commands and TLS's records.
        static let spareBytes = 2048
    }

    /// Maximum outbound buffer capacity that an idle connection keeps.
    private static let idleBytes = 16_384
    static let closed = Reply(221, EnhancedCode(2, 0, 0), "closed")

    let owner: DeliveryLoop
    let contact: HostContact
    let loader: MessageLoader
    let record: ConnectionRecord
    let tls: ConnectionTLS
    /// The name under which it counts against the node's share.
    let quota: String
    /// The party for whose mail the connection was opened; see ConnectionReserve.
    let party: UInt64
    /// Connections that have started beside each other, for the same mail, share this number.
    let race: Int
    /// See ConnectionSlots.
    var isNotedIdle = false

    private(set) var session: ClientSession
    private(set) var state = State.dialing
    private let signIn: TokenSignIn?
    private var isJudgingToken = false
    /// See PathProbes.swift.
    private(set) var awaitsPadding = false
    /// QUIT was sent; the connection accepts no more work.
    private(set) var isLeaving = false
    /// It has ended with a reply of the host, so the proxy is not the cause.
    private(set) var wasRefusedByHost = false
    private(set) var hasReachedOwnCluster = false

    /// The running transaction's batch.
    private(set) var current: RecipientBatch?
    /// Its last transaction was sent by BDAT.
    private(set) var isChunked = false
    private var outgoing: OutgoingBody?
    /// Slices that NIO has not handed to the kernel.
    private var unwrittenSlices = 0
    private var isWritingSlices = false
    /// The TCP user timeout is set for the final write.
    private var isDotGuarded = false
    /// The guard is nil once the final write is known to be acknowledged.
    private var dot: DotGuard?
    /// Created for the first guarded dot.
    private var userTimeout: UserTimeout?

    private var context: ChannelHandlerContext?
    private var parser = ReplyParser()
    private var inbound = ByteBuffer()
    private var isReading = false
    /// The reply that is being parsed began before the write that it seems to answer.
    private var isReplyEarly = false
    /// Commands produced during the current read; see `prepareOut`.
    private var out = ByteBuffer()
    private var isOutSent = false
    private var direct = DirectWriter(nil)
    private var acknowledgement = PromptAcknowledgement()

    private var deadline = NIODeadline.distantFuture
    /// The `deadline` of the last wait during which the proxy was checked.
    private var checkedWait = NIODeadline.distantFuture
    private var idleSince: NIODeadline
    /// When it took its last batch; at first, when it was dialled.
    private(set) var takenAt: NIODeadline
    private var losses = LossDetector()

    init(_ contact: HostContact, party: UInt64, race: Int) {
        self.owner = contact.owner
        self.contact = contact
        self.loader = MessageLoader(contact.owner)
        self.record = ConnectionRecord(contact)
        self.tls = ConnectionTLS(contact)
        self.quota = contact.sendingIP.quota
        self.party = party
        self.race = race
        self.idleSince = contact.openedAt
        self.takenAt = contact.openedAt
        self.session = ClientSession(contact.options)
        self.signIn = TokenSignIn(at: contact.destination)
    }

    var host: PlannedHost { self.contact.host }
    var sendingIP: SendingIP { self.contact.sendingIP }
    var destination: Destination { self.contact.destination }
    var reactions: Reactions { Reactions(contact: self.contact) }
    var blame: NodeBlame { NodeBlame(contact: self.contact) }
    var localAddress: SocketAddress? { self.context?.channel.localAddress }
    var isIdle: Bool { self.state == .idle }
    var isOpening: Bool { self.state == .dialing || self.state == .opening }
    var hasEnded: Bool { self.state == .ended }
    var isLMTP: Bool { self.session.options.dialect == .lmtp }
    private var chunkFallback: ChunkFallback { ChunkFallback(connection: self) }

    func isIdle(since time: NIODeadline) -> Bool { self.isIdle && self.idleSince <= time }

    /// Performs the SMTP session's action and updates the deadline.
    private func perform(_ action: ClientSession.Action) {
        switch action {
        case .proceed: self.rearm()
        case .startTLS: self.startTLS()
        case .getToken: self.getToken()
        case .ready: self.opened()
        case .sendBody: self.sendBody()
        case .finished(let result): self.finished(result)
        case .failed(let failure) where self.session.isTokenRefused: self.tokenRefused(failure)
        case .failed(let failure): self.failed(failure)
        case .close: if !self.isJudgingToken { self.leave() }
        }
    }

    // MARK: - 1. Opening

    func dial() {
        HostDialer(connection: self, contact: self.contact).dial { [self] channel in
            if self.session.options.beginsWithTLS {
                let timeout = self.session.options.timeouts.handshake
                try channel.pipeline.syncOperations.addHandler(
                    TLSHandler(try self.makeTLS(), handshakeTimeout: timeout))
            }
            try channel.pipeline.syncOperations.addHandler(self)
        }
    }

    func channelActive(context: ChannelHandlerContext) {
        guard !self.hasEnded else {
            context.close(promise: nil)
            return
        }
        self.state = .opening
        self.record.connected(from: context.localAddress)
        if !self.session.options.beginsWithTLS {
            self.direct = DirectWriter(context.channel.descriptor)
        }
        self.rearm()
    }

    private func makeTLS() throws(OpenSSLError) -> TLSConnection {
        let tls = try self.tls.make()
        self.record.tls = tls
        return tls
    }

    private func startTLS() {
        guard let context = self.context else { return }
        self.parser = ReplyParser()
        self.direct.end()
        self.acknowledgement.settle()
        do {
            try context.startTLS(
                try self.makeTLS(), handshakeTimeout: self.session.options.timeouts.handshake)
            self.rearm()
        } catch {
            self.perform(self.session.tlsFailed(.handshakeFailed, "\(error)"))
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSEvent, case .established(let info) = event {
            self.record.secured(info)
            let check = self.session.options.tls == .verify ? "verified" : "not verified"
            self.owner.trial?.note("\(info.version); the certificate is \(check)")
            self.prepareOut()
            self.perform(self.session.tlsEstablished(into: &self.out))
            self.flush()
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// The session's deadline runs meanwhile.
    private func getToken() {
        self.rearm()
        guard let signIn else { unreachable("a route with OAuth on a node without tokens") }
        signIn.getToken { self.use($0, of: signIn.client) }
    }

    private func use(_ result: Result<String, TokenFailure>, of client: OAuthClient) {
        guard !self.hasEnded else { return }
        self.prepareOut()
        switch result {
        case .success(let token):
            self.owner.trial?.note("has an OAuth token for \(client)")
            self.perform(self.session.use(token: token, into: &self.out))
        case .failure(let failure):
            // The host was reached, so its mail waits for it, as after a wrong password.
            self.destination.noteRefusal()
            self.owner.trial?.note("no OAuth token: \(failure.reason); \(failure.remedy)")
            self.perform(
                self.session.lackToken(TokenFailure.replyPrefix + failure.reason, into: &self.out))
        }
        self.flush()
    }

    /// A new connection tries another token, if there is one: a host may close this one.
    private func tokenRefused(_ failure: ClientFailure) {
        guard let token = self.session.token, let signIn else { return self.failed(failure) }
        // The host's answer to QUIT, or its closing, must not end the connection first.
        self.isJudgingToken = true
        signIn.refused(token) { hasAnother in
            guard !self.hasEnded else { return }
            guard hasAnother else { return self.failed(failure) }
            self.owner.trial?.note("the token is refused; trying a new one")
            self.leave()
        }
    }

    private func opened() {
        self.state = .idle
        self.idleSince = self.owner.now
        self.record.opened()
        if let token = self.session.token { self.signIn?.accepted(token) }
        if self.owner.trial?.endsAtOpening(of: self) == true { return }
        if self.destination.key.isProbe { return self.continueProbe() }
        self.tls.keepSession()
        self.sendingIP.times.opened(after: self.idleSince - self.contact.openedAt)
        self.destination.opened(self)
        self.pull()
        self.destination.growth.reconsiderGrowth(beside: self)
    }

    /// The host is ready for mail, or has answered the padding.
    private func continueProbe() {
        self.awaitsPadding =
            self.destination.fresh.contains(where: \.needsPadding) && !self.awaitsPadding
        guard self.awaitsPadding else {
            self.state = .idle
            self.destination.handover.endProbes(.reached, at: self.destination)
            self.destination.connectionOpened()
            return self.quit()
        }
        self.state = .opening
        self.prepareOut()
        self.out.writeString(ProbeRun.padding)
        self.flush()
    }

    // MARK: - 2. Taking a message

    /// Takes the next batch, if any. The SMTP session must be idle.
    func pull() {
        self.state = .idle
        let now = self.owner.now
        let age = TimeAmount(self.owner.routing.connectionAge)
        if self.contact.isStopping || now - self.contact.openedAt > age
            || self.sendingIP.isOverShare(now)
            || self.contact.transactions >= self.contact.messageLimit
            || self.owner.needsSlot(of: self, now)
            || self.destination.wantsSlot(of: self) || !self.destination.provider.redirect(self)
        {
            self.quit()
            return
        }
        while self.isIdle, let batch = self.destination.next(for: self, now) {
            self.takenAt = now
            guard self.loader.prepare(batch) else {
                self.state = .fetching
                self.current = batch
                self.deadline = .distantFuture
                return self.loader.load(batch, for: self)
            }
            self.begin(batch)
        }
        guard self.isIdle else { return }
        if self.isOutSent && self.out.capacity > Self.idleBytes { self.out = ByteBuffer() }
        self.deadline = now + TimeAmount(self.owner.routing.idle)
        self.owner.noteIdle(self)
    }

    /// Called by the loader when the current batch is ready, or cannot be read or signed.
    func loaded(_ failure: SigningFailure?) {
        guard case .fetching = self.state, let batch = self.current.take() else { return }
        self.state = .idle
        if let failure {
            self.owner.settle(batch, unread: failure)
            return self.pull()
        }
        if batch.lease?.isRecalled == true {
            self.loader.release()
            self.owner.giveBack(batch)
        } else if self.sendingIP.isStopped(at: self.owner.now) {
            self.loader.release()
            self.destination.putBack(batch)
        } else {
            self.begin(batch)
        }
        if self.isIdle { self.pull() }
    }

    // MARK: - 3. The envelope

    private func begin(_ batch: RecipientBatch) {
        if let lease = batch.lease, let verdict = self.contact.verdictAfterSigning(for: lease) {
            self.loader.release()
            self.sendingIP.cancelBeginning()
            return self.destination.returnUntried(batch, verdict)
        }
        let mail = batch.mail(
            postmaster: self.owner.routing.postmaster, isLMTP: self.isLMTP,
            opening: self.loader.opened, copy: self.loader.copy)
        self.isChunked = false
        self.record.beginTransaction()
        if let result = self.session.obstacle(to: mail) {
            self.loader.release()
            self.owner.settle(batch, result, on: self)
            return
        }
        self.state = .busy
        self.current = batch
        self.contact.begunAt = self.owner.now
        self.prepareOut()
        self.isChunked = self.beginChunk(mail, of: batch)
        self.perform(self.isChunked ? .proceed : self.session.begin(mail, into: &self.out))
        if !self.isReading { self.flush() }
    }

    /// Appends the whole transaction to `out`, as the final write. Mail that has met trouble before
    /// is likely to be refused again, and waits for 354.
    ///
    /// - Returns: false if the message needs DATA; then nothing has changed.
    private func beginChunk(_ mail: ClientMail, of batch: RecipientBatch) -> Bool {
        guard self.session.canChunk(mail), self.owner.routing.chunking, self.loader.opened == nil,
            let lease = batch.lease, lease.delivery.attempt <= 1, batch.tried.isEmpty,
            batch.restarts == 0,
            !self.owner.hostQuirks.knows(.breaksChunking, of: self.host, self.owner.now)
        else { return false }
        let content = self.loader.content(of: lease, isLMTP: self.isLMTP)
        guard self.fitsChunk(content.bytes), self.owner.leaseSource.mayFinish(lease.delivery),
            self.session.begin(mail, content: content.parts, into: &self.out)
        else { return false }
        let end = self.out.readableBytes - self.session.bytesAfterChunk
        self.record.content = end - content.loadedBytes..<end
        self.guardDot(of: lease)
        return true
    }

    /// A host reads nothing while it checks the envelope. The guard would take a full window for a
    /// lost connection.
    private func fitsChunk(_ bytes: Int) -> Bool {
        guard self.dotGuard != nil else { return bytes <= BodyLimit.sliceBytes }
        guard bytes > Window.leastBytes else { return true }
        return bytes <= BodyLimit.finalBytes
            && bytes + Window.spareBytes <= self.context?.channel.transmitState()?.windowBytes ?? 0
    }

    // MARK: - 4. The content

    /// Starts sending the content after the 354 reply.
    private func sendBody() {
        guard let lease = self.current?.lease else { unreachable("a body without a lease") }
        self.current?.bodiesSent += 1
        var outgoing = self.loader.content(of: lease, isLMTP: self.isLMTP)
        self.loader.release()
        if outgoing.isFinal {
            self.finalWrite(&outgoing)
        } else {
            self.outgoing = outgoing
            self.flush()
            self.direct.end()
            self.record.beginLargeContent()
            self.writeSlices()
        }
    }

    /// Writes slices while the channel is writable. The final write waits until all have left NIO.
    private func writeSlices() {
        guard !self.isWritingSlices, var outgoing = self.outgoing, outgoing.wait == nil,
            let context = self.context
        else { return }
        // A write may complete synchronously and re-enter this function; the flag prevents that.
        self.isWritingSlices = true
        self.outgoing = nil
        while context.channel.isWritable, let slice = outgoing.nextSlice() {
            outgoing.stuffer.slices(slice) { piece in
                context.write(self.wrapOutboundOut(piece), promise: nil)
            }
            self.unwrittenSlices += 1
            let promise = context.eventLoop.makePromise(of: Void.self)
            promise.futureResult.assumeIsolated().whenSuccess { self.sliceWritten() }
            context.writeAndFlush(self.wrapOutboundOut(ByteBuffer()), promise: promise)
        }
        self.isWritingSlices = false
        guard !self.hasEnded else { return }
        self.rearm()
        let isWritten = outgoing.isFinal && self.unwrittenSlices == 0
        if isWritten { outgoing.wait = AcknowledgementWait() }
        self.outgoing = outgoing
        if isWritten { self.approachDot() } else { self.readOn() }
    }

    private func sliceWritten() {
        self.unwrittenSlices -= 1
        self.writeSlices()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.writeSlices() }
        context.fireChannelWritabilityChanged()
    }

    /// Requests the next chunk when the loaded bytes run low and the channel is writable.
    private func readOn() {
        guard let outgoing, let source = outgoing.source, !outgoing.isReading,
            outgoing.loadedBytes <= BodyLimit.finalBytes,
            self.context?.channel.isWritable == true
        else { return }
        self.outgoing?.isReading = true
        source.next(on: self.owner.loop) { [self] result in
            // Race: 1 the connection ends; 2 the chunk arrives and is discarded.
            guard self.outgoing?.source === source else { return }
            switch result {
            case .success(let piece):
                self.outgoing?.append(piece)
                self.writeSlices()
            case .failure(let error): self.cannotReadOn(error)
            }
        }
    }

    /// Part of the content was sent, and the rest is unreadable or corrupt. Resets the connection
    /// so that the host cannot accept a truncated message.
    private func cannotReadOn(_ error: BodyReadError) {
        guard let batch = self.current.take() else { unreachable("content without a transaction") }
        self.owner.bodyMissing(batch, error)
        self.cut()
    }

    // MARK: - 5. The final dot

    /// What is written to a Unix socket is with the peer at once, and needs no guard.
    private var dotGuard: Duration? {
        self.host.socket == nil ? self.owner.leaseSource.dotGuard : nil
    }

    /// Called when all slices have left NIO. Sends the final write once the peer has acknowledged
    /// them, or immediately if no guard is needed.
    private func approachDot() {
        // Race: 1 the timer below is set; 2 the connection ends, so `outgoing` is nil.
        guard var outgoing = self.outgoing, outgoing.wait != nil, let context = self.context
        else { return }
        let isIdle =
            self.dotGuard == nil || context.channel.transmitState()?.isIdle == true
        switch outgoing.wait?.look(isIdle: isIdle) {
        case .go:
            self.outgoing = nil
            self.prepareOut()
            self.finalWrite(&outgoing)
            self.flush()
        case .lookAgain(let pause):
            self.outgoing = outgoing
            context.eventLoop.assumeIsolated().scheduleTask(
                in: TimeAmount(pause)
            ) { self.approachDot() }
        case .giveUp, nil:
            self.perform(self.session.end(.timedOut))
        }
    }

    /// Appends the rest of the message and the final dot to `out`.
    private func finalWrite(_ outgoing: inout OutgoingBody) {
        guard let lease = self.current?.lease else { unreachable("a body without a lease") }
        guard self.owner.leaseSource.mayFinish(lease.delivery) else {
            self.cut()
            return
        }
        self.guardDot(of: lease)
        self.out.reserveCapacity(minimumWritableBytes: outgoing.bytes + outgoing.bytes / 64 + 512)
        let start = self.out.readableBytes
        for part in outgoing.parts { outgoing.stuffer.copy(part, into: &self.out) }
        outgoing.stuffer.end(into: &self.out)
        self.record.content = start..<self.out.readableBytes - ".\r\n".utf8.count
        self.session.bodySent()
        self.rearm()
    }

    /// Call after `mayFinish`, which has guaranteed the guard time.
    private func guardDot(of lease: Lease) {
        guard let least = self.dotGuard else { return }
        let now = self.owner.now
        let leaseTime = max(least, self.owner.leaseSource.leaseTime(of: lease.delivery))
        let dot = DotGuard(writtenAt: now, leaseTime: leaseTime)
        self.dot = dot
        self.setUserTimeout(dot.timeout)
    }

    /// Lets an unacknowledged final write profit from the renewals of its lease.
    private func checkDot(_ now: NIODeadline) {
        guard var dot = self.dot.take(), let lease = self.current?.lease,
            self.context?.channel.transmitState()?.isIdle == false
        else { return }
        if dot.extend(now, leaseTime: self.owner.leaseSource.leaseTime(of: lease.delivery)) {
            self.dot = dot
            self.setUserTimeout(dot.timeout)
        } else {
            // The kernel alone could wait longer, since each partial ACK restarts its timeout.
            self.blame.reportLoss(of: lease)
            self.cut()
        }
    }

    /// Sets the TCP user timeout (RFC 5482). Zero restores the kernel's default, which applies to
    /// everything except the final write.
    private func setUserTimeout(_ timeout: Duration) {
        self.isDotGuarded = timeout > .zero
        if self.userTimeout == nil, let context = self.context {
            self.userTimeout = UserTimeout(of: context.channel)
        }
        guard self.userTimeout?.set(timeout) != true else { return }
        // The socket is already closed. It can send nothing more, and the close event will follow.
        self.owner.log.debug("cannot set TCP user timeout", metadata: ["host": "\(self.host.name)"])
    }

    // MARK: - 6. The result

    private func finished(_ result: ClientResult) {
        guard let batch = self.current.take() else { unreachable("a result without a transaction") }
        // Still set if the host refused the message before its content was sent.
        self.loader.release()
        // The final reply proves that the peer received the whole final write.
        if self.isDotGuarded { self.setUserTimeout(.zero) }
        self.dot = nil
        self.idleSince = self.owner.now
        self.sendingIP.times.finished(after: self.idleSince - self.contact.begunAt)
        if self.session.isUnderTLS { self.owner.plaintextFallback.answered(self.host.address) }
        let retry = self.chunkFallback.retryByData(batch, after: result)
        if retry != nil { self.contact.isStopping = true }
        self.owner.settle(batch, retry ?? result, on: self)
        self.contact.transactions += 1
        self.contact.eximSigns.hear(result[0])
        guard self.session.isIdle else { return self.leave() }
        self.pull()
    }

    private func failed(_ failure: ClientFailure) {
        // The transcript must have the failure before anything is settled for it.
        let text = failure.reply.lines.joined(separator: " ")
        self.transcribeOpening(failure.speaker == .us ? text : "the host has refused us")
        if !self.isOpening, failure.speaker == .us { self.record.note(text) }
        if self.tls.blamesResumption(for: failure) { return self.leave() }
        let batch = self.current.take()
        self.loader.release()
        self.outgoing = nil
        if !self.chunkFallback.blamesChunk(for: failure) {
            self.tls.note(failure, isUnderTLS: self.session.isUnderTLS)
        }
        self.blame.noteSymptom(of: failure)
        self.wasRefusedByHost = failure.speaker == .host
        if failure.speaker == .us, failure.stage == .finalDot {
            self.reactions.missVerdict(failure)
        }
        var isExcused = false
        if let batch, let result = failure.result {
            if let retry = self.chunkFallback.retryByData(batch, after: result) {
                self.owner.settle(batch, retry, on: self)
                return self.leave()
            }
            isExcused = self.owner.settle(batch, result, on: self)
            if result.isTaken { self.contact.transactions += 1 }
        } else if let batch {
            self.destination.putBack(batch)
        }
        if !self.contact.noteForFallback(failure), self.reactions.hearGreeting(failure, on: self) {
            return self.leave()
        }
        // A refusal that the sending IP answers, or that is of one message, does not count against
        // the host.
        if isExcused || self.sendingIP.due == nil || self.sendingIP.isStopped(at: self.owner.now),
            batch != nil,
            failure.speaker == .host
        {
            return self.leave(failure.remedy)
        }
        // Some hosts hang up on spam. Three strangers' messages must not suspend the destination.
        if batch?.lease?.isIncoming == true, failure.stage.isTransaction, failure.result != nil {
            return self.leave(failure.remedy)
        }
        var reply = failure.reply
        if [.startTLS, .handshake].contains(failure.stage) {
            reply = self.host.tls?.explain(reply) ?? reply
            self.owner.trial?.tlsFailed(reply)
        }
        let name = self.host.name
        self.leave(
            failure.remedy, failure.speaker == .host ? reply.quoted(from: name) : reply.about(name))
    }

    /// Keeps the transcript if the connection has not become ready for mail.
    func transcribeOpening(_ failure: String) {
        if self.isOpening { self.record.transcribeOpening(failure, self.session) }
    }

    // MARK: - 7. The end

    /// Ends an idle connection with QUIT.
    func quit() {
        guard self.isIdle else { return }
        self.isLeaving = true
        self.state = .busy
        self.prepareOut()
        self.perform(self.session.quit(into: &self.out))
        self.flush()
    }

    /// Lets the current transaction finish and accepts no more work.
    func stop() {
        self.contact.isStopping = true
        switch self.state {
        case .idle: self.quit()
        case .dialing, .opening: self.cut()
        case .fetching:
            if let batch = self.current { self.owner.giveBack(batch) }
            self.current = nil
            self.cut()
        case .busy, .ended: break
        }
    }

    /// Closes the channel and notifies the destination. No batch may be in progress.
    func leave(_ remedy: HostRemedy = .reconnect, _ reply: Reply = closed) {
        guard !self.hasEnded else { return }
        if reply.code >= 400 { self.transcribeOpening(reply.lines.joined(separator: " ")) }
        self.flush()
        self.loader.release()
        self.state = .ended
        self.deadline = .distantFuture
        self.inbound = ByteBuffer()
        self.context?.close(promise: nil)
        self.destination.connectionEnded(self, remedy, reply)
    }

    /// Resets the connection. A transaction counts as unattempted if its final dot was not sent.
    /// Otherwise the host may have accepted the message, so its deferral counts a possible
    /// duplicate.
    func cut() {
        guard !self.hasEnded else { return }
        if let batch = self.current, self.session.stage != .finalDot {
            self.owner.giveBack(batch)
        } else if let batch = self.current {
            let action = self.session.end(.lost(DeliveryLoop.noLongerWaits))
            if case .failed(let failure) = action, let result = failure.result {
                self.owner.settle(batch, result, on: self)
            }
        }
        self.current = nil
        self.loader.release()
        self.outgoing = nil
        self.state = .ended
        self.deadline = .distantFuture
        self.context?.channel.abort()
        self.destination.connectionEnded(self, .reconnect, Self.closed)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard !self.hasEnded else { return }
        if let failure = error as? TLSFailure, self.session.stage == .handshake {
            self.owner.trial?.handshakeFailed(failure)
            self.perform(self.session.tlsFailed(ConnectionTLS.obstacle(failure), failure.detail))
        } else {
            if DialFailure(error).kind == .timedOut {
                self.blame.reportLoss(of: self.current?.lease)
            }
            let detail = (error as? TLSFailure)?.detail ?? DialFailure(error).detail
            self.perform(self.session.end(.lost(detail)))
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard !self.hasEnded else { return }
        self.perform(self.session.end(.lost("the host closed it")))
    }

    // MARK: - Deadlines

    private func rearm() {
        guard let timeout = self.session.timeout else { return }
        self.deadline = self.owner.now + TimeAmount(timeout)
    }

    /// Called by the loop's tick.
    func check(_ now: NIODeadline) {
        if let proxy = self.contact.proxy { self.checkIfSilent(proxy, now) }
        self.checkForLoss(now)
        self.checkDot(now)
        guard now >= self.deadline, !self.hasEnded else { return }
        if self.isIdle {
            self.quit()
        } else {
            self.perform(self.session.end(.timedOut))
        }
    }

    /// A host may take minutes to answer. If it is the proxy that hangs, the mail need not wait.
    private func checkIfSilent(_ proxy: Settings.Proxy, _ now: NIODeadline) {
        let wait = self.deadline
        guard wait != self.checkedWait, wait != .distantFuture, !self.isIdle,
            let timeout = self.session.timeout,
            wait - now < TimeAmount(timeout - ProxyWatch.Limit.silence)
        else { return }
        self.checkedWait = wait
        self.owner.proxies.check(proxy).hop(to: self.owner.loop).assumeIsolated().whenSuccess {
            // After the final dot, the reply is worth the wait: it prevents a duplicate.
            if !$0, self.deadline == wait, self.session.stage != .finalDot { self.cut() }
        }
    }

    private func checkForLoss(_ now: NIODeadline) {
        guard self.state == .busy, now - self.contact.begunAt >= .seconds(1),
            let lease = self.current?.lease, lease.opinion.isWanted,
            !lease.opinion.hasStalledElsewhere, lease.path != nil, self.host.socket == nil,
            let state = self.context?.channel.transmitState(),
            self.losses.isLost(state, deadline: self.deadline, now)
        else { return }
        self.losses = LossDetector()
        // Without its final dot, the host has no message. With it, waiting may prevent a duplicate.
        if self.blame.reportLoss(of: lease), self.session.stage != .finalDot { self.cut() }
    }

    // MARK: - Reading and writing

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.userTimeout = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.hasEnded else { return }
        var bytes = self.unwrapInboundIn(data)
        self.record.received(bytes)
        self.isReading = true
        self.acknowledgement.noteInput()
        if self.inbound.readableBytes == 0 {
            self.read(&bytes)
            if bytes.readableBytes > 0 && !self.hasEnded { self.inbound = bytes }
        } else {
            self.inbound.writeBuffer(&bytes)
            var all = self.inbound
            self.inbound = ByteBuffer()
            self.read(&all)
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.isReading = false
        self.flush()
        if self.session.awaitsReply { self.acknowledgement.awaitPeer(on: context.channel) }
    }

    private func read(_ bytes: inout ByteBuffer) {
        while !self.hasEnded, bytes.readableBytes > 0 {
            if self.hasUnsent { self.isReplyEarly = true }
            switch self.parser.next(from: &bytes, keepsText: self.session.wantsText) {
            case .more: return
            case .fault(let fault):
                self.perform(self.session.end(.garbage(fault)))
                return
            case .reply(let reply):
                if self.awaitsPadding { return self.continueProbe() }
                self.owner.trial?.received(self.session.withoutSecrets(reply))
                self.prepareOut()
                let isGreeting = self.isOpening && self.session.stage == .greeting
                if isGreeting { self.contact.eximSigns.hear(greeting: reply) }
                if isGreeting, self.contact.isOwnCluster(greeting: reply) {
                    self.hasReachedOwnCluster = true
                    self.out.writeStaticString("QUIT\r\n")
                    return self.leave()
                }
                let action = self.action(for: reply)
                // A large message may leave at once, dot and all.
                if case .sendBody = action { self.isReplyEarly = bytes.readableBytes > 0 }
                if case .startTLS = action {
                    bytes.clear()
                    self.inbound = ByteBuffer()
                }
                self.perform(action)
            }
        }
    }

    private func action(for reply: Reply) -> ClientSession.Action {
        defer { self.isReplyEarly = false }
        let isUnsent = self.hasUnsent
        guard self.isReplyEarly, let action = self.session.receiveEarly(reply, isUnsent: isUnsent)
        else { return self.session.receive(reply, into: &self.out) }
        self.out.clear()
        self.record.content = nil
        return action
    }

    /// Prepares `out` for more commands. A flushed buffer is cleared only now, when NIO has usually
    /// released it. This avoids a new allocation.
    private func prepareOut() {
        guard self.isOutSent else { return }
        self.isOutSent = false
        self.out.clear()
    }

    private var hasUnsent: Bool { !self.isOutSent && self.out.readableBytes > 0 }

    /// One flush for all that was appended.
    private func flush() {
        guard self.hasUnsent, let context = self.context else { return }
        self.isOutSent = true
        self.acknowledgement.settle()
        self.owner.trial?.sent(self.out)
        self.record.sent(self.out)
        if let rest = self.direct.write(self.out, to: context.channel) {
            context.writeAndFlush(self.wrapOutboundOut(rest), promise: nil)
        }
    }
}
