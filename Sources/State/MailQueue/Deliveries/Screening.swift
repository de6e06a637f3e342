// Screening.swift - ends suppressed recipients, when their message arrives and before each attempt.
//
// A suppression list contains addresses that must get no mail. Mail can wait in the queue for days,
// so a check at submission is not enough. The queue checks the recipients when a message arrives,
// and again while it applies each log entry that would lease the mail to a node. Suppressions and
// leases are in the same log, so no lease is granted after a matching suppression is committed.
//
// For example, a newsletter to ann@example.org is deferred at 9:00, and Ann unsubscribes at 9:05.
// When the retry is due, the recipient gets the final event `suppressed` instead of an attempt.
// SuppressionBounces.swift decides whether the sender gets a bounce.
//
// A check reads only the index of the list's table, with one key for each scope that could stop the
// message. The row's summary in that index contains the cause. A message is decoded only if the
// tags of its facts (its optional fields) and its account's number of rows show that a suppression
// could apply.
//
// See       Tables/SuppressionLookup; Simulator; Docs/Internals/Delivery.md#suppression.

import Primitives
import QueueModel
import SMTP
import Tables

extension MailQueue {
    /// A stopped recipient gets no attempt.
    struct Stopped {
        /// This is the recipient's index in the envelope.
        var index: UInt16
        var address: String
        var cause: SuppressionCause
    }

    /// Checks a delivery that is about to be leased, and ends the recipients that must get no
    /// attempt.
    ///
    /// - Parameter slot: a delivery that is in no list.
    /// - Returns: whether the delivery is still to be leased. If not, the delivery has ended or is
    ///   in its next list.
    mutating func screen(_ slot: UInt32) -> Bool {
        let message = self.core[slot].message
        guard self.mayStop(message, lane: self.core[slot].lane) else { return true }
        let envelope = self.core.messages[message].head.envelope
        let stopped = self.stopped(self.core.pendingEntries(of: slot), of: envelope)
        self.endSuppressed(stopped, of: slot)
        self.bounce(stopped, of: message)
        let isDeferred = self.simulate(slot, envelope)
        if !isDeferred {
            guard self.core[slot].pending == 0 else { return true }
            self.core.removeDelivery(slot)
        }
        self.finishIfDone(message)
        return false
    }

    /// Returns the recipients of a new message that are already suppressed, or nil if the message
    /// may be leased at once.
    mutating func stoppedOnArrival(_ message: UInt32, _ envelope: Envelope) -> [Stopped]? {
        let lane = self.core[self.core.messages[message].deliverySlot(0)].lane
        guard self.mayStop(message, lane: lane) || envelope.facts.has(.skipped) else { return nil }
        if envelope.isTrusted, envelope.facts.isBulk, envelope.simulation != .all {
            let account = envelope.facts.account
            let hasWishes = self.records.hasEntries(account.name)
            self.records.noteBulkSender(envelope.sender, of: account, hasWishes: hasWishes)
        }
        let all = envelope.recipients.enumerated().map {
            (index: UInt16($0), recipient: $1)
        }
        let stopped = self.stopped(all, of: envelope, skipped: envelope.skipped)
        return stopped.isEmpty && envelope.simulation == nil ? nil : stopped
    }

    /// Call this while no delivery of the new message is leased.
    mutating func suppress(_ stopped: [Stopped], in message: UInt32) {
        self.bounce(stopped, of: message)
        for one in stopped {
            let slot = self.core.messages[message].deliverySlot(of: Int(one.index))
            self.endSuppressed([one], of: slot)
            guard self.core[slot].pending == 0 else { continue }
            self.leave(slot)
            self.core.removeDelivery(slot)
        }
        self.finishIfDone(message)
    }

    /// - Returns: the recipient's index in the envelope.
    func firstStopped(among entries: [DeliveryWork.Entry], of message: UInt32) -> UInt16? {
        self.stopped(entries, of: self.core.messages[message].head.envelope).first?.index
    }

    // Inlined, because a call from a mutating method copies the whole queue.
    @inline(__always)
    func mayStop(_ message: UInt32, lane: UInt32) -> Bool {
        guard self.entryLevel >= FeatureLevel.accountSuppression else { return false }
        let tags = self.core.messages[message].factTags
        if tags.has(.simulation) { return true }
        if self.records.usesWishRules, self.core.messages[message].flags.contains(.isReport) {
            return false
        }
        if self.obeysOperator(tags.has, isReport: false),
            self.records.tables.count(of: Suppression.table) > 0
        {
            return true
        }
        guard self.records.tables.count(of: AccountSuppression.table) > 0,
            self.records.usesWishRules || tags.has(.account) || tags.has(.list)
        else { return false }
        // Bulk mail may have inherited entries.
        if self.records.usesWishRules, tags.has(.list) || tags.has(.stream) { return true }
        let sender = self.core.sender(ofLane: lane)
        return self.records.hasEntries(tags.has(.account) ? sender.name : "")
    }

    /// At earlier levels, the operator's list applies to other mail only at admission.
    private func obeysOperator(_ has: (MessageFact) -> Bool, isReport: Bool) -> Bool {
        has(.customerIndex) || has(.sendAt) || self.records.usesWishRules && !isReport
    }

    /// - Parameter skipped: what admission has found.
    private func stopped(
        _ entries: [DeliveryWork.Entry], of envelope: Envelope, skipped: [SuppressionCause?] = []
    ) -> [Stopped] {
        // An account's list stops neither reports nor the mail of unauthenticated clients.
        guard envelope.isTrusted else { return [] }
        let (facts, simulation) = (envelope.facts, envelope.simulation)
        let mail = SuppressibleMail(envelope)
        let obeysOperator = self.obeysOperator(facts.has, isReport: envelope.sender.isEmpty)
        let roles = RecipientRoles(in: facts)
        let hidden = envelope.hiddenAliases
        return entries.filter { roles[Int($0.index)] != .copy }.compactMap { entry in
            let (index, address) = (entry.index, entry.recipient.address)
            var cause = Int(index) < skipped.count ? skipped[Int(index)] : nil
            if cause == nil, simulation?.result(for: address) == .suppressed { cause = .bounce }
            let hasAlias = self.records.usesWishRules && roles[Int(index)] == .alias
            let alias = hasAlias ? hidden[Int(index)] ?? entry.recipient.original : nil
            for case let name? in [address, alias] where cause == nil {
                cause =
                    obeysOperator
                    ? self.records.suppression(of: name, for: mail)
                    : self.records.accountSuppression(of: name, for: mail)
            }
            return cause.map { Stopped(index: index, address: address, cause: $0) }
        }
    }

    /// Ends the recipients, but does not move the delivery between lists.
    private mutating func endSuppressed(
        _ stopped: [Stopped], of slot: UInt32
    ) {
        guard !stopped.isEmpty else { return }
        for one in stopped {
            let details = EventDetails(reason: one.cause.label)
            self.record(.suppressed, Int(one.index), of: self.core[slot].message, details)
            self.core.end(Int(one.index), of: slot, .dropped)
        }
        let entries = stopped.map {
            EndedRecipients.Entry(address: $0.address, reply: $0.cause.reply)
        }
        self.effects.append(
            .ended(
                EndedRecipients(
                    delivery: self.core.id(of: slot), recipients: entries, cause: .suppressed,
                    by: "")))
    }
}
