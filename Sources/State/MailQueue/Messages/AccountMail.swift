// AccountMail.swift - the queued mail of managed accounts: counts, pause and limits.
//
// Rule      each stream of an account has one `SenderRow`, which counts it and copies the
//           account's row. So a pause or a new limit changes three rows, and no message.
// State     the counts and the copy follow from the replicated state, so `apply` may read them.
// See       Tables/AccountRow; Docs/Internals/Access.md#accounts.

import Primitives
package import QueueModel
import SMTP
import Tables

extension MailQueue {
    /// `report`, counted for the managed account of the message that it is about.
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

    /// Whether any mail is queued under this name: of an account, a user or a client.
    package func hasSender(named name: String) -> Bool {
        self.core.turns.senders.unordered.contains {
            self.core.turns.senders[$0].sender.name == name
        }
    }

    /// The managed accounts that use some of their quota, by name.
    package var accountsWithMail: [(account: AccountRow, used: AccountLoad)] {
        guard self.records.tables.count(of: AccountRow.table) > 0 else { return [] }
        let names = Set(
            self.core.turns.senders.unordered.map { self.core.turns.senders[$0].sender.name })
        var found: [(account: AccountRow, used: AccountLoad)] = []
        for name in names.sorted() {
            guard let account = self.records.activeAccount(named: name) else { continue }
            let used = self.usedQuota(ofAccount: name)
            if used.messages > 0 { found.append((account, used)) }
        }
        return found
    }

    /// The pools that managed accounts with queued mail name.
    package var poolsOfManagedAccounts: Set<String> {
        guard self.records.tables.count(of: AccountRow.table) > 0 else { return [] }
        let senders = self.core.turns.senders.unordered.map { self.core.turns.senders[$0].sender }
        return Set(senders.filter { $0.isCustomer && !$0.pool.isEmpty }.map(\.pool))
    }

    /// The pool that a new message will get. Empty: the default pool.
    func pool(of envelope: Envelope) -> String {
        guard self.roster.nodes.contains(where: { !$0.sources.pools.isEmpty }) else { return "" }
        let sender = Sender(envelope, receivedFrom: "")
        return sender.isCustomer ? self.records.accountRow(sender.name)?.pool ?? "" : sender.pool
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
            guard let name = old?.name ?? self.records.account(in: change)?.name else { continue }
            let slots = MailStream.allCases.compactMap {
                self.core.turns.senders.find(Sender(managed: name, $0))
            }
            guard !slots.isEmpty else { continue }
            if let new = self.records.account(in: change), new.life != .active, !new.dropsMail {
                return .conflict(index: UInt32(index))
            }
            senders += slots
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
        let reason = self.records.accountRow(name)?.pause?.reason ?? "it is being deleted"
        let text = "Account \(name) is paused" + (reason.isEmpty ? "" : ": \(reason)")
        return Reply(451, EnhancedCode(4, 7, 1), text)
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

    /// The paused accounts that have mail, the fullest first.
    package var pausedAccounts: [(account: AccountRow, load: AccountLoad)] {
        guard self.core.turns.pausedSenders > 0 else { return [] }
        let rows = self.core.turns.senders.unordered.map { self.core.turns.senders[$0] }.filter(
            \.isPaused)
        return Set(rows.map(\.sender.name)).compactMap { self.records.activeAccount(named: $0) }
            .map { ($0, self.load(ofAccount: $0.name)) }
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
        for owner in due {
            guard let now = self.records.wallTime,
                case let finding = self.statistics.brake.brakeFinding(
                    of: owner, at: now, in: self.records), finding.pauses
            else { continue }
            self.pauseByBrake(owner, reason: finding.text, at: now)
        }
    }

    /// Pauses a managed account, unless an operator or the brake has paused the account already.
    mutating func pauseByBrake(
        _ owner: AccountID, reason: String, at now: WallTime
    ) {
        guard var account = self.records.activeAccount(owner), account.pause?.isByPlatform ?? true
        else {
            return
        }
        account.pause = AccountRow.Pause(reason: reason, by: Self.brakeName, at: now)
        guard case .applied = self.change(TableBatch(put: account)) else { return }
        self.statistics.brake.warn(of: owner, reason, hasPaused: true, in: &self.records)
        let audit = AuditRow(
            time: now, serial: owner.storedIndex, node: "", action: "pauseAccount",
            summary: "account paused", by: Self.brakeName,
            facts: ["account": owner.name, "reason": reason])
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
            self.pauseByBrake(account.id, reason: reason, at: surge.since)
        }
    }
}

extension QueueCore {
    // MARK: The sender's row.

    /// The sender of a message that has a delivery, which is counted. It must get a lane at once.
    mutating func sender(
        of envelope: Envelope, from client: String, bytes: UInt64, in records: ClusterRecords
    ) -> UInt32 {
        let slot = self.turns.slot(of: Sender(envelope, receivedFrom: client))
        self.turns.senders[slot].hasAccount = envelope.facts.has(.account)
        guard self.turns.senders[slot].sender.isCounted else { return slot }
        if self.turns.senders[slot].load.messages == 0, self.turns.senders[slot].sender.isCustomer {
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
        guard self.turns.senders[slot].sender.isCounted else { return }
        self.turns.senders[slot].load.messages -= 1
        self.turns.senders[slot].load.bytes -= self.messages[message].sizes.original
        if self.turns.senders[slot].load.messages == 0 { self.setPaused(slot, false) }
    }

    fileprivate mutating func copyAccount(into slot: UInt32, in records: ClusterRecords) {
        let account = records.accountRow(self.turns.senders[slot].sender.name)
        var row = self.turns.senders[slot]
        (row.sender.pool, row.sender.priority) = (account?.pool ?? "", account?.priority ?? .normal)
        (row.rate, row.sender.hasRate) = (account?.rate, account?.rate != nil)
        row.isParked = false
        self.turns.senders[slot] = row
        self.turns.setPlatform(account?.platform ?? "", of: slot)
        self.setPaused(slot, account.map { $0.pause != nil || $0.life != .active } ?? false)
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
        where self.turns.senders[slot].sender.isCustomer {
            self.copyAccount(into: slot, in: records)
        }
    }
}
