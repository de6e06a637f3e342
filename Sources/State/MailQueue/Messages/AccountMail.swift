// AccountMail.swift - the queued mail of managed accounts: quota, pause and limits.
//
// Rule      all mail of an account has one `SenderRow`, which counts it and copies the account's
//           row. So a pause or a new limit changes that one row, and no message.
// State     the counts and the copy follow from the replicated state, so `apply` may read them.
// See       Tables/ManagedAccount; Docs/Internals/Access.md#accounts.

package import Primitives
package import SMTP
import Tables

/// Messages with a delivery that has not ended, and their sizes as accepted.
package struct AccountLoad: Equatable, Sendable {
    package var messages: UInt64
    package var bytes: UInt64

    package init(messages: UInt64 = 0, bytes: UInt64 = 0) {
        (self.messages, self.bytes) = (messages, bytes)
    }

    /// `relay.max_queued_messages` and `_bytes` of the node that has taken a message.
    package init(queueLimitIn facts: Facts<MessageFact>) {
        self.init(
            messages: facts[number: .queueMessagesMax] ?? .max,
            bytes: facts[number: .queueBytesMax] ?? .max)
    }

    fileprivate func part(_ parts: UInt64) -> Self {
        Self(messages: max(1, self.messages / parts), bytes: max(1, self.bytes / parts))
    }

    fileprivate func isBelow(_ limit: Self) -> Bool {
        self.messages < limit.messages && self.bytes < limit.bytes
    }
}

package enum AccountQuota {
    /// Unless it has a quota of its own, an account gets one of this many parts of the queue.
    static let usualParts: UInt64 = 10
    /// One of this many parts of the queue is reserved for accounts that have little in it.
    static let reserveParts: UInt64 = 5
    /// "Little" is less than one of this many parts.
    static let smallParts: UInt64 = 1000

    package static func of(_ account: ManagedAccount, inQueueOf limit: AccountLoad) -> AccountLoad {
        let usual = limit.part(Self.usualParts)
        return AccountLoad(
            messages: account.messagesMax ?? usual.messages, bytes: account.bytesMax ?? usual.bytes)
    }
}

extension MailQueue {
    /// Nil unless it is active.
    package func managedAccount(named name: String) -> ManagedAccount? {
        self.accountRow(name).flatMap { $0.life == .active ? $0 : nil }
    }

    /// Nil unless this very account is active. A later one of its name does not count.
    func managedAccount(_ id: AccountID) -> ManagedAccount? {
        self.managedAccount(named: id.name).flatMap { $0.id == id ? $0 : nil }
    }

    /// A managed account's options are those of now. An `[[account]]`'s came with the message.
    package func accountOptions(of facts: Facts<MessageFact>) -> AccountOptions {
        guard facts.has(.managedAccount) else { return AccountOptions(carriedIn: facts) }
        return self.managedAccount(facts.account)?.options ?? AccountOptions()
    }

    private func accountRow(_ name: String) -> ManagedAccount? {
        self.tables.row(ManagedAccount.self, RowKey(name), at: self.time)
    }

    /// Its own mail.
    package func load(ofAccount name: String) -> AccountLoad {
        self.load(of: Sender(managed: name))
    }

    /// What counts towards its quota. Reports count too: if its own domain takes no mail, they
    /// would otherwise pile up without a limit.
    package func usedQuota(ofAccount name: String) -> AccountLoad {
        let (own, reports) = (self.load(ofAccount: name), self.load(of: Sender(reportsOn: name)))
        return AccountLoad(
            messages: own.messages + reports.messages, bytes: own.bytes + reports.bytes)
    }

    private func load(of sender: Sender) -> AccountLoad {
        self.turns.senders.find(sender).map { self.turns.senders[$0].load } ?? AccountLoad()
    }

    /// `report`, counted for the managed account of the message that it is about.
    func counted(_ report: Enqueue, about message: UInt32) -> Enqueue {
        guard self.entryLevel >= FeatureLevel.managedAccounts,
            self.tables.count(of: ManagedAccount.table) > 0,
            case let facts = self.messages[message].head.envelope.facts,
            facts.has(.managedAccount)
        else { return report }
        var report = report
        report.envelope.facts[bytes: .reportsOnAccount] = facts[bytes: .account]
        return report
    }

    /// Whether any mail is queued under this name: of an account, a user or a client.
    package func hasSender(named name: String) -> Bool {
        self.turns.senders.unordered.contains { self.turns.senders[$0].sender.name == name }
    }

    /// The managed accounts that use some of their quota, by name.
    package var accountsWithMail: [(account: ManagedAccount, used: AccountLoad)] {
        guard self.tables.count(of: ManagedAccount.table) > 0 else { return [] }
        let names = Set(self.turns.senders.unordered.map { self.turns.senders[$0].sender.name })
        var found: [(account: ManagedAccount, used: AccountLoad)] = []
        for name in names.sorted() {
            guard let account = self.managedAccount(named: name) else { continue }
            let used = self.usedQuota(ofAccount: name)
            if used.messages > 0 { found.append((account, used)) }
        }
        return found
    }

    /// The pools that managed accounts with queued mail name.
    package var poolsOfManagedAccounts: Set<String> {
        guard self.tables.count(of: ManagedAccount.table) > 0 else { return [] }
        let senders = self.turns.senders.unordered.map { self.turns.senders[$0].sender }
        return Set(senders.filter { $0.isManaged && !$0.pool.isEmpty }.map(\.pool))
    }

    /// Why a managed account may not queue another message. Nil for other mail.
    package func accountRefusal(of facts: Facts<MessageFact>) -> CommandResult.Refusal? {
        guard facts[number: .managedAccount] != nil else { return nil }
        guard let account = self.managedAccount(facts.account) else { return .accountGone }
        let own = self.usedQuota(ofAccount: account.name)
        let limit = AccountLoad(queueLimitIn: facts)
        guard own.isBelow(AccountQuota.of(account, inQueueOf: limit)) else { return .accountQuota }
        let reserve = limit.part(AccountQuota.reserveParts)
        let shared = AccountLoad(
            messages: limit.messages - min(limit.messages, reserve.messages),
            bytes: limit.bytes - min(limit.bytes, reserve.bytes))
        var all = AccountLoad(messages: UInt64(self.messages.count), bytes: self.sums.storedBytes)
        if self.level >= FeatureLevel.heldReports {
            let load: (messages: Int, storedBytes: UInt64) = self.load
            all = AccountLoad(messages: UInt64(load.messages), bytes: load.storedBytes)
        }
        return all.isBelow(shared) || own.isBelow(limit.part(AccountQuota.smallParts))
            ? nil : .accountQuota
    }

    // MARK: The sender's row.

    /// The sender of a message that has a delivery, which is counted. It must get a lane at once.
    mutating func sender(of envelope: Envelope, from client: String, bytes: UInt64) -> UInt32 {
        let slot = self.turns.slot(of: Sender(envelope, receivedFrom: client))
        guard self.turns.senders[slot].sender.isCounted else { return slot }
        if self.turns.senders[slot].load.messages == 0, self.turns.senders[slot].sender.isManaged {
            self.copyAccount(into: slot)
        }
        self.turns.senders[slot].load.messages += 1
        self.turns.senders[slot].load.bytes += bytes
        return slot
    }

    /// The pool that a new message will get. Empty: the default pool.
    func pool(of envelope: Envelope) -> String {
        guard self.nodes.contains(where: { !$0.sources.pools.isEmpty }) else { return "" }
        let sender = Sender(envelope, receivedFrom: "")
        return sender.isManaged ? self.accountRow(sender.name)?.pool ?? "" : sender.pool
    }

    /// The last delivery of a message has ended.
    mutating func uncount(_ message: UInt32, in lane: UInt32) {
        let slot = self.turns.lanes[lane].sender
        guard self.turns.senders[slot].sender.isCounted else { return }
        self.turns.senders[slot].load.messages -= 1
        self.turns.senders[slot].load.bytes -= self.messages[message].sizes.original
        if self.turns.senders[slot].load.messages == 0 { self.setPaused(slot, false) }
    }

    private mutating func copyAccount(into slot: UInt32) {
        let account = self.accountRow(self.turns.senders[slot].sender.name)
        var row = self.turns.senders[slot]
        (row.sender.pool, row.sender.priority) = (account?.pool ?? "", account?.priority ?? .normal)
        (row.rate, row.sender.hasRate) = (account?.rate, account?.rate != nil)
        row.isParked = false
        self.turns.senders[slot] = row
        self.setPaused(slot, account.map { $0.pause != nil || $0.life != .active } ?? false)
        self.updateRing(sender: slot)
    }

    private mutating func setPaused(_ slot: UInt32, _ isPaused: Bool) {
        guard self.turns.senders[slot].isPaused != isPaused else { return }
        self.turns.senders[slot].isPaused = isPaused
        self.turns.pausedSenders += isPaused ? 1 : -1
    }

    /// After a restore, which reads messages and tables in any order.
    mutating func copyAllAccounts() {
        for slot in self.turns.senders.unordered.sorted()
        where self.turns.senders[slot].sender.isManaged { self.copyAccount(into: slot) }
    }

    // MARK: Changes of accounts.

    /// Applies a batch of any tables, and what follows from its changes of accounts.
    mutating func change(_ batch: TableBatch, _ effects: inout [Effect]) -> TableResult {
        if let index = self.firstOrphan(in: batch) { return .conflict(index: UInt32(index)) }
        var (senders, resumed) = ([UInt32](), [AccountID]())
        for (index, change) in batch.changes.enumerated()
        where change.table == ManagedAccount.table.id {
            let old = self.tables.row(ManagedAccount.self, change.key, at: self.time)
            if let old, old.pause?.isByPlatform == false, self.account(in: change)?.pause == nil {
                resumed.append(old.id)
            }
            guard let name = old?.name ?? self.account(in: change)?.name,
                let slot = self.turns.senders.find(Sender(managed: name))
            else { continue }
            if let new = self.account(in: change), new.life != .active, !new.dropsMail {
                return .conflict(index: UInt32(index))
            }
            senders.append(slot)
        }
        let entry = EntryStamp(index: self.applied, time: self.time)
        let result = self.tables.apply(batch, level: self.entryLevel, in: entry)
        for owner in resumed where self.accountRow(owner.name)?.pause == nil {
            self.releaseBrake(of: owner)
        }
        for slot in senders {
            let wasPaused = self.turns.senders[slot].isPaused
            self.copyAccount(into: slot)
            if !wasPaused, self.turns.senders[slot].isPaused { self.recall(sender: slot, &effects) }
        }
        return result
    }

    /// The first change that would add a row for a deleted account. Otherwise: 1 A request is under
    /// way. 2 Its account is deleted, with all rows. 3 The row is stored. 4 A later account of the
    /// name has it.
    private func firstOrphan(in batch: TableBatch) -> Int? {
        guard self.tables.count(of: ManagedAccount.table) > 0 else { return nil }
        return batch.changes.firstIndex { change in
            guard let (table, owner) = Self.owner(of: change),
                let account = self.tables.row(ManagedAccount.self, owner, at: self.time)
            else { return false }
            return account.life != .active
                && self.tables.info(in: table, change.key, at: self.time) == nil
        }
    }

    /// Nil unless the change puts a row that an account may own.
    private static func owner(of change: TableBatch.Change) -> (Table, account: RowKey)? {
        guard let value = change.value else { return nil }
        guard change.table == APIKey.table.id else {
            let table = ManagedAccount.ownedTables.first { $0.id == change.table }
            return table.map { ($0, change.key.owner) }
        }
        do {
            return (APIKey.table, RowKey(try APIKey(key: change.key, value: value).account))
        } catch {
            return nil  // the tables refuse its batch as `invalid`
        }
    }

    private func account(in change: TableBatch.Change) -> ManagedAccount? {
        guard let value = change.value else { return nil }
        do {
            return try ManagedAccount(key: change.key, value: value)
        } catch {
            return nil  // the tables refuse its batch as `invalid`
        }
    }

    /// Asks the nodes to give back the sender's leases that they have not begun.
    private func recall(sender: UInt32, _ effects: inout [Effect]) {
        for session in self.sessions {
            var (found, slot) = ([DeliveryID](), session.leaseFirst)
            while slot != Slot.none {
                let row = self.deliveries[slot]
                if self.turns.lanes[row.lane].sender == sender { found.append(self.id(of: slot)) }
                slot = row.next
            }
            effects += found.sorted().map { .recalled($0, session.id) }
        }
    }

    // MARK: The pause.

    /// Whether the delivery's account is paused, or being deleted.
    func isPaused(_ delivery: UInt32) -> Bool {
        self.turns.pausedSenders > 0
            && self.turns.senders[self.turns.lanes[self.deliveries[delivery].lane].sender].isPaused
    }

    /// What operators see as the last reply of a delivery that `isPaused`.
    func pauseReply(of delivery: UInt32) -> Reply {
        let sender = self.turns.lanes[self.deliveries[delivery].lane].sender
        let name = self.turns.senders[sender].sender.name
        let reason = self.accountRow(name)?.pause?.reason ?? "it is being deleted"
        let text = "Account \(name) is paused" + (reason.isEmpty ? "" : ": \(reason)")
        return Reply(451, EnhancedCode(4, 7, 1), text)
    }

    /// The lane's deliveries that a pause holds: those that would be due without it, and those
    /// that their destination or site stops anyway.
    func pausedCounts(of lane: LaneRow, at now: QueueTime) -> (due: Int, stopped: Int) {
        guard lane.ready > 0, self.turns.senders[lane.sender].isPaused else { return (0, 0) }
        let isDue =
            !self.destinations[lane.destination].isSuspended
            && self.paceStop(of: lane.readyFirst, at: now) == nil
        return isDue ? (Int(lane.ready), 0) : (0, Int(lane.ready))
    }

    /// The paused accounts that have mail, the fullest first.
    package var pausedAccounts: [(account: ManagedAccount, load: AccountLoad)] {
        guard self.turns.pausedSenders > 0 else { return [] }
        return self.turns.senders.unordered.map { self.turns.senders[$0] }.filter(\.isPaused)
            .compactMap { row in self.managedAccount(named: row.sender.name).map { ($0, row.load) }
            }
            .sorted { ($1.1.messages, $0.0.name) < ($0.1.messages, $1.0.name) }
    }
}
