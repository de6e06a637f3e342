// ClientSession+Step.swift - notices replies that are out of step with the commands.
//
// Race      1 a faulty server sends one reply too many; 2 all later ones are one late; 3 the 250
//           for a recipient passes for the verdict on a message that the server refuses.
// Rule      an acceptance counts only if a reply that cannot be mistaken comes in its right place:
//             DATA                      354, before the content
//             BDAT                      the list of extensions, for an EHLO behind the chunk
//             LMTP, several recipients  also 221, for a QUIT after the last verdict
// Standard  RFC 5321 §4.1.4 (a later EHLO acts as RSET); RFC 2920 §3.1 (it may end a group).
// See       Docs/Internals/Consensus.md#replies-out-of-step.

import Primitives

extension ClientTransaction {
    /// Replies that are read behind the verdicts, in search of the confirming one.
    static let surplusRepliesMax = 8

    /// What the verdicts say. If there are too many, only unanimous ones count.
    func confirmed(offersDSN: Bool, hasSurplus: Bool) -> ClientResult {
        let refusal = self.finals.first { !$0.isPositive }
        if hasSurplus, let refusal {
            return self.result(.deferred(FailureTable.unexpected(refusal, at: .finalDot), by: .us))
        }
        guard let last = self.finals.last else { unreachable("nothing to confirm") }
        return self.isChunked
            ? self.taken(last, offersDSN: offersDSN)
            : self.eachAnswered(offersDSN: offersDSN, rest: .delivered(last))
    }

    /// Whether the reply cannot be the one that the transaction waits for.
    func isOutOfStep(_ reply: Reply) -> Bool {
        if reply.isIntermediate { return self.step != .data || self.isChunked }
        guard reply.isPositive else {
            // What passes for the refusal of DATA may be that of one recipient.
            guard reply.isPermanent, self.accepted > 0, self.mail.recipients.count > 1 else {
                return false
            }
            if self.step == .data { return FailureTable.isOfOneMailbox(reply) }
            return self.step == .reset
        }
        if self.step == .data { return true }
        return self.isChunked && Self.listsExtensions(reply) != (self.step == .reset)
    }

    fileprivate static func listsExtensions(_ reply: Reply) -> Bool {
        reply.isPositive && ClientCapabilities(reply).chunking
    }
}

extension ClientSession {
    /// A reply has begun before the last command or the final dot was sent.
    ///
    /// - Parameter isUnsent: that write is still with the driver, which must DISCARD it.
    /// - Returns: nil if `receive` is to have the reply all the same.
    package mutating func receiveEarly(_ reply: Reply, isUnsent: Bool) -> Action? {
        let step = self.running?.step
        // Each of these ends the connection too, and may tell more.
        if reply.code == 421 || self.stage == .quit || step == .confirm { return nil }
        if reply.code >= 400, step == .reset || step == .body { return nil }
        return self.loseStep(at: reply, isUnsent: isUnsent)
    }

    /// Ends the session. Replies that no 354 has confirmed do not count, refusals included.
    mutating func loseStep(at reply: Reply, isUnsent: Bool = false) -> Action {
        guard let running = self.running else {
            return self.end(.obstacle(FailureTable.unexpected(reply, at: self.stage)))
        }
        var stage = running.isChunked ? ClientStage.finalDot : running.stage
        if isUnsent, stage == .finalDot { stage = .data }
        let ours = FailureTable.unexpected(reply, at: stage)
        let ending = FailureTable.ending(at: stage, .obstacle(ours), isUsed: self.finishedCount > 0)
        var result = ClientResult.all(ending)
        if running.stage == .body || running.stage == .finalDot {
            result = running.result(ending)
        } else if running.mail.recipients.count > 1,
            running.whole != nil || !running.endings.isEmpty || reply.isPermanent
        {
            // A server that garbles one recipient's refusal each time must not hold up the others.
            result = .all(.ownTransaction(ours))
        }
        return self.close(at: stage, ours, result)
    }

    /// A reply behind the last verdict.
    mutating func confirmationAnswered(_ reply: Reply) -> Action {
        guard let running = self.running else { unreachable("no transaction") }
        let surplus = running.finals.dropFirst(running.accepted)
        guard running.isChunked ? ClientTransaction.listsExtensions(reply) : reply.code == 221
        else {
            let isRefused = running.isChunked && !reply.isPositive
            guard !isRefused, surplus.count < ClientTransaction.surplusRepliesMax else {
                return self.loseStep(at: reply)
            }
            self.running?.finals.append(reply)
            return .proceed
        }
        let result = running.confirmed(
            offersDSN: self.capabilities.dsn, hasSurplus: !surplus.isEmpty)
        if let first = surplus.first {
            return self.close(at: .finalDot, FailureTable.unexpected(first, at: .finalDot), result)
        }
        if !running.isChunked { self.phase = .closed }
        return self.finish(result)
    }

    private mutating func close(
        at stage: ClientStage, _ reply: Reply, _ result: ClientResult
    ) -> Action {
        self.phase = .closed
        self.running = nil
        return .failed(
            ClientFailure(
                stage: stage, reply: reply, speaker: .us, remedy: .reconnect, result: result))
    }
}
