// Outcomes.swift - applies an attempt's result: ends or defers recipients, and queues reports.
//
// Fencing   delivered, relayed and stored are facts, accepted from any node session at any time.
//           deferred and failed are accepted only from the lease holder, for the leased attempt.
// Standard  RFC 3464 §2.3.3, RFC 3461 §5.2 (when to report), RFC 5321 §4.5.4.1 (retries, expiry).

import Charges
import Primitives
import QueueModel
import SMTP

/// Why recipients end.
enum End {
    /// Failed with this verdict. `by` names the operator, or is empty.
    case failed(Verdict, by: String)
    /// Reported with the last verdict and status 4.4.7.
    case expired
    /// Dropped by an operator, without a report.
    case dropped(by: String)
    /// The SMTP client was refused.
    case cancelled
    /// The message repeats this one.
    case absorbed(by: QueueID)

    /// The message is taken back, so nobody is told, and nothing counts as a failure.
    fileprivate var isWithdrawal: Bool {
        switch self {
        case .cancelled, .absorbed: true
        case .failed, .expired, .dropped: false
        }
    }
}

extension MailQueue {
    static let expiredStatus = EnhancedCode(4, 4, 7)

    /// - Parameter session: nil if it is closed.
    mutating func settle(
        _ outcome: Outcome, by session: SessionID?
    ) -> CommandResult {
        if !outcome.lines.allSatisfy({ self.isUntried($0.verdict) }) {
            self.throttle.count(outcome)
        }
        let hasMoved = self.settleMoved(outcome)
        let slot = self.core.slot(of: outcome.delivery)
        guard slot != Slot.none else { return hasMoved ? .done : .refused(.notLeased) }
        let row = self.core[slot]
        let owns =
            row.state == .leased && row.payload == session?.raw
            && outcome.attempt == row.attempts + 1
        if owns {
            self.noteResult(outcome, of: slot)
            self.outbox.add(.finished(provider: self.core.destinations[row.destination].provider))
        }
        var lines: [OwedReport.Line] = []
        var settled = 0
        let account = self.listOwner(of: row)
        let isWeighing = account != nil || self.records.suppressionPolicy.isAutomatic
        var evidence: [Outcome.Line] = []
        let verdicts = owns ? self.sparingReports(in: outcome, of: slot) : outcome.lines
        for line in verdicts {
            guard self.settle(line, of: slot, owns: owns, &lines) else { continue }
            if !self.isUntried(line.verdict) { self.record(line, of: outcome, row.message) }
            if self.entryLevel >= FeatureLevel.attemptEvents, line.verdict.facts.has(.unanswered) {
                self.totals.replyDuplicates += 1
                self.recordUnanswered(Int(line.recipient), of: row.message)
                self.effects.append(.possibleDuplicates(.finalDot, count: 1))
            }
            settled += 1
            if isWeighing, !self.discards(line.verdict), !self.onlyWaits(line.verdict) {
                evidence.append(line)
            }
        }
        if !evidence.isEmpty {
            BounceSuppression.recordBounces(
                evidence, of: outcome, self.core.messages[row.message],
                to: self.core.groupName(of: slot),
                for: account, in: &self.records, self.throttle)
        }
        if self.core[slot].pending == 0 {
            if row.state == .leased, !owns {
                self.effects.append(.leaseEnded(outcome.delivery, SessionID(raw: row.payload)))
            }
            self.leave(slot)
            self.core.removeDelivery(slot)
        } else if owns {
            if settled > 0 { self.core[slot].flags.insert(.attempted) }
            if outcome.endsLease { self.endLease(slot, outcome, &lines) }
        }
        self.owe(row.message, lines, from: session ?? .none)
        self.finishIfDone(row.message)
        if owns { self.enforceProviderRules(after: outcome) }
        return owns || settled > 0 || hasMoved ? .done : .refused(.notLeased)
    }

    /// Applies successes for recipients that an operator has since split into another delivery.
    /// Race: 1 a holder goes silent after its final dot; 2 its leases are freed, and one recipient
    /// is held; 3 a late outcome shows that the host accepted the message.
    ///
    /// - Returns: whether there were any.
    private mutating func settleMoved(_ outcome: Outcome) -> Bool {
        guard self.level >= FeatureLevel.recipientVerbs else { return false }
        let message = self.core.find(outcome.delivery.message)
        guard message != Slot.none else { return false }
        var lines: [OwedReport.Line] = []
        var hasMoved = false
        for line in outcome.lines
        where Int(line.recipient) < self.core.messages[message].recipientCount {
            let index = self.core.messages[message].delivery(of: Int(line.recipient))
            let slot = self.core.messages[message].deliverySlot(index)
            guard index != outcome.delivery.index, slot != Slot.none,
                self.settle(line, of: slot, owns: false, &lines)
            else { continue }
            self.record(line, of: outcome, message)
            hasMoved = true
            guard self.core[slot].pending == 0 else { continue }
            self.endLeaseOfAnother(slot)
            self.leave(slot)
            self.core.removeDelivery(slot)
        }
        guard hasMoved else { return false }
        self.owe(message, lines, from: .none)
        // The message cannot finish while the outcome's own delivery exists.
        if self.core.slot(of: outcome.delivery) == Slot.none { self.finishIfDone(message) }
        return true
    }

    /// Applies one recipient's verdict.
    ///
    /// - Returns: whether the verdict was accepted.
    private mutating func settle(
        _ line: Outcome.Line, of slot: UInt32, owns: Bool, _ lines: inout [OwedReport.Line]
    ) -> Bool {
        let message = self.core[slot].message
        let recipient = Int(line.recipient)
        guard recipient < self.core.messages[message].recipientCount,
            self.core.messages[message].delivery(of: recipient) == self.core[slot].index,
            self.core.messages[message].status(recipient) == .pending
        else { return false }
        switch line.verdict.kind {
        case .delivered where self.discards(line.verdict):
            self.endForOperator(recipient, of: slot, .dropped)
        case .delivered:
            self.sampleControl(slot)
            self.core.end(recipient, of: slot, .delivered)
            self.totals.delivered += 1
        case .relayed:
            self.core.end(recipient, of: slot, .relayed)
            self.totals.delivered += 1
            self.note(recipient, of: slot, .relayed, line.verdict, status: nil, &lines)
        case .stored:
            self.core.end(recipient, of: slot, .delivered)
            self.totals.delivered += 1
            self.note(recipient, of: slot, .delivered, line.verdict, status: nil, &lines)
        case .deferred:
            guard owns else { return false }
            let noted = self.keepingProvider(in: line.verdict, for: recipient, of: message)
            let verdict = self.withLastReply(noted, for: recipient, of: message)
            self.core.keep(
                verdict, for: recipient, of: message, time: self.time, entryLevel: self.entryLevel)
            self.core[slot].flags.insert(.deferredNow)
            if !self.isUntried(line.verdict) { self.totals.deferred += 1 }
        case .failed:
            guard owns else { return false }
            self.core.end(recipient, of: slot, .failed)
            self.totals.failed += 1
            self.note(recipient, of: slot, .failed, line.verdict, status: nil, &lines)
        }
        return true
    }

    func discards(_ verdict: Verdict) -> Bool {
        verdict.facts.has(.discarded) && self.entryLevel >= FeatureLevel.discards
    }

    /// Ends the lease of a delivery that still has pending recipients.
    private mutating func endLease(
        _ slot: UInt32, _ outcome: Outcome, _ lines: inout [OwedReport.Line]
    ) {
        let flags = self.core[slot].flags
        self.leave(slot)
        if outcome.damaged {
            self.core[slot].suspect = min(self.core[slot].suspect, 254) + 1
            let until = self.retryTime(slot, attempt: self.core[slot].attempts + 1)
            self.conclude(slot, deferredUntil: until, &lines)
            return
        }
        guard flags.contains(.attempted) else {
            self.conclude(slot, deferredUntil: nil, &lines)
            return
        }
        self.core[slot].attempts += 1
        self.core[slot].suspect = 0
        guard flags.contains(.deferredNow) else {
            self.conclude(slot, deferredUntil: nil, &lines)
            return
        }
        let seconds = outcome.lines.lazy.compactMap { $0.verdict.facts[number: .wait] }.max()
        let asked = seconds.map { Duration.seconds(UInt32(clamping: $0)) }
        let isProbe =
            self.entryLevel >= FeatureLevel.probeWaits
            && outcome.lines.contains { $0.verdict.facts.has(.probe) }
        self.putOff(slot, asked: asked, isProbe: isProbe, &lines)
    }

    /// Reschedules or expires a delivery after a counted, deferred attempt. It must be in no list.
    /// If all its recipients have only waited, the attempt is not counted after all.
    mutating func putOff(
        _ slot: UInt32, asked: Duration? = nil, isProbe: Bool = false,
        _ lines: inout [OwedReport.Line]
    ) {
        let endOfWait = self.endOfWait(slot)
        if endOfWait != nil, self.core[slot].attempts > 0 {
            self.core[slot].attempts -= 1
        }
        if endOfWait != nil, let charge = self.rateCharge(of: slot) {
            self.outbox.add(.refund(charge))
        }
        let steering = self.takeDeferredSteering(of: slot)
        defer { if let steering { self.applySteering(steering) } }
        guard self.applyDeferredActions(slot, &lines) else { return }
        if endOfWait == nil, self.goesToAnotherNodeAtOnce(slot) {
            return self.conclude(slot, deferredUntil: self.time, &lines)
        }
        let isLast = steering == nil && self.hasHadLastAttempt(slot, waitingUntil: endOfWait)
        if isLast, self.core[slot].deferredVerb == .nothing, !self.hasReturnedForRule(slot) {
            if self.isLastWord(slot) { return self.enter(slot, .held) }
            self.endPending(slot, .expired, &lines)
            return
        }
        self.oweNotice(slot)
        let attempt = isProbe ? 1 : self.core[slot].attempts
        let until = endOfWait ?? self.retryTime(slot, attempt: attempt, asked: asked)
        self.conclude(slot, deferredUntil: until, &lines)
    }

    /// Ends all pending recipients of a delivery that is in no list, and the delivery with them.
    mutating func endPending(
        _ slot: UInt32, _ end: End, _ lines: inout [OwedReport.Line]
    ) {
        self.end(self.core.pendingRecipients(of: slot), of: slot, end, &lines)
        self.core.removeDelivery(slot)
    }

    /// Ends pending recipients of a delivery; its lists are not touched.
    mutating func end(
        _ recipients: [UInt16], of slot: UInt32, _ end: End, _ lines: inout [OwedReport.Line]
    ) {
        let message = self.core[slot].message
        guard !recipients.isEmpty else { return }
        self.record(end, recipients, of: slot)
        if end.isWithdrawal {
            for recipient in recipients { self.core.end(Int(recipient), of: slot, .dropped) }
            return
        }
        let known = self.core.messages[message].recipients(at: recipients)
        var ended = EndedRecipients(
            delivery: self.core.id(of: slot), recipients: [], cause: .dropped, by: "")
        for (index, recipient) in zip(recipients, known) {
            let index = Int(index)
            var reply: Reply?
            switch end {
            case .cancelled, .absorbed: break  // These have returned above.
            case .dropped: self.endForOperator(index, of: slot, .dropped)
            case .failed(let verdict, by: _):
                reply = verdict.reply
                if verdict.isOperatorsBounce {
                    self.endForOperator(index, of: slot, .failed)
                } else {
                    self.core.end(index, of: slot, .failed)
                }
                self.note(index, of: slot, .failed, verdict, status: nil, known: recipient, &lines)
            case .expired:
                let verdict = self.lastVerdict(index, of: slot)
                reply = verdict.reply
                self.core.end(index, of: slot, .failed)
                self.note(
                    index, of: slot, .failed, verdict, status: Self.expiredStatus,
                    known: recipient, &lines)
            }
            ended.recipients.append(
                EndedRecipients.Entry(address: recipient.address, reply: reply))
        }
        switch end {
        case .cancelled, .absorbed: break
        case .dropped(let name): ended.by = name
        case .failed(_, let name): (ended.cause, ended.by) = (.returned, name)
        case .expired: ended.cause = .expired
        }
        if ended.cause != .dropped {
            self.totals.failed += UInt64(recipients.count)
            self.effects.append(
                .recipientsFailed(ended.delivery.message, count: UInt32(recipients.count)))
        }
        self.effects.append(.ended(ended))
    }

    /// The recipient's last verdict, or else the one that its destination's mail shares.
    func lastVerdict(_ recipient: Int, of slot: UInt32) -> Verdict {
        let row = self.core[slot]
        let own = self.core.verdict(recipient, of: row.message)
        let shared = self.sharedVerdict(of: slot, level: self.entryLevel)
        guard var verdict = own ?? shared else {
            return Verdict(.failed, Reply(451, Self.expiredStatus, "Not delivered in time"))
        }
        verdict.kind = .failed
        return verdict
    }

    /// The name of the delivery's account, if that has a list of its own for bounces.
    // Inlined, because a call from a mutating method copies the whole queue.
    @inline(__always)
    func listOwner(of row: DeliveryRow) -> String? {
        guard self.entryLevel >= FeatureLevel.accountSuppression else { return nil }
        let sender = self.core.sender(ofLane: row.lane)
        return sender.isCustomer ? sender.name : nil
    }
}
