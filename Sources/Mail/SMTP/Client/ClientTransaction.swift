// ClientTransaction.swift - the steps of one mail transaction in a client session.
//
// Takes     replies in the order of the commands.
// Gives     one ending per recipient, when the transaction is over.
// Standard  RFC 5321 §3.3, §4.1.1, §4.5.3.1.10; RFC 2920 §3.1; RFC 2033 §4.2 (a reply per
//           recipient after the dot); RFC 1870 §6.1; RFC 6531 §3.5; RFC 3461 §5.2.2.

import Primitives

package import struct NIOCore.ByteBuffer

/// One running transaction.
struct ClientTransaction {
    /// The reply that is awaited.
    enum Step: Equatable {
        case mail
        case recipient(Int)
        case data
        /// 354 has arrived; the final dot is not sent yet.
        case body
        /// After the final dot. With LMTP, the value counts the per-recipient replies.
        case final(Int)
        /// All verdicts seem to have come; see ClientSession+Step.swift.
        case confirm
        /// An empty message was sent to a server that took DATA without a recipient.
        case discard
        /// RSET, or the EHLO behind a refused chunk, to clear an unfinished transaction.
        case reset
    }

    let mail: ClientMail
    /// Everything up to DATA was written at once.
    let isPipelined: Bool
    /// The content was written with the commands; see ClientSession+Chunk.swift.
    var isChunked = false
    var step = Step.mail
    /// Set if MAIL or DATA was refused: the result for recipients without their own.
    var whole: RecipientEnding?
    /// Endings by recipient; empty as long as all were accepted.
    var endings: [RecipientEnding?] = []
    var accepted = 0
    /// LMTP and BDAT: the verdicts in the order of the accepted recipients, then surplus replies.
    var finals: [Reply] = []

    init(_ mail: ClientMail, isPipelined: Bool) {
        self.mail = mail
        self.isPipelined = isPipelined
    }

    /// The server has the whole message, and has refused nothing so far.
    var isChunkPending: Bool { self.isChunked && self.whole == nil && self.endings.isEmpty }

    var stage: ClientStage {
        switch self.step {
        case .mail: .mail
        case .recipient, .reset: .recipient
        case .data: .data
        case .body: .body
        case .final, .confirm: .finalDot
        case .discard: .data
        }
    }

    /// The awaited reply, without the addresses that it repeats.
    func masked(_ reply: Reply) -> Reply {
        var recipients = self.step == .mail ? [] : self.mail.recipients
        if case .recipient(let index) = self.step { recipients = [recipients[index]] }
        let chosen = SenderText(
            sender: self.mail.sender, envid: self.mail.envid, recipients: recipients)
        return MaskedReply(reply, hiding: chosen).lenient
    }

    mutating func set(_ ending: RecipientEnding, for recipient: Int) {
        if self.endings.isEmpty {
            self.endings = Array(repeating: nil, count: self.mail.recipients.count)
        }
        self.endings[recipient] = ending
    }

    /// Every recipient without an ending of its own gets `ending`.
    func result(_ ending: RecipientEnding) -> ClientResult {
        self.endings.isEmpty ? .all(ending) : .each(self.endings.map { $0 ?? ending })
    }

    /// The server took the message for those recipients that it had accepted.
    func taken(_ reply: Reply, offersDSN: Bool) -> ClientResult {
        guard !offersDSN, self.mail.recipients.contains(where: { $0.notify.contains(.success) })
        else { return self.result(.delivered(reply)) }
        return .each(
            self.mail.recipients.indices.map { i in
                if !self.endings.isEmpty, let own = self.endings[i] { return own }
                return self.mail.recipients[i].notify.contains(.success)
                    ? .relayed(reply) : .delivered(reply)
            })
    }

    /// LMTP: each accepted recipient gets its own reply (RFC 2033 §4.2), or `rest` if none arrived.
    /// A server with DSN sends the requested reports itself.
    func eachAnswered(offersDSN: Bool, rest: RecipientEnding) -> ClientResult {
        var answers = self.finals[...]
        return .each(
            self.mail.recipients.indices.map { i in
                if !self.endings.isEmpty, let own = self.endings[i] { return own }
                guard let reply = answers.popFirst() else { return rest }
                guard reply.isPositive else {
                    return FailureTable.ending(at: .finalDot, .reply(reply))
                }
                return offersDSN ? .delivered(reply) : .stored(reply)
            })
    }

    /// The connection ended at this step.
    ///
    /// - Parameter isUsed: it had carried other transactions before.
    func cutOff(_ trouble: ClientTrouble, offersDSN: Bool, isUsed: Bool) -> ClientResult {
        switch self.step {
        case .reset, .discard:
            // Earlier replies have already decided the result.
            return self.result(self.whole ?? FailureTable.ending(at: .mail, trouble))
        case .confirm:
            if self.isChunked { return self.result(FailureTable.ending(at: .finalDot, trouble)) }
            // A server may answer QUIT wrongly or not at all, and would do so at every retry.
            return self.confirmed(
                offersDSN: offersDSN, hasSurplus: self.finals.count > self.accepted + 1)
        case .final:
            let rest = FailureTable.ending(at: .finalDot, trouble)
            return self.finals.isEmpty
                ? self.result(rest) : self.eachAnswered(offersDSN: offersDSN, rest: rest)
        case .mail, .recipient, .data, .body:
            if self.isChunkPending, trouble.speaker == .us {
                return self.result(FailureTable.ending(at: .finalDot, trouble))
            }
            return self.result(
                self.whole
                    ?? FailureTable.ending(
                        at: self.stage, trouble, accepted: self.accepted, isUsed: isUsed))
        }
    }
}

extension ClientSession {
    /// Checks before sending whether this connection can carry the mail. Returns nil if it can.
    package func obstacle(to mail: borrowing ClientMail) -> ClientResult? {
        if let maximum = self.capabilities.maxBytes, mail.bytes > maximum {
            // RFC 1870 §6.1: the declared limit is final for this host. Another host of the domain
            // may have a higher one.
            return .all(
                .unfit(
                    Reply(
                        552, EnhancedCode(5, 3, 4),
                        "the message has \(mail.bytes) bytes, the host takes at most \(maximum)")))
        }
        // Mailbox servers store a header in UTF-8 without offering the extension. Routed and
        // incoming mail is therefore sent anyway, in a deliberate departure from RFC 6531 §3.2.
        let isLenient: Bool = self.options.isRouted || mail.isIncoming
        if mail.utf8, !self.capabilities.utf8, !(isLenient && mail.hasASCIIAddresses) {
            return .all(
                .unfit(
                    Reply(
                        550, EnhancedCode(5, 6, 7),
                        "the host does not offer SMTPUTF8, which this message needs")))
        }
        var clean = Self.isClean(mail.sender) && Self.isClean(mail.envid)
        for i in mail.recipients.indices where clean {
            clean =
                Self.isClean(mail.recipients[i].address) && Self.isClean(mail.recipients[i].orcpt)
        }
        guard !clean else { return nil }
        return .all(
            .failed(
                Reply(
                    553, EnhancedCode(5, 1, 3), "an address holds characters that cannot be sent"),
                by: .us))
    }

    /// No control characters: nothing that could end a command line early.
    private static func isClean(_ text: String?) -> Bool {
        guard let text else { return true }
        return text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F }
    }

    /// Begins a transaction on an idle session; `obstacle` has answered nil.
    package mutating func begin(_ mail: ClientMail, into out: inout ByteBuffer) -> Action {
        invariant(self.isIdle, "a transaction inside another")
        self.running = self.written(mail, into: &out)
        self.refusals = RefusalStages()
        return .proceed
    }

    /// The message and its final dot were handed to the connection.
    package mutating func bodySent() {
        invariant(self.running?.step == .body, "a body that nobody asked for")
        self.running?.step = .final(0)
    }

    private func written(
        _ mail: ClientMail, into out: inout ByteBuffer
    ) -> ClientTransaction {
        invariant(!mail.recipients.isEmpty, "a transaction without recipients")
        ClientCommands.mail(mail, self.capabilities, into: &out)
        if self.capabilities.pipelining {
            for i in mail.recipients.indices {
                ClientCommands.recipient(mail.recipients[i], self.capabilities, into: &out)
            }
            out.writeStaticString(mail.isProbe ? "RSET\r\n" : "DATA\r\n")
        }
        return ClientTransaction(mail, isPipelined: self.capabilities.pipelining)
    }

    // MARK: - Replies

    mutating func transactionAnswered(
        _ reply: Reply, into out: inout ByteBuffer
    ) -> Action {
        guard let step = self.running?.step else { unreachable("no transaction") }
        if step != .confirm {
            if self.running?.isOutOfStep(reply) == true { return self.loseStep(at: reply) }
            if reply.code >= 400, let running = self.running {
                self.refusals.note(refusalIn: running)
                if let trouble = self.lastWord(reply, in: running) {
                    return self.fail(trouble, into: &out)
                }
            }
        }
        switch step {
        case .confirm: return self.confirmationAnswered(reply)
        case .mail: return self.mailAnswered(reply, into: &out)
        case .recipient(let index): return self.recipientAnswered(reply, index, into: &out)
        case .data: return self.dataAnswered(reply, into: &out)
        case .body:
            // A reply before the dot ends the connection. A refusal still counts as the result.
            return self.fail(.reply(reply), into: &out)
        case .final(let index): return self.finalAnswered(reply, index, into: &out)
        case .discard: return self.finish(self.refused())
        case .reset:
            let result = self.refused()
            if reply.isPositive { return self.finish(result) }
            // The server is out of sync: keep the result, but close the connection.
            let failure = ClientFailure(
                stage: .idle, reply: FailureTable.reply(at: .idle, .reply(reply)),
                speaker: ClientTrouble.reply(reply).speaker, remedy: .reconnect, result: result)
            self.phase = .closed
            self.running = nil
            return .failed(failure)
        }
    }

    /// The failure if this refusal makes the connection unusable; otherwise nil.
    private func lastWord(_ reply: Reply, in running: ClientTransaction) -> ClientTrouble? {
        switch running.step {
        case .reset, .discard, .confirm: return nil
        case .mail, .body, .final: break
        case .recipient, .data:
            // After MAIL or all recipients were refused, only 421 matters.
            let isNews = running.whole == nil && (running.step != .data || running.accepted > 0)
            if !isNews { return reply.code == 421 ? .reply(reply) : nil }
        }
        if self.missesTLS && TLSFallback.isMissed(by: running.masked(reply)) {
            return .missingTLS(reply)
        }
        let asksForAnother = FailureTable.asksForAnotherConnection(
            reply, at: running.stage, accepted: running.accepted,
            isUsed: self.isUsed(.reply(reply)))
        return reply.code == 421 || asksForAnother ? .reply(reply) : nil
    }

    /// Classifies a refusal. If our configuration caused it, the mail waits for a fix instead of
    /// bouncing.
    private func ending(_ reply: Reply, in running: ClientTransaction) -> RecipientEnding {
        let ending = FailureTable.ending(
            at: running.stage, .reply(reply), accepted: running.accepted)
        let isKnown = self.options.relaysForUs || self.hasTaken
        // A host that takes our other mail refuses the null sender, not us.
        let isOfNullSender =
            isKnown && running.stage == .mail && running.mail.sender.isEmpty
            && !FailureTable.asksForSignIn(reply)
        guard self.options.isRouted, case .failed = ending, !isOfNullSender,
            FailureTable.turnsUsAway(running.masked(reply), relaysForUs: isKnown)
        else { return ending }
        return .elsewhere(reply)
    }

    private mutating func mailAnswered(_ reply: Reply, into out: inout ByteBuffer) -> Action {
        let isPipelined = self.running?.isPipelined == true
        if !reply.isPositive, let running = self.running {
            // Rejection of a probe's null sender says nothing about the recipient.
            let ending = running.mail.isProbe ? .deferred(reply) : self.ending(reply, in: running)
            self.running?.whole = ending
            if !isPipelined { return self.finish(self.refused()) }
        }
        self.running?.step = .recipient(0)
        if !isPipelined, let first = self.running?.mail.recipients[0] {
            ClientCommands.recipient(first, self.capabilities, into: &out)
        }
        return .proceed
    }

    private mutating func recipientAnswered(
        _ reply: Reply, _ index: Int, into out: inout ByteBuffer
    ) -> Action {
        guard var running = self.running.take() else { unreachable("no transaction") }
        if running.whole != nil {
            // MAIL was refused, so this reply is not about the recipient.
        } else if reply.isPositive {
            running.accepted += 1
            if running.mail.isProbe { running.set(.delivered(reply), for: index) }
        } else if running.mail.isProbe && reply.isPermanent
            && !FailureTable.refusesRecipient(running.masked(reply))
        {
            running.set(.deferred(reply), for: index)
        } else {
            running.set(self.ending(reply, in: running), for: index)
        }
        let following = index + 1
        if following < running.mail.recipients.count {
            running.step = .recipient(following)
            if !running.isPipelined {
                ClientCommands.recipient(
                    running.mail.recipients[following], self.capabilities, into: &out)
            }
        } else if running.mail.isProbe || (running.accepted == 0 && !running.isPipelined) {
            running.step = .reset
            if !running.isPipelined { out.writeStaticString("RSET\r\n") }
        } else if running.isChunkPending {
            running.step = .final(0)
        } else {
            running.step = .data
            if !running.isPipelined { out.writeStaticString("DATA\r\n") }
        }
        self.running = running
        return .proceed
    }

    private mutating func dataAnswered(_ reply: Reply, into out: inout ByteBuffer) -> Action {
        guard let running = self.running else { unreachable("no transaction") }
        if reply.isIntermediate {
            if running.whole != nil {
                // The server accepted DATA after refusing MAIL. No message must be sent.
                return self.fail(.reply(reply), into: &out)
            }
            guard running.accepted == 0 else {
                self.running?.step = .body
                return .sendBody
            }
            // RFC 2920 §3.1: DATA was accepted without recipients, so send an empty message.
            self.running?.step = .discard
            out.writeStaticString(".\r\n")
            return .proceed
        }
        if running.whole != nil, !running.isChunked { return self.finish(self.refused()) }
        if running.accepted > 0 {
            let ending = self.ending(reply, in: running)
            self.running?.whole = ending
        }
        return self.reset(into: &out)
    }

    mutating func reset(into out: inout ByteBuffer) -> Action {
        self.running?.step = .reset
        if self.running?.isChunked == false { out.writeStaticString("RSET\r\n") }
        return .proceed
    }

    private mutating func finalAnswered(
        _ reply: Reply, _ index: Int, into out: inout ByteBuffer
    ) -> Action {
        guard let running = self.running else { unreachable("no transaction") }
        if running.isChunked, !reply.isPositive { return self.chunkRefused(reply, into: &out) }
        guard self.options.dialect == .lmtp || running.isChunked else {
            let result =
                reply.isPositive
                ? running.taken(reply, offersDSN: self.capabilities.dsn)
                : running.result(
                    FailureTable.ending(at: .finalDot, .reply(reply), accepted: running.accepted))
            return self.finish(result)
        }
        self.running?.finals.append(reply)
        guard index + 1 == running.accepted else {
            self.running?.step = .final(index + 1)
            return .proceed
        }
        if running.isChunked || running.accepted > 1 {
            self.running?.step = .confirm
            if !running.isChunked { out.writeStaticString("QUIT\r\n") }
            return .proceed
        }
        let offersDSN = self.capabilities.dsn
        return self.finish(
            self.running?.eachAnswered(offersDSN: offersDSN, rest: .delivered(reply))
                ?? .all(.delivered(reply)))
    }

    /// The result of a transaction that never came to its body.
    private func refused() -> ClientResult {
        guard let running = self.running else { unreachable("no transaction") }
        let unknown = Reply(451, EnhancedCode(4, 5, 0), "the transaction was not carried out")
        return running.result(running.whole ?? .elsewhere(unknown, by: .us))
    }

    mutating func finish(_ result: ClientResult) -> Action {
        self.running = nil
        self.finishedCount += 1
        if result.isTaken { self.hasTaken = true }
        return .finished(result)
    }
}
