// Restoring.swift - takes messages out of one cluster's queue, and into that of a new cluster.
//
// Gives     a queue with one member and the newest feature level, in which every delivery is held
//           and no report is owed.
// Why       an owed report cannot be held. So a failed recipient whose sender was not told becomes
//           a held delivery that `release` returns instead of attempting it.
// Never     saved: attempt counts, and owed reports of success or delay.
// See       SavedMessage; Docs/Guides/Backup.md; RestoringTests.

import Charges
package import Primitives
package import QueueModel
import SMTP
package import Spool
package import Tables

extension MailQueue {
    /// The next `steps` messages that were enqueued up to log index `last`, oldest first.
    ///
    /// - Returns: nil when there are no more.
    package func save(upTo last: UInt64, cursor: inout QueueCursor, steps: Int) -> [SavedMessage]? {
        guard !cursor.isDone else { return nil }
        var slots: [UInt32] = []
        self.core.walk(QueueFilter(), &cursor, steps: steps) { slot in
            if self.core.messages[slot].order <= last { slots.append(slot) }
            return true
        }
        return slots.isEmpty ? nil : slots.map { self.saved($0) }.filter { !$0.states.isEmpty }
    }

    /// The wall time of the last applied entry, judged by the newest queued message.
    package var wallTimeByNewestMessage: WallTime? {
        guard self.core.messages.newest != Slot.none else { return nil }
        let row = self.core.messages[self.core.messages.newest]
        let stamped = row.flags.hasStarted ? row.head.timing.start : row.head.acceptedAt
        return stamped + (self.time - QueueTime(milliseconds: row.stamp))
    }

    private func saved(_ slot: UInt32) -> SavedMessage {
        let row = self.core.messages[slot]
        let contents = row.contents
        var saved = SavedMessage(
            id: row.queueID, message: Enqueue(withoutRecipients: contents), states: [],
            order: row.order, stamp: row.stamp, flags: row.flags.intersection(.replicated),
            isNoticed: false)
        var indexes: [Int] = []
        for (index, recipient) in contents.envelope.recipients.enumerated()
        where row.status(index) == .pending {
            let delivery = row.deliverySlot(of: index)
            guard let state = self.savedState(of: UInt16(index), in: delivery) else { continue }
            let destination = self.core.groupName(of: delivery)
            saved.add(recipient, QueueGroup.ordinary(destination), state)
            if self.core[delivery].flags.contains(.noticed) { saved.isNoticed = true }
            let steering = self.savedSteering(of: UInt16(index), in: delivery)
            if !steering.isEmpty { saved.steerings[indexes.count] = steering }
            indexes.append(index)
        }
        for line in row.reports.flatMap(\.content.lines) where line.action == .failed {
            let domain = String(line.recipient.domain)
            saved.add(line.recipient, domain.isEmpty ? "localhost" : domain, .failed(line.verdict))
        }
        saved.message.envelope.renumberFacts(from: contents.envelope, pending: indexes)
        return saved
    }

    /// Nil if an operator has dropped the recipient.
    private func savedState(of recipient: UInt16, in slot: UInt32) -> SavedMessage.State? {
        let row = self.core[slot]
        let action = self.deferredAction(for: recipient, of: slot)
        switch action?.verb ?? row.deferredVerb {
        case .drop: return nil
        case .hold: return .held
        case .bounce: return .failed(action?.verdict ?? self.bounceReason(of: slot))
        case .nothing:
            guard row.state == .held else {
                return row.state == .leased || row.flags.contains(.mayRepeat) ? .inFlight : .waiting
            }
            let last = self.core.verdict(Int(recipient), of: row.message)
            guard let last else { return .held }
            return .heldAfter(last)
        }
    }

    /// The first of three steps. Next call `adopt` for each row and message, then `finishAdopting`.
    package init(adoptingOn holder: Holder, level: UInt8, legacy: LegacyState, secret: HashSecret) {
        self.init(level: level, secret: secret)
        self.roster.nodes = [NodeRow(name: holder.node, incarnation: holder.incarnation, boot: 0)]
        self.records.legacy = legacy
    }

    /// Adds a row of a table. The caller must write `batch` into the first checkpoint.
    package mutating func adopt(
        table: UInt8, key: RowKey, value: [UInt8], into batch: inout RowBatch
    ) throws(CodecError) {
        if table == SavedSourcePause.table.id {
            return self.throttle.adopt(try SavedSourcePause(key: key, value: value))
        }
        if table == SavedWarmUp.table.id {
            return self.throttle.adopt(try SavedWarmUp(key: key, value: value).record)
        }
        guard try self.statistics.adoptStatistics(table: table, key: key, value: value) else {
            return
        }
        try self.records.tables.adopt(table: table, key: key, value: value, into: &batch)
    }

    /// Adds a message under its old queue id, which must be new here. All its deliveries are held.
    package mutating func adopt(_ saved: SavedMessage) {
        var message = saved.message
        message.receipt.holders = self.roster.members
        self.applied = saved.order
        self.time = QueueTime(milliseconds: saved.stamp)
        let slot = self.core.insert(
            message, queueID: saved.id, flags: saved.flags, in: self.records)
        var indexes = [[UInt16]](repeating: [], count: self.core.messages[slot].deliveryCount)
        for position in saved.states.indices {
            indexes[Int(self.core.messages[slot].delivery(of: position))].append(UInt16(position))
        }
        for (index, all) in indexes.enumerated() {
            let whole = self.core.messages[slot].deliverySlot(UInt16(index))
            if saved.isNoticed { self.core[whole].flags.insert(.noticed) }
            let groups = Dictionary(grouping: all) {
                AdoptedPart(state: saved.states[Int($0)], steering: saved.steerings[Int($0)])
            }
            for (key, group) in groups.sorted(by: { $0.value[0] < $1.value[0] }) {
                let isRest = group.count == Int(self.core[whole].pending)
                let part = isRest ? whole : self.core.split(whole, group)
                if let steering = key.steering { self.core.changeLane(of: part, with: steering) }
                self.hold(part, group, as: key.state)
            }
        }
    }

    /// Recipients share a delivery only if they are equal in this.
    private struct AdoptedPart: Hashable {
        let state: SavedMessage.State
        let steering: Steering?
    }

    /// Operators see the former state as the last reply. Mail that was held keeps its own cause.
    private mutating func hold(_ slot: UInt32, _ indexes: [UInt16], as state: SavedMessage.State) {
        self.enter(slot, .held)
        var verdict: Verdict
        var cause: HoldCause? = .recovery
        switch state {
        case .waiting: verdict = Verdict(.deferred, HoldCause.recovery.reply())
        case .inFlight:
            self.core[slot].flags.insert(.mayRepeat)
            verdict = Self.remark("May have been delivered before the recovery")
        case .held:
            verdict = Self.remark(Self.wasHeld)
            cause = nil
        case .heldAfter(let last):
            let text = last.reply.lines.first ?? ""
            let isExplained = text.hasPrefix(Self.wasHeld) || text == Self.hadEnded
            verdict = isExplained ? last : Self.remark("\(Self.wasHeld): \(text)")
            cause = last.holdCause
        case .failed(let reason):
            self.core[slot].deferredVerb = .bounce
            let number = self.core.verdicts.retain(reason)
            self.core.setReason(number, of: slot)
            verdict = reason
        }
        verdict.holdCause = cause
        for index in indexes {
            let number = self.core.verdicts.retain(verdict)
            self.core.setVerdict(number, for: Int(index), of: self.core[slot].message)
        }
    }

    private static let wasHeld = "Was held before the recovery"

    fileprivate static let hadEnded = "Was cancelled, dropped or bounced before the recovery"

    fileprivate static func remark(_ text: String) -> Verdict {
        Verdict(.deferred, Reply(451, EnhancedCode(4, 3, 0), text))
    }

    /// - Parameters:
    ///   - index: where the log continues; above every index of the old cluster.
    ///   - time: where queue time continues; no message has a later stamp.
    package mutating func finishAdopting(index: UInt64, time: QueueTime) {
        self.core.sortMessages()
        self.applied = index
        self.time = time
        self.core.copyAllAccounts(in: self.records)
        // The backup was adopted at its own level. This moves the lists of an old one into tables.
        _ = self.raise(to: FeatureLevel.newest)
    }

    /// A backup has no leases, so the rules that wait for the end of a lease count as applied.
    private func savedSteering(of recipient: UInt16, in slot: UInt32) -> Steering {
        var steering = self.core.steering(of: slot)
        for one in self.core.deferredSteering[slot] ?? [] where one.recipients.contains(recipient) {
            steering = self.adding(one.rule, to: steering)
        }
        return steering
    }
}

extension SavedMessage.State {
    /// The recipient has ended without a delivery since it was saved.
    package static let endedSince = Self.heldAfter(MailQueue.remark(MailQueue.hadEnded))
}

extension SavedMessage {
    /// Returns the message without the recipients at these positions.
    package func removing(_ positions: Set<Int>) -> SavedMessage {
        guard !positions.isEmpty else { return self }
        let kept = self.states.indices.filter { !positions.contains($0) }
        var rest = self
        rest.states = kept.map { self.states[$0] }
        rest.message.destinations = kept.map { self.message.destinations[$0] }
        rest.message.envelope.recipients = kept.map { self.message.envelope.recipients[$0] }
        rest.message.envelope.renumberFacts(from: self.message.envelope, pending: kept)
        rest.steerings = [:]
        for (new, old) in kept.enumerated() { rest.steerings[new] = self.steerings[old] }
        return rest
    }
}

extension Envelope {
    /// Mends the facts that name recipients by position, in a copy of `old` with fewer of them.
    ///
    /// - Parameter pending: where the first recipients stood in `old`. Failed ones follow them.
    fileprivate mutating func renumberFacts(from old: Envelope, pending: [Int]) {
        self.facts[bytes: .skipped] = nil
        if let forwarding = Forwarding(in: old.facts) {
            func place(_ start: UInt16) -> UInt16 { UInt16(pending.count { $0 < Int(start) }) }
            Forwarding(
                start: place(forwarding.start), rewrittenStart: place(forwarding.rewrittenStart),
                isAuthentic: forwarding.isAuthentic
            ).put(into: &self.facts)
        }
        guard old.facts.has(.recipientRoles) || old.facts.has(.hiddenAliases) else { return }
        let failed = self.recipients.dropFirst(pending.count).map(old.recipients.firstIndex)
        let formers = pending.map(Optional.some) + failed
        let hidden = old.hiddenAliases
        var moved: [Int: String] = [:]
        for case (let index, let former?) in formers.enumerated() { moved[index] = hidden[former] }
        self.hiddenAliases = moved
        guard old.facts.has(.recipientRoles) else { return }
        let roles = RecipientRoles(in: old.facts)
        self.facts[bytes: .recipientRoles] =
            RecipientRoles(formers.map { $0.map { roles[$0] } ?? .copy }).bytes
    }
}
