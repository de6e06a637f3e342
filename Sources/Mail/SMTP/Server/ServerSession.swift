// ServerSession.swift - one client, from the greeting to the close.
//
// Takes     bytes as they were read, answers to its questions, and what happens to the connection.
// Gives     one Action per `next`; replies are appended to the connection's one outbound buffer.
// Never     waits, looks at a clock, or asks who may relay: the driver in Reception does.
// Limits    a line (`CommandParser.Limit`), recipients, errors, messages, size (`ServerLimits`);
//           replies that are not flushed (`unflushedBytes`).
// Standard  RFC 5321 §3, §4.1.4 (order of commands), §4.3.2; RFC 2920 (pipelining); RFC 3030;
//           RFC 3207 §4 (what follows STARTTLS is thrown away); RFC 4954.
//
//   silent ─greet→ commands ⇄ awaiting(question)
//                   │  ▲  ├─ long line → skipping → commands
//                   │  │  ├─ AUTH → exchange → awaiting → commands
//                   │  │  └─ STARTTLS → handshaking → commands, as if new
//                   │  └─ verdict ─ awaiting(verdict)
//                   └─ DATA, BDAT → awaiting(begin) → data, chunk → ended → awaiting(verdict)

package import struct NIOCore.ByteBuffer

package struct ServerSession: ~Copyable {
    /// Large payloads are boxed, because every step moves an action several times.
    package enum Action: Equatable {
        /// All input is consumed: flush and read more.
        case read
        /// The driver's answer is pending. Flush, but do not read. `receive` still buffers input.
        case wait
        /// MAIL was given: may this sender begin now? Answer with `answerSender`.
        case askSender(String)
        /// RCPT was given: may mail go there? Answer with `answerRecipient`.
        case askRecipient(Recipient)
        /// Open a body. Answer with `answerBegin`.
        case begin
        /// The next bytes of the body, handed over.
        case content(ByteBuffer)
        /// The body is refused: discard the content emitted so far.
        case abandon
        /// The body is complete. Answer with `answerFinish`, then flush.
        indirect case finish(ReceivedMessage)
        /// Answer with `answerAuth`.
        case authenticate(user: [UInt8], password: [UInt8])
        /// Begins an exchange that the driver conducts, and ends any earlier one. The response is
        /// nil if AUTH had none. Answer with `answerAuth`.
        case beginExchange(mechanism: String, response: [UInt8]?)
        /// The response to a challenge. Answer with `answerAuth`.
        case continueExchange([UInt8])
        /// A trusted front has named its client. Update `isTrusted`, then `greet` again.
        indirect case xclient(XClient)
        /// Only with `asksAboutUnknown`. Answer with `answerUnknown`.
        case unknownCommand(String)
        /// Flush the outbound buffer, THEN start TLS, then call `tlsEstablished`.
        case startTLS
        /// The reply buffer is full: flush, and call `next` again once the channel is writable.
        case flush
        /// The client was refused something: for the log. Needs no answer.
        indirect case refused(RefusalRecord)
        /// Flush, then close. The last action.
        case close
    }

    /// A decision that the session awaits from the driver.
    enum Question: Equatable {
        case sender(MailCommand)
        case recipient(Recipient)
        case data
        /// The chunk's bytes may already be buffered.
        case chunk(Chunk)
        case auth
        case verdict
        case greeting
        case unknownCommand
    }

    /// One BDAT.
    struct Chunk: Equatable {
        /// How to handle the chunk's bytes, and which reply follows them.
        enum Fate: Equatable {
            case pass
            case refuse(ServerReply)
            /// The refusal has already been sent.
            case ignore
        }
        var remaining: UInt64
        var size: UInt64
        var isLast: Bool
        var fate: Fate
    }

    enum AuthStep: Equatable {
        case plain
        case loginUser
        case loginPassword([UInt8])
        /// The driver has sent a challenge.
        case delegated
    }

    enum Phase: Equatable {
        /// The greeting has not been sent.
        case silent
        case commands
        /// Within a line that was too long.
        case skipping
        case exchange(AuthStep)
        case data
        case chunk(Chunk)
        /// All content has been emitted; the end of the message is still to be reported.
        case ended
        case awaiting(Question)
        case handshaking
        case closed
    }

    /// This box lets the session use the large reader in place. An optional one would be copied.
    final class Content {
        var reader: ContentReader

        init(_ reader: consuming ContentReader) { self.reader = reader }
    }

    /// One incoming mail transaction. It is a class, so that looking at it copies nothing.
    final class Transaction {
        var envelope: Envelope
        /// The addresses of `envelope.recipients`; empty for a single one.
        private var names: Set<String> = []
        /// A recipient was refused. Selects the reply to DATA without recipients (RFC 2920 §3.1).
        var hasRefusals = false
        /// Nil before DATA and the first BDAT.
        var content: Content?
        /// BDAT has been used; DATA is out of order (RFC 3030 §2).
        var isChunked = false
        /// A body is open at the driver.
        var isOpen = false
        /// BDAT has failed. Further chunks are discarded and refused until the transaction ends.
        var hasFailed = false
        /// The session's count of errors at MAIL.
        let errorsBefore: Int

        init(envelope: Envelope, errorsBefore: Int) {
            self.envelope = envelope
            self.errorsBefore = errorsBefore
        }

        /// Whether `recipient` is in the envelope. Local parts are case-sensitive, and domains are
        /// normalized (RFC 5321 §2.4).
        func holds(_ recipient: Recipient) -> Bool {
            guard self.names.isEmpty else { return self.names.contains(recipient.address) }
            return self.envelope.recipients.first?.address == recipient.address
        }

        func add(_ recipient: Recipient) {
            if let first = self.envelope.recipients.first {
                if self.names.isEmpty { self.names.insert(first.address) }
                self.names.insert(recipient.address)
            }
            self.envelope.recipients.append(recipient)
        }
    }

    /// Command processing pauses when this many reply bytes await a flush.
    package static let unflushedBytes = 16 << 10

    package let options: ServerOptions
    /// The client may relay without AUTH.
    package var isTrusted: Bool
    package var authOffer = AuthOffer.passwords
    package var mayUseXClient = false
    /// The client is an old device, which may sign in and send without TLS.
    package var isExemptFromTLS = false
    /// The driver chooses the reply to unknown commands outside transactions.
    package var asksAboutUnknown = false
    /// Unless this is nil, the session appends each line that it reads, for a transcript.
    package var heard: [HeardLine]?
    var phase = Phase.silent
    var input = ByteBuffer()
    var transaction: Transaction?
    /// The session was ended in the midst of a message, and the client may go on sending it.
    package internal(set) var isCutOff = false
    /// The argument of EHLO or HELO. It is empty before, and a client that may relay can omit it.
    package private(set) var helo = ""
    package private(set) var isExtended = false
    package private(set) var hasTLS = false
    /// Who has authenticated.
    package internal(set) var user: String?
    /// How: a SASL mechanism, or EXTERNAL for a certificate. Nil with XCLIENT's LOGIN.
    package internal(set) var mechanism: String?
    /// The mechanism of the current AUTH.
    var attempted = ""
    var hasIgnoredLogin = false
    /// The 5yz replies so far. For a client that may relay, those since its last accepted mail.
    var errors = 0
    package private(set) var messages = 0
    /// The closing reply, sent as soon as no transaction is open.
    private(set) var farewell: ServerReply?
    /// The client has closed its sending side.
    private(set) var isInputClosed = false
    /// What the last command refers to.
    var subject = CommandSubject.none
    /// A refusal that `next` has not returned yet.
    var refusal: RefusalRecord?
    private var counts = ReplyCounts()

    package init(options: ServerOptions, hasTLS: Bool, isTrusted: Bool) {
        self.options = options
        self.hasTLS = hasTLS
        self.isTrusted = isTrusted
    }

    /// Sends the greeting, or sends `refusal` and closes. It also closes for an early talker.
    package mutating func greet(
        refusal: Reply? = nil, mark: String = "", into out: inout ByteBuffer
    ) {
        guard self.phase == .silent || self.phase == .awaiting(.greeting) else { return }
        if let refusal {
            self.say(refusal, into: &out)
            self.phase = .closed
        } else if self.isEarlyTalker {
            self.end(.earlyTalker, into: &out)
        } else {
            self.counts.add(220)
            out.writeImmutableBuffer(self.options.banner)
            out.writeString(mark)
            out.writeStaticString("\r\n")
            self.phase = .commands
        }
    }

    package var isEarlyTalker: Bool {
        self.phase == .silent && self.hasInput && self.mustAwaitGreeting
    }

    /// The test is for spam programs. They can send nothing where a login is required.
    package var mustAwaitGreeting: Bool { !self.isTrusted && !self.options.requiresAuth }

    /// Bytes have been received and not processed.
    package var hasInput: Bool { self.input.readableBytes > 0 }

    /// The client has closed its side, and no command is left.
    package var hasEndedInput: Bool { self.isInputClosed && !self.hasInput }

    /// The greeting is due, but the driver must ask first. Input from now on is not early.
    package mutating func postponeGreeting() {
        if self.phase == .silent { self.phase = .awaiting(.greeting) }
    }

    /// Takes what was read from the connection.
    package mutating func receive(_ bytes: consuming ByteBuffer) {
        switch self.phase {
        case .closed, .handshaking: return
        case .silent, .commands, .skipping, .exchange, .data, .chunk, .ended, .awaiting: break
        }
        if self.input.readableBytes == 0 {
            self.input = bytes
        } else {
            self.input.writeBuffer(&bytes)
        }
    }

    /// Resets the session state after the TLS handshake (RFC 3207 §4.2).
    package mutating func tlsEstablished() {
        guard self.phase == .handshaking else { return }
        self.hasTLS = true
        self.helo = ""
        self.isExtended = false
        (self.user, self.mechanism) = (nil, nil)
        self.transaction = nil
        self.phase = .commands
    }

    /// The client has half-closed and may still read (RFC 9293 §3.6). The session answers complete
    /// input, discards a partial message and ends. Call `next` afterwards.
    package mutating func closeInput() { self.isInputClosed = true }

    /// Ends the session at shutdown or at its time limit. An open transaction finishes first.
    package mutating func stop(
        _ reply: ServerReply = .stopping, into out: inout ByteBuffer
    ) -> Action {
        self.farewell = self.farewell ?? reply
        switch self.phase {
        case .silent, .commands, .skipping, .exchange:
            guard self.transaction == nil else { return .wait }
            self.end(reply, into: &out)
            return .close
        case .data, .chunk, .ended, .awaiting: return .wait
        case .handshaking, .closed: return .close
        }
    }

    /// The connection has been silent, or open, for too long: `idle` or `sessionTooLong`.
    package mutating func expire(_ reply: ServerReply, into out: inout ByteBuffer) {
        guard self.phase != .closed && self.phase != .handshaking else { return }
        // The message was fully received, so it must not be logged as unfinished.
        if self.isAwaitingVerdict { self.transaction = nil }
        self.end(reply, into: &out)
    }

    /// Nothing but the greeting or a command is awaited, and no transaction is open.
    package var isIdle: Bool {
        switch self.phase {
        case .silent, .commands, .skipping, .exchange: self.transaction == nil
        case .data, .chunk, .ended, .awaiting, .handshaking, .closed: false
        }
    }

    /// The queue's verdict is pending. A client may wait 10 minutes (RFC 5321 §4.5.3.2.6).
    package var isAwaitingVerdict: Bool { self.phase == .awaiting(.verdict) }

    /// The driver owes an answer, so the client is not to blame for the time.
    package var isAwaitingAnswer: Bool { if case .awaiting = self.phase { true } else { false } }

    /// The MAIL command that `askSender` is about.
    package var askedSender: MailCommand? {
        if case .awaiting(.sender(let command)) = self.phase { command } else { nil }
    }

    /// MAIL was accepted, and the transaction is still open.
    package var hasTransaction: Bool { self.transaction != nil }

    /// The size of the incoming message so far. Counting stops at its first fault.
    package var contentBytes: UInt64 { self.transaction?.content?.reader.bytes ?? 0 }

    /// Bytes received but not yet consumed.
    package var bufferedBytes: Int { self.input.readableBytes }

    package var isClosed: Bool { self.phase == .closed }

    /// The counts of replies sent since the last call.
    package mutating func takeCounts() -> ReplyCounts {
        let result = self.counts
        self.counts = ReplyCounts()
        return result
    }

    /// For the Received field.
    package func keyword(utf8: Bool) -> ProtocolKeyword {
        ProtocolKeyword(
            isExtended: self.isExtended, utf8: utf8, tls: self.hasTLS,
            authenticated: self.user != nil)
    }
}

extension ServerSession {
    mutating func say(_ reply: ServerReply, into out: inout ByteBuffer) {
        self.counts.add(reply.code)
        reply.write(into: &out)
    }

    mutating func say(_ reply: Reply, into out: inout ByteBuffer) {
        self.counts.add(reply.code)
        reply.write(into: &out)
    }

    /// Sends `reply` and ends the session.
    mutating func end(_ reply: ServerReply, into out: inout ByteBuffer) {
        self.say(reply, into: &out)
        self.phase = .closed
        self.input = ByteBuffer()
    }

    /// Sends a refusal. Too many 5yz replies end the session.
    mutating func refuse(_ reply: ServerReply, into out: inout ByteBuffer) {
        guard self.countError(reply.code, into: &out) else { return }
        self.note("\(reply.text)")
        self.say(reply, into: &out)
        if reply.code == 421 { self.phase = .closed }
    }

    mutating func refuse(_ reply: Reply, into out: inout ByteBuffer) {
        guard self.countError(reply.code, into: &out) else { return }
        self.note(reply.summary)
        self.say(reply, into: &out)
        if reply.code == 421 { self.phase = .closed }
    }

    /// Returns true if the decision accepts; otherwise sends the refusal.
    mutating func isGo(_ decision: ServerDecision, into out: inout ByteBuffer) -> Bool {
        switch decision {
        case .go, .goAs: return true
        case .fixed(let reply): self.refuse(reply, into: &out)
        case .reply(let reply): self.refuse(reply, into: &out)
        case .blameless(let reply):
            self.note(reply.summary)
            self.say(reply, into: &out)
        }
        return false
    }

    /// Counts a 5yz reply. Over the limit, it ends the session with 421 and returns false.
    private mutating func countError(_ code: UInt16, into out: inout ByteBuffer) -> Bool {
        guard code >= 500 else { return true }
        self.errors += 1
        guard self.errors > self.options.limits.errors else { return true }
        self.note("\(ServerReply.tooManyErrors.text)")
        self.end(.tooManyErrors, into: &out)
        return false
    }

    /// Ends the transaction, and the session too if a stop is pending.
    mutating func endTransaction(into out: inout ByteBuffer) {
        self.transaction = nil
        guard self.phase != .closed else { return }
        self.phase = .commands
        if let farewell = self.farewell { self.end(farewell, into: &out) }
    }

    mutating func countMessage() {
        self.messages += 1
        if self.mayRelay { self.errors = 0 }
        self.counts.add(250)
    }

    /// RFC 3030 §2: the octets of the chunk.
    mutating func sayChunk(_ size: UInt64, into out: inout ByteBuffer) {
        self.counts.add(250)
        out.writeString("250 2.0.0 \(size) octets received\r\n")
    }

    mutating func sayChallenge(_ base64: [UInt8], into out: inout ByteBuffer) {
        self.counts.add(334)
        out.writeStaticString("334 ")
        out.writeBytes(base64)
        out.writeStaticString("\r\n")
    }

    // MARK: Commands that need no answer of the driver

    mutating func hello(_ name: String, isExtended: Bool, into out: inout ByteBuffer) {
        self.helo = name
        self.isExtended = isExtended
        self.transaction = nil
        self.counts.add(250)
        let answer =
            isExtended
            ? self.options.hello(
                hasTLS: self.hasTLS, auth: self.lacksTLS ? nil : self.authOffer,
                xclient: self.mayUseXClient)
            : self.options.helo
        out.writeImmutableBuffer(answer)
    }

    /// The front's own sign-in does not pass to its client.
    mutating func xclient(_ command: XClient?, into out: inout ByteBuffer) -> Action? {
        guard self.mayUseXClient, self.transaction == nil, let command else {
            let reply: ServerReply =
                !self.mayUseXClient
                ? .xclientDenied : self.transaction == nil ? .xclientSyntax : .authInTransaction
            self.refuse(reply, into: &out)
            return nil
        }
        self.helo = command.helo.replacing(self.helo) ?? ""
        self.isExtended = command.isExtended.replacing(self.isExtended) ?? false
        self.user = command.login.replacing(self.mechanism == nil ? self.user : nil)
        self.mechanism = nil
        self.hasIgnoredLogin = false
        self.phase = .awaiting(.greeting)
        return .xclient(command)
    }

    /// - Parameter reply: nil: the usual refusal.
    package mutating func answerUnknown(_ reply: Reply?, into out: inout ByteBuffer) {
        guard self.phase == .awaiting(.unknownCommand) else { return }
        self.phase = .commands
        _ = self.isGo(reply.map { .reply($0) } ?? .fixed(.unrecognized), into: &out)
    }

    /// The client may send to any domain, and its local addresses are qualified.
    package var mayRelay: Bool { self.isTrusted || self.user != nil }

    var lacksTLS: Bool { !self.hasTLS && !self.isExemptFromTLS }

    mutating func startTLS(into out: inout ByteBuffer) -> Action? {
        if self.hasTLS {
            self.refuse(.tlsActive, into: &out)
        } else if !self.options.offersTLS {
            self.refuse(.tlsNotOffered, into: &out)
        } else if self.transaction?.isOpen == true {
            // The driver would never hear that this body is abandoned.
            self.refuse(.chunkingBegun, into: &out)
        } else {
            self.say(.startTLS, into: &out)
            // Discard plaintext that follows STARTTLS: an attacker may have injected it.
            self.input = ByteBuffer()
            self.transaction = nil
            self.phase = .handshaking
            return .startTLS
        }
        return nil
    }
}
