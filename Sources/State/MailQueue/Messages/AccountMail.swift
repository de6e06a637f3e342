// AccountMail.swift - the queued mail of accounts: counts, pause and limits.
//
// Rule      each stream of an account has a `SenderRow`, which counts it and copies the
//           account's row. So a pause or a new limit changes a few rows, and no message.
// State     the counts and the copy follow from the replicated state, so `apply` may read them.
// See       Tables/AccountRow; Docs/Internals/Access.md#accounts.

import Primitives
package import QueueModel
import SMTP
import Settings
import Tables

extension MailQueue {
    /// `report`, counted for the customer of the message that it is about.
    func counted(_ report: Enqueue, about message: UInt32) -> Enqueue {
        guard self.entryLevel >= FeatureLevel.accounts,
            self.records.tables.count(of: AccountRow.table) > 0,
            case let facts = self.core.messages[message].head.envelope.facts,
            facts.has(.customerIndex)
        else { return report }
        var report = report
        report.envelope.facts[bytes: .reportsOnAccount] = facts[bytes: .account]
        return report
    }

    /// Whether mail of one of the operator's own accounts is queued under this name.
    package func hasOwnMail(named name: String) -> Bool {
        self.core.turns.ownSenders.contains { self.core.turns.senders[$0].key.name == name }
    }

    /// The accounts that use some of their quota, by name.
    package var accountsWithMail: [(account: AccountRow, used: AccountLoad)] {
        guard self.records.tables.count(of: AccountRow.table) > 0 else { return [] }
        let names = Set(
            self.core.turns.senders.unordered.map { self.core.turns.senders[$0].sender.name })
        var found: [(account: AccountRow, used: AccountLoad)] = []
        for name in names.sorted() {
            guard let account = self.records.activeAccount(named: name) else { continue }
            let used = self.usedQuota(of: account)
            if used.messages > 0 { found.append((account, used)) }
        }
        return found
    }

    /// The pools that accounts with queued mail name.
    package var poolsOfAccounts: Set<String> {
        guard self.records.tables.count(of: AccountRow.table) > 0 else { return [] }
        let senders = self.core.turns.senders.unordered.map { self.core.turns.senders[$0].sender }
        return Set(senders.filter { $0.isAccount && !$0.pool.isEmpty }.map(\.pool))
    }

    /// The pool that a new message will get. Empty: the default pool.
    func pool(of envelope: Envelope) -> String {
        guard self.roster.nodes.contains(where: { !$0.sources.pools.isEmpty }) else { return "" }
        let sender = Sender(envelope, receivedFrom: "")
        return self.records.accountRow(of: sender)?.pool ?? sender.pool
    }

    // MARK: Changes of accounts.

    /// Applies a batch of any tables, and what follows from its changes of accounts.
    mutating func change(_ batch: TableBatch) -> TableResult {
        if let index = self.records.firstOrphan(in: batch) {
            return .conflict(index: UInt32(index))
        }
        var (senders, resumed) = ([UInt32](), [AccountID]())
        for (index, change) in batch.changes.enumerated()
        where change.table == AccountRow.table.id {
            let old = self.records.row(AccountRow.self, change.key)
            if let old, old.pause?.isByPlatform == false,
                self.records.account(in: change)?.pause == nil
            {
                resumed.append(old.id)
            }
            let new = self.records.account(in: change)
            guard let row = new ?? old else { continue }
            let slots = self.core.senderSlots(of: row)
            if let new, new.life != .active, !new.dropsMail, !slots.isEmpty {
                return .conflict(index: UInt32(index))
            }
            senders += slots
            // An account changes its kind only without mail, which would lose the account's limits.
            if let old, old.life == .active, old.isOwn != row.isOwn,
                !self.core.senderSlots(of: old).isEmpty
            {
                return .conflict(index: UInt32(index))
            }
        }
        let entry = EntryStamp(index: self.applied, time: self.time)
        let states = self.events.reportedStates(in: batch, self.records)
        let result = self.records.tables.apply(batch, level: self.entryLevel, in: entry)
        self.events.recordChanges(since: states, in: self.records)
        for owner in resumed where self.records.accountRow(owner.name)?.pause == nil {
            self.statistics.brake.releaseBrake(of: owner, in: &self.records)
        }
        for slot in senders {
            let wasPaused = self.core.turns.senders[slot].isPaused
            self.core.copyAccount(into: slot, in: self.records)
            if !wasPaused, self.core.turns.senders[slot].isPaused { self.recall(sender: slot) }
        }
        return result
    }

    /// Asks the nodes to give back the sender's leases that they have not begun.
    private mutating func recall(sender: UInt32) {
        for session in self.roster.sessions {
            let found = self.core.leaseSlots(of: session).filter {
                self.core.senderSlot(of: $0) == sender
            }
            .map(self.core.id)
            self.effects += found.sorted().map { .recalled($0, session.id) }
        }
    }

    /// What operators see as the last reply of a delivery that `isPaused`.
    func pauseReply(of delivery: UInt32) -> Reply {
        let sender = self.core.senderSlot(of: delivery)
        let name = self.core.turns.senders[sender].sender.name
        let pause = self.records.accountRow(name)?.pause
        let reason = pause?.reason ?? "it is being deleted"
        let subject = pause?.stream.map { "The \($0.rawValue) mail of account" } ?? "Account"
        let text = "\(subject) \(name) is paused" + (reason.isEmpty ? "" : ": \(reason)")
        return Reply(451, EnhancedCode(4, 7, 1), text)
    }

    /// Returns the pause of the account's other stream, which limits this sender's mail.
    func pause(limiting sender: UInt32) -> AccountRow.Pause? {
        guard self.core.turns.senders[sender].hasAllowance else { return nil }
        return self.records.accountRow(self.core.turns.senders[sender].sender.name)?.pause
    }

    /// The lane's deliveries that a pause holds: those that would be due without it, and those
    /// that their destination or provider stops anyway.
    func pausedCounts(of lane: LaneRow, at now: QueueTime) -> (due: Int, stopped: Int) {
        guard lane.ready > 0, self.core.turns.senders[lane.sender].isPaused else { return (0, 0) }
        let isDue =
            !self.core.destinations[lane.destination].isSuspended
            && self.throttleStop(of: lane.readyFirst, at: now) == nil
        return isDue ? (Int(lane.ready), 0) : (0, Int(lane.ready))
    }

    /// The paused accounts whose pause holds mail, with that mail, the fullest first.
    package var pausedAccounts: [(account: AccountRow, load: AccountLoad)] {
        guard self.core.turns.pausedSenders > 0 else { return [] }
        let rows = self.core.turns.senders.unordered.map { self.core.turns.senders[$0] }.filter(
            \.isPaused)
        return Set(rows.map(\.sender.name)).compactMap { self.records.activeAccount(named: $0) }
            .map { ($0, self.load(of: $0, $0.pause?.stream)) }
            .sorted { ($1.1.messages, $0.0.name) < ($0.1.messages, $1.0.name) }
    }

    /// The brake's pauses have this name as their author.
    package static let brakeName = "brake"

    /// Call at the end of each entry, when no delivery is between two lists.
    mutating func applyBrake() {
        self.pauseForKeyVolume()
        guard !self.statistics.brake.due.isEmpty else { return }
        let due = self.statistics.brake.due
        self.statistics.brake.due = []
        guard let now = self.records.wallTime else { return }
        let streams: [MailStream?] =
            self.level >= FeatureLevel.streamPauses ? [.bulk, .transactional] : [nil]
        for owner in due {
            for stream in streams {
                let finding = self.statistics.brake.brakeFinding(
                    of: owner, stream ?? .transactional, at: now, in: self.records)
                guard finding.pauses else { continue }
                self.pauseByBrake(owner, stream, reason: finding.text, at: now)
            }
        }
    }

    /// Pauses a customer's mail, unless an operator or the brake has paused that mail already.
    ///
    /// - Parameter stream: nil pauses all mail. So does a pause that replaces another one, since it
    ///   must release nothing.
    private mutating func pauseByBrake(
        _ owner: AccountID, _ stream: MailStream?, reason: String, at now: WallTime
    ) {
        guard owner.isCustomer, var account = self.records.activeAccount(owner) else { return }
        var pause = AccountRow.Pause(reason: reason, by: Self.brakeName, at: now)
        if let old = account.pause {
            guard old.isByPlatform || old.stream != nil && old.stream != stream else { return }
        } else if let stream {
            let record = self.statistics.brake.brakeRecord(of: owner, in: self.records)
            pause.stream = stream
            pause.earlierVolume = Int(clamping: record.busiestDay(of: stream.other, at: now))
        }
        account.pause = pause
        guard case .applied = self.change(TableBatch(put: account)) else { return }
        self.statistics.brake.warn(of: owner, reason, hasPaused: true, in: &self.records)
        var facts = ["account": owner.name, "reason": reason]
        facts["stream"] = pause.stream?.rawValue
        let audit = AuditRow(
            time: now, serial: owner.storedIndex, node: "", action: "pauseAccount",
            summary: "account paused", by: Self.brakeName, facts: facts)
        _ = self.change(TableBatch(put: audit))
    }

    /// Call at the end of each entry.
    mutating func pauseForKeyVolume() {
        guard !self.statistics.brake.keys.due.isEmpty else { return }
        let due = self.statistics.brake.keys.due
        self.statistics.brake.keys.due = []
        for surge in due {
            guard let key = self.records.row(APIKey.self, surge.key),
                let account = self.records.activeAccount(named: key.account)
            else { continue }
            let reason = "the key \(key.id) has sent to \(surge.text)"
            self.pauseByBrake(account.id, nil, reason: reason, at: surge.since)
        }
    }
}

extension QueueCore {
    // MARK: The sender's row.

    /// The sender of a message that has a delivery, which is counted. It must get a lane at once.
    mutating func sender(
        of envelope: Envelope, from client: String, bytes: UInt64, in records: ClusterRecords
    ) -> UInt32 {
        let sender = Sender(envelope, receivedFrom: client)
        let slot = self.turns.slot(of: sender.key)
        guard sender.isCounted else { return slot }
        if self.turns.senders[slot].load.messages == 0, sender.isAccount {
            self.turns.senders[slot].sender.isAccount = true
            if !sender.isCustomer { self.turns.ownSenders.insert(slot) }
            self.copyAccount(into: slot, in: records)
        }
        self.turns.senders[slot].load.messages += 1
        self.turns.senders[slot].load.bytes += bytes
        return slot
    }

    /// The last delivery of a message has ended.
    mutating func uncount(_ message: UInt32, in lane: UInt32) {
        let slot = self.turns.lanes[lane].sender
        self.countUse(of: message, by: slot, -1)
        guard
            self.turns.senders[slot].key.isCounted || self.messages[message].factTags.has(.account)
        else { return }
        self.turns.senders[slot].load.messages -= 1
        self.turns.senders[slot].load.bytes -= self.messages[message].sizes.original
        guard self.turns.senders[slot].load.messages == 0 else { return }
        self.setPaused(slot, false)
        guard self.turns.ownSenders.remove(slot) != nil else { return }
        // The mail of a user with the account's name may remain.
        self.turns.senders[slot].sender = self.turns.senders[slot].key
        self.turns.senders[slot].rate = nil
        self.turns.senders[slot].hasAllowance = false
        self.updateRing(sender: slot)
    }

    /// The slots are in a fixed order.
    func senderSlots(of account: AccountRow) -> [UInt32] {
        guard account.isOwn else {
            return MailStream.allCases.compactMap {
                self.turns.senders.find(Sender(customer: account.name, $0))
            }
        }
        return self.turns.ownSenders.filter { self.turns.senders[$0].key.name == account.name }
            .sorted()
    }

    /// Without a row, the limits that came with the mail apply.
    fileprivate mutating func copyAccount(into slot: UInt32, in records: ClusterRecords) {
        var row = self.turns.senders[slot]
        let account = records.accountRow(of: row.sender)
        row.sender.pool = account?.pool ?? row.key.pool
        row.sender.priority = account?.options.priority ?? row.key.priority
        row.hasAllowance = account?.pause?.allowance?.stream == row.key.stream
        row.sender.hasRate = row.hasAllowance || account.map { $0.rate != nil } ?? row.key.hasRate
        row.rate = account?.rate
        row.isParked = false
        self.turns.senders[slot] = row
        self.turns.setPlatform(account?.platform ?? "", of: slot)
        let isPaused = account.map { $0.pause?.stops(row.key.stream) == true || $0.life != .active }
        self.setPaused(slot, isPaused ?? false)
        self.updateRing(sender: slot)
    }

    private mutating func setPaused(_ slot: UInt32, _ isPaused: Bool) {
        guard self.turns.senders[slot].isPaused != isPaused else { return }
        self.turns.senders[slot].isPaused = isPaused
        self.turns.pausedSenders += isPaused ? 1 : -1
    }

    /// After a restore, which reads messages and tables in any order.
    mutating func copyAllAccounts(in records: ClusterRecords) {
        for slot in self.turns.senders.unordered.sorted()
        where self.turns.senders[slot].sender.isAccount {
            self.copyAccount(into: slot, in: records)
        }
    }
}

extension ClusterRecords {
    /// The row that a sender follows. `apply` refuses no late message of a deleted own account, so
    /// such a row must stop mail only while that mail is being dropped.
    fileprivate func accountRow(of sender: Sender) -> AccountRow? {
        guard sender.isAccount, let row = self.accountRow(sender.name),
            row.isOwn != sender.isCustomer
        else { return nil }
        let applies = !row.isOwn || row.life == .active || row.life == .dropping && row.dropsMail
        return applies ? row : nil
    }
}
