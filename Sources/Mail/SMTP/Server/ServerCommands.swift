// ServerCommands.swift - the session's steps: lines and transactions.
//
// Standard  RFC 5321 §4.1.1, §4.1.4; RFC 2920 §3.1.

package import struct NIOCore.ByteBuffer

extension ServerSession {
    /// Processes buffered input. Call it until it returns `.read`, `.wait`, `.startTLS` or
    /// `.close`. The driver may answer questions between calls.
    package mutating func next(into out: inout ByteBuffer) -> Action {
        let action = self.step(into: &out)
        guard self.isInputClosed, action == .read || action == .startTLS else { return action }
        // The input has ended and every command is answered.
        self.phase = .closed
        self.input = ByteBuffer()
        return .close
    }

    private mutating func step(into out: inout ByteBuffer) -> Action {
        while true {
            if let refusal = self.refusal {
                self.refusal = nil
                return .refused(refusal)
            }
            switch self.phase {
            case .commands where self.farewell != nil && self.transaction == nil:
                self.endTransaction(into: &out)
            case .commands, .skipping, .exchange:
                if out.readableBytes >= Self.unflushedBytes { return .flush }
                if let action = self.nextLine(into: &out) { return action }
            case .data:
                if let action = self.nextData(into: &out) { return action }
            case .chunk(let chunk):
                if let action = self.nextChunk(chunk, into: &out) { return action }
            case .ended:
                if let action = self.finishContent(into: &out) { return action }
            // Stop reading from a client that sent data before the greeting.
            case .silent: return self.input.readableBytes > 0 ? .wait : .read
            case .awaiting, .handshaking: return .wait
            case .closed: return .close
            }
        }
    }

    /// Processes one line. Returns nil if the driver has nothing to do.
    private mutating func nextLine(into out: inout ByteBuffer) -> Action? {
        let view = self.input.readableBytes
        guard view > 0 else {
            // An idle session holds no buffer.
            self.input = ByteBuffer()
            return .read
        }
        let isExchange = if case .exchange = self.phase { true } else { false }
        let isOfAuth = isExchange || (view > CommandParser.Limit.lineBytes && self.beginsWithAuth)
        let limit = isOfAuth ? CommandParser.Limit.authLineBytes : CommandParser.Limit.lineBytes
        let length = self.input.withUnsafeReadableBytes { Self.lineLength($0) }
        guard let length else {
            if self.phase == .skipping || view > limit + 1 {
                self.skipLongLine(into: &out)
                self.input = ByteBuffer()
            }
            return self.phase == .closed ? .close : .read
        }
        let line = self.input.withUnsafeReadableBytes { bytes in
            Line(
                UnsafeRawBufferPointer(rebasing: bytes[..<length]), limit: limit,
                takesLF: self.mayRelay)
        }
        if self.phase == .skipping {
            self.input.moveReaderIndex(forwardBy: length)
            self.phase = .commands
            return nil
        }
        if self.heard != nil { self.hear(length, before: out) }
        switch line {
        case .tooLong:
            self.skipLongLine(into: &out)
            if self.phase == .skipping { self.phase = .commands }
        case .bare:
            self.readRefusedSubject()
            if isExchange { self.phase = .commands }
            self.refuse(.bareLineEnd, into: &out)
        case .bytes(let count):
            if isExchange {
                let response = self.input.getBytes(at: self.input.readerIndex, length: count) ?? []
                self.input.moveReaderIndex(forwardBy: length)
                return self.exchange(response, into: &out)
            }
            let (command, subject) = self.input.withUnsafeReadableBytes { bytes in
                let line = UnsafeRawBufferPointer(rebasing: bytes[..<count])
                let command = CommandParser.parse(line, isLenient: self.mayRelay)
                return (command, CommandSubject(command, line))
            }
            self.subject = subject
            self.hearSubject()
            if case .refused(.unrecognized) = command, let action = self.askAboutUnknown(count) {
                self.input.moveReaderIndex(forwardBy: length)
                return action
            }
            self.input.moveReaderIndex(forwardBy: length)
            return self.run(command, into: &out)
        }
        self.input.moveReaderIndex(forwardBy: min(length, self.input.readableBytes))
        return nil
    }

    /// Not within a transaction: libmilter may then ignore the message's header.
    private mutating func askAboutUnknown(_ count: Int) -> Action? {
        guard self.asksAboutUnknown, self.transaction == nil else { return nil }
        self.phase = .awaiting(.unknownCommand)
        let line = self.input.readableBytesView.prefix(count).prefix { $0 >= 0x20 }
        return .unknownCommand(String(decoding: line, as: UTF8.self))
    }

    /// Refuses an overlong line once, however many reads it spans.
    private mutating func skipLongLine(into out: inout ByteBuffer) {
        guard self.phase != .skipping else { return }
        self.readRefusedSubject()
        self.phase = .skipping
        self.refuse(.lineTooLong, into: &out)
    }

    /// A line of an AUTH exchange is no command, and may be a password.
    private mutating func readRefusedSubject() {
        if case .exchange = self.phase { return }
        self.subject = self.input.withUnsafeReadableBytes { CommandSubject(refused: $0) }
    }

    private enum Line {
        /// Without CR and LF.
        case bytes(Int)
        case tooLong
        case bare

        /// - Parameter takesLF: accept a bare LF as line end, for manual sessions and old devices.
        init(_ line: UnsafeRawBufferPointer, limit: Int, takesLF: Bool) {
            let count = line.count - 2
            if count > limit {
                self = .tooLong
            } else if count < 0 || line[count] != 0x0D {
                self = takesLF ? .bytes(line.count - 1) : .bare
            } else {
                self = .bytes(count)
            }
        }
    }

    /// The length including the first LF; nil without an LF.
    private static func lineLength(_ bytes: UnsafeRawBufferPointer) -> Int? {
        var at = 0
        while at < bytes.count {
            if bytes[at] == 0x0A { return at + 1 }
            at += 1
        }
        return nil
    }

    /// Whether the client has gone on without waiting for the reply.
    private func isPipelined(_ command: ServerCommand) -> Bool {
        if case .chunk = command { false } else { self.hasInput }
    }

    private mutating func run(_ command: ServerCommand, into out: inout ByteBuffer) -> Action? {
        if self.options.hides("PIPELINING"), self.isPipelined(command) {
            self.note("\(ServerReply.pipeliningHidden.text)")
            self.end(.pipeliningHidden, into: &out)
            return nil
        }
        switch command {
        case .mail(let mail): return self.mail(mail, into: &out)
        case .recipient(let recipient): return self.recipient(recipient, into: &out)
        case .data: return self.data(into: &out)
        case .chunk(let bytes, let isLast):
            return self.beginChunk(bytes, isLast: isLast, into: &out)
        case .hello(let name, let isExtended):
            let wasOpen = self.transaction?.isOpen ?? false
            self.hello(name, isExtended: isExtended, into: &out)
            self.endTransaction(into: &out)
            return wasOpen ? .abandon : nil
        case .reset:
            let wasOpen = self.transaction?.isOpen ?? false
            self.say(.ok, into: &out)
            self.endTransaction(into: &out)
            return wasOpen ? .abandon : nil
        case .noop: self.say(.ok, into: &out)
        case .help: self.say(.help, into: &out)
        case .verify: self.say(.cannotVerify, into: &out)
        case .expand: self.refuse(.notImplemented, into: &out)
        case .quit: self.end(.goodbye, into: &out)
        case .startTLS: return self.startTLS(into: &out)
        case .auth(let mechanism, let initial):
            return self.auth(mechanism, initial: initial, into: &out)
        case .xclient(let attributes): return self.xclient(attributes, into: &out)
        case .web:
            self.note("\(ServerReply.wrongProtocol.text)")
            self.end(.wrongProtocol, into: &out)
        case .lostChunk: self.end(.chunkSyntax, into: &out)
        case .refused(let reply):
            if case .recipient = self.subject { self.transaction?.hasRefusals = true }
            self.refuse(reply, into: &out)
        }
        return nil
    }

    // MARK: Transactions

    /// Many applications send an international address without declaring SMTPUTF8.
    private var infersUTF8: Bool { self.mayRelay && !self.options.hides("SMTPUTF8") }

    /// The reply that refuses MAIL now; nil if MAIL is allowed.
    private func obstacle(to command: MailCommand) -> ServerReply? {
        if self.helo.isEmpty && !self.mayRelay { return .helloFirst }
        if self.transaction != nil { return .nestedMail }
        if self.options.requiresTLS && self.lacksTLS { return .tlsRequired }
        if self.options.requiresAuth && !self.isTrusted && self.user == nil {
            return self.options.offersTLS && self.lacksTLS ? .tlsRequired : .authRequired
        }
        if self.options.hidesParameter(of: command) { return .parameterUnknown }
        if command.sender.cameInUTF8 && !command.utf8 && !self.infersUTF8 { return .utf8Needed }
        if command.sender.lacksDomain && !self.mayRelay { return .badSender }
        let most = self.options.limits.messages
        if self.messages >= most, !self.mayRelay || most != ServerLimits.strangerMessages {
            return .tooManyMessages
        }
        if let size = command.size, size > self.options.limits.messageBytes { return .tooLarge }
        return nil
    }

    private mutating func mail(_ command: MailCommand, into out: inout ByteBuffer) -> Action? {
        if let obstacle = self.obstacle(to: command) {
            self.refuse(obstacle, into: &out)
            return nil
        }
        self.phase = .awaiting(.sender(command))
        return .askSender(command.sender.address)
    }

    package mutating func answerSender(_ decision: ServerDecision, into out: inout ByteBuffer) {
        guard case .awaiting(.sender(let command)) = self.phase else { return }
        self.phase = .commands
        guard self.isGo(decision, into: &out) else { return }
        var sender = command.sender.address
        if case .goAs(let address) = decision { sender = address }
        self.transaction = Transaction(
            envelope: Envelope(
                sender: sender, recipients: [], eightBit: command.eightBit,
                utf8: command.utf8 || command.sender.isUTF8, ret: command.ret,
                envid: command.envid, user: self.user),
            errorsBefore: self.errors)
        self.say(.senderOk, into: &out)
    }

    private mutating func recipient(
        _ command: RecipientCommand, into out: inout ByteBuffer
    ) -> Action? {
        guard let transaction = self.transaction else {
            self.refuse(.mailFirst, into: &out)
            return nil
        }
        if transaction.isChunked {
            self.refuse(.chunkingBegun, into: &out)
            return nil
        }
        if self.options.hidesParameter(of: command) {
            self.transaction?.hasRefusals = true
            self.refuse(.parameterUnknown, into: &out)
            return nil
        }
        if command.path.cameInUTF8 && !transaction.envelope.utf8 && !self.infersUTF8 {
            self.transaction?.hasRefusals = true
            self.refuse(.utf8Needed, into: &out)
            return nil
        }
        if command.path.lacksDomain && !self.mayRelay && !command.path.isPostmaster {
            self.transaction?.hasRefusals = true
            self.refuse(.badRecipient, into: &out)
            return nil
        }
        let recipient = Recipient(
            address: command.path.address, notify: command.notify, orcpt: command.orcpt)
        if transaction.holds(recipient) {
            // A duplicate recipient gets one copy, with the first RCPT's parameters.
            self.say(.recipientOk, into: &out)
            return nil
        }
        if transaction.envelope.recipients.count >= self.options.limits.recipients {
            self.refuse(.tooManyRecipients, into: &out)
            return nil
        }
        self.phase = .awaiting(.recipient(recipient))
        return .askRecipient(recipient)
    }

    package mutating func answerRecipient(_ decision: ServerDecision, into out: inout ByteBuffer) {
        guard case .awaiting(.recipient(let recipient)) = self.phase else { return }
        self.phase = .commands
        guard self.isGo(decision, into: &out) else {
            self.transaction?.hasRefusals = true
            return
        }
        if recipient.address.utf8.contains(where: { $0 >= 0x80 }) {
            self.transaction?.envelope.utf8 = true
        }
        var accepted = recipient
        if case .goAs(let address) = decision { accepted.address = address }
        if self.transaction?.holds(accepted) == false { self.transaction?.add(accepted) }
        // One message may go to a long list with many mistyped addresses.
        if self.mayRelay, let before = self.transaction?.errorsBefore { self.errors = before }
        self.say(.recipientOk, into: &out)
    }
}
