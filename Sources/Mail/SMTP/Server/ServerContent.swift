// ServerContent.swift - the session's steps from DATA or BDAT to the verdict.
//
// Standard  RFC 5321 §4.1.1.4, §3.3; RFC 3030 §2; RFC 1870 §6.3; RFC 2920 §3.1.

package import struct NIOCore.ByteBuffer

extension ServerSession {
    /// The reply that refuses DATA or BDAT now; nil if content may begin.
    private func obstacleToContent(isChunk: Bool) -> ServerReply? {
        if isChunk, self.options.hides("CHUNKING") { return .notImplemented }
        guard let transaction = self.transaction else { return .mailFirst }
        if transaction.hasFailed { return .transactionFailed }
        if transaction.isChunked && !isChunk { return .chunkingBegun }
        if transaction.envelope.recipients.isEmpty {
            return transaction.hasRefusals ? .noValidRecipients : .recipientFirst
        }
        return nil
    }

    private mutating func open(_ rewriting: AddressRewriting?, _ ownHosts: [String]) {
        let rewriting = self.mayRelay ? rewriting : nil
        let sender = self.transaction?.envelope.sender ?? ""
        let reader = ContentReader(
            maxBytes: self.options.limits.messageBytes, maxReceived: self.options.limits.received,
            rewriting: rewriting,
            repair: rewriting.map { HeaderRepair(sender: sender, before: $0) },
            ownHosts: ownHosts)
        self.transaction?.content = Content(reader)
        self.transaction?.isOpen = true
    }

    /// Abandons the open body. Returns nil if none is open.
    private mutating func close() -> Action? {
        guard self.transaction?.isOpen == true else { return nil }
        self.transaction?.isOpen = false
        return .abandon
    }

    mutating func data(into out: inout ByteBuffer) -> Action? {
        if let obstacle = self.obstacleToContent(isChunk: false) {
            // A client that pipelines cannot know that its recipients were refused.
            if obstacle == .noValidRecipients, self.mayRelay {
                self.say(obstacle, into: &out)
            } else {
                self.refuse(obstacle, into: &out)
            }
            return nil
        }
        self.phase = .awaiting(.data)
        return .begin
    }

    mutating func beginChunk(
        _ size: UInt64, isLast: Bool, into out: inout ByteBuffer
    ) -> Action? {
        var chunk = Chunk(remaining: size, size: size, isLast: isLast, fate: .pass)
        if let obstacle = self.obstacleToContent(isChunk: true) {
            chunk.fate = .refuse(obstacle)
            self.phase = .chunk(chunk)
            return nil
        }
        self.transaction?.isChunked = true
        if size > self.options.limits.messageBytes - self.contentBytes {
            self.transaction?.hasFailed = true
            chunk.fate = .refuse(.tooLarge)
            self.phase = .chunk(chunk)
            return self.close()
        }
        if self.transaction?.content == nil {
            self.phase = .awaiting(.chunk(chunk))
            return .begin
        }
        self.phase = .chunk(chunk)
        return nil
    }

    /// The driver has opened a body, or could not.
    ///
    /// - Parameter rewriting: for addresses in the header, if the client may relay.
    package mutating func answerBegin(
        _ decision: ServerDecision, rewriting: AddressRewriting? = nil, ownHosts: [String] = [],
        into out: inout ByteBuffer
    ) {
        guard case .awaiting(let question) = self.phase else { return }
        switch question {
        case .data:
            self.phase = .commands
            guard self.isGo(decision, into: &out) else { return self.endTransaction(into: &out) }
            self.open(rewriting, ownHosts)
            self.phase = .data
            self.say(.goAhead, into: &out)
        case .chunk(var chunk):
            if decision == .go {
                self.open(rewriting, ownHosts)
            } else {
                // Refuse now, but still skip the chunk: the client may have sent it already.
                self.transaction?.hasFailed = true
                chunk.fate = .ignore
            }
            self.phase = .chunk(chunk)
            _ = self.isGo(decision, into: &out)
        case .sender, .recipient, .auth, .verdict, .greeting, .unknownCommand: return
        }
    }

    mutating func nextData(into out: inout ByteBuffer) -> Action? {
        guard self.input.readableBytes > 0, let content = self.transaction?.content else {
            self.input = ByteBuffer()
            return .read
        }
        let (piece, isEnd) = content.reader.readDotted(&self.input)
        if content.reader.hasLoneDot {
            // Possible SMTP smuggling: another server could run what follows as commands.
            let abandon = self.close()
            self.note("\(ServerReply.loneDot.text)")
            self.transaction = nil
            self.isCutOff = true
            self.end(.loneDot, into: &out)
            return abandon
        }
        if isEnd { self.phase = .ended }
        return self.given(piece, of: content)
    }

    /// Emits the piece. Abandons the body at the first fault.
    private mutating func given(_ piece: ByteBuffer?, of content: Content) -> Action? {
        if content.reader.fault != nil { return self.close() }
        return piece.map { .content($0) }
    }

    mutating func nextChunk(_ chunk: Chunk, into out: inout ByteBuffer) -> Action? {
        guard chunk.remaining > 0 else { return self.endChunk(chunk, into: &out) }
        guard self.input.readableBytes > 0 else {
            self.input = ByteBuffer()
            return .read
        }
        let count = Int(min(chunk.remaining, UInt64(self.input.readableBytes)))
        var rest = chunk
        rest.remaining -= UInt64(count)
        self.phase = .chunk(rest)
        guard chunk.fate == .pass, let content = self.transaction?.content else {
            self.input.moveReaderIndex(forwardBy: count)
            return nil
        }
        let piece = content.reader.readChunk(&self.input, count: count)
        return self.given(piece, of: content)
    }

    /// All bytes of the chunk have come.
    private mutating func endChunk(_ chunk: Chunk, into out: inout ByteBuffer) -> Action? {
        self.phase = .commands
        switch chunk.fate {
        case .pass:
            if chunk.isLast {
                self.phase = .ended
                guard let content = self.transaction?.content else { return nil }
                return self.given(content.reader.finishChunks(), of: content)
            } else if let fault = self.transaction?.content?.reader.fault {
                self.transaction?.hasFailed = true
                self.refuse(fault, into: &out)
            } else {
                self.sayChunk(chunk.size, into: &out)
            }
            return nil
        case .refuse(let reply): self.refuse(reply, into: &out)
        case .ignore: break
        }
        // The last chunk ends a failed transaction.
        if chunk.isLast && self.transaction?.hasFailed == true { self.endTransaction(into: &out) }
        return nil
    }

    /// The content is complete.
    mutating func finishContent(into out: inout ByteBuffer) -> Action? {
        guard let transaction = self.transaction, let content = transaction.content else {
            self.endTransaction(into: &out)
            return nil
        }
        if let fault = content.reader.fault {
            if let abandon = self.close() { return abandon }
            self.phase = .commands
            self.refuse(fault, into: &out)
            self.endTransaction(into: &out)
            return nil
        }
        self.phase = .awaiting(.verdict)
        let keyword = self.keyword(utf8: transaction.envelope.utf8)
        let message = ReceivedMessage(
            transaction.envelope, content.reader, keyword: keyword, mayRelay: self.mayRelay)
        return .finish(message)
    }

    /// Confirms that the message is queued under `id`. We are now responsible (RFC 5321 §4.2.5).
    package mutating func answerFinish(accepted id: String, into out: inout ByteBuffer) {
        guard self.phase == .awaiting(.verdict) else { return }
        self.countMessage()
        out.writeStaticString("250 2.0.0 Ok id=")
        out.writeString(id)
        out.writeStaticString("\r\n")
        self.endTransaction(into: &out)
    }

    /// The message is not in the queue.
    package mutating func answerFinish(refused reply: Reply, into out: inout ByteBuffer) {
        self.answerFinish(refused: .reply(reply), into: &out)
    }

    package mutating func answerFinish(refused refusal: ServerDecision, into out: inout ByteBuffer)
    {
        guard self.phase == .awaiting(.verdict) else { return }
        self.phase = .commands
        _ = self.isGo(refusal, into: &out)
        self.endTransaction(into: &out)
    }
}
