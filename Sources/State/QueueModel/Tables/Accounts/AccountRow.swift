// AccountRow.swift - the table of the managed accounts.
//
// Order     active, then `dropping` while its mail and rows are removed, then `deleted`. Only then
//           may the name be used again, and the new account has another `createdIndex`.
// See       Messages/AccountMail; Docs/Internals/Access.md#accounts.

package import Primitives
package import SMTP
package import Tables

package struct AccountRow: Equatable, Sendable {
    package static let textBytesMax = 1000
    /// The tables whose keys begin with the name of an account. A deletion empties them of it.
    package static let ownedTables: [Table] = [
        SigningDomain.table,
        AccountSuppression.table, AccountFirstBounce.table, ClearedBounce.table, LiftedEntry.table,
        ReportForReview.table, ReportForReviewContent.table, AddressKeys.table,
        OwnedIdempotencyRow.table,
        // The leader removes their progress.
        AccountWebhook.table,
    ]
    private static let listTables = [
        AccountSuppression.table, LiftedEntry.table, AddressKeys.table,
    ]
    /// Longer than any request that may still add a row of the deleted account.
    private static let tombstoneLifetime = Duration.seconds(86_400)

    /// Raw values are stored.
    package enum Life: UInt8, Sendable {
        case active = 0
        /// Deleted; its mail and its rows in other tables are being removed.
        case dropping = 1
        case deleted = 2
    }

    package struct Pause: Equatable, Sendable {
        package var reason: String
        /// An operator, or the part of the cluster that has set it.
        package var by: String
        package var at: WallTime
        /// Only such a pause can be ended by a platform. Its end does not release the brake.
        package var isByPlatform = false

        package init(reason: String, by: String, at: WallTime) {
            (self.reason, self.by, self.at) = (reason, by, at)
        }
    }

    package let name: String
    /// The log index of its creation. Earlier events under this name are not its own.
    package private(set) var createdIndex: UInt64 = 0
    package let createdAt: WallTime
    package var life = Life.active
    /// Whether its deletion may discard queued mail. If not, `apply` refuses it while there is any.
    package var dropsMail = false
    /// Its sender has moved, so its deletion leaves its suppression list, its links and this row.
    package var keepsSuppressions = false
    package var rate: AccountRate?
    /// Empty: the default pool.
    package var pool = ""
    package var priority = Priority.normal
    /// Its quota in the queue. Nil: `AccountQuota` has the default.
    package var messagesMax: UInt64?
    package var bytesMax: UInt64?
    package var pause: Pause?
    package var suppressesBadMailboxes = true
    /// With `[feedback]`: whether its mail gets our return address.
    package var replacesSender = true
    /// Whether bounces that come to that address are passed on by mail.
    package var forwardsBounces = true
    package var options = AccountOptions()
    /// The platform that it belongs to. Empty: only the operator's.
    package var platform = ""
    /// An operator has set its limits, so its platform cannot change them.
    package var hasFixedLimits = false
    /// A platform has chosen its name, so it is no successor of an `[[account]]` of that name.
    package var isMadeByPlatform = false
    /// The operator lets its `manage` keys show and erase addresses; see `ErasingCustomer`.
    package var handlesPersonalData = false
    package var senders = AllowedSenders()
    /// This stays true after `senders` is cleared, since unsubscribes can arrive at any later time.
    package var hasHadSenders = false
    package private(set) var expiry: QueueTime?

    package init(name: String, createdAt: WallTime) {
        (self.name, self.createdAt) = (name, createdAt)
    }

    /// - Parameter table: one of `ownedTables`, or that of the keys.
    package func mayHaveRows(in table: Table) -> Bool {
        self.life == .active
            || self.keepsSuppressions && Self.listTables.contains { $0.id == table.id }
    }

    /// Only a row that was read from the table has its index.
    package var id: AccountID { .customer(self.name, createdIndex: self.createdIndex) }
}

extension AccountRow: TableRow {
    package static let table = Table(
        id: 35, name: "accounts", level: FeatureLevel.accounts, rowsMax: 100_000,
        kind: .resident(bytesMax: 64 << 20), expires: true, backup: .included)

    /// Tags are stored. A later member takes a new one, and older nodes could skip it.
    private enum Member: UInt8 {
        case createdIndex = 1, createdAt, life, dropsMail, rateCount, rateSpan, pool, priority
        case messagesMax, bytesMax, pauseReason, pauseBy, pauseAt, keepsBadMailboxes, expiry
        case keepsSender = 24, declinesBounces
        case reportsAsEvents = 30, skipsSuppressed, complaintsStopAll, keepsSubjects, keepContent
        case keepContentBytes, platform
        case hasFixedLimits = 40, pauseIsByPlatform, keepsSuppressions, isMadeByPlatform
        case senders = 44, hasHadSenders
        case handlesPersonalData = 50
    }

    package var key: RowKey { RowKey(self.name) }

    package var evictionOrder: QueueTime? { self.expiry }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        if self.keepsSuppressions { return self }
        var row = self
        row.createdIndex =
            old.flatMap { $0.life == .deleted ? nil : $0.createdIndex } ?? entry.index
        row.expiry = self.life == .deleted ? entry.time + Self.tombstoneLifetime : nil
        return row
    }

    package func encode(into writer: inout ByteWriter) {
        var facts = Facts<Member>()
        facts[number: .createdIndex] = self.createdIndex
        facts[number: .createdAt] = UInt64(clamping: self.createdAt.milliseconds)
        facts[number: .life] = UInt64(self.life.rawValue)
        facts[number: .dropsMail] = self.dropsMail ? 1 : nil
        facts[number: .keepsSuppressions] = self.keepsSuppressions ? 1 : nil
        facts[number: .rateCount] = self.rate.map { UInt64(clamping: $0.count) }
        facts[number: .rateSpan] = self.rate.map { UInt64(clamping: $0.per.inMilliseconds) }
        facts[text: .pool] = self.pool
        facts[number: .priority] = UInt64(self.priority.rawValue)
        facts[number: .messagesMax] = self.messagesMax
        facts[number: .bytesMax] = self.bytesMax
        facts[text: .pauseReason] = self.pause?.reason
        facts[text: .pauseBy] = self.pause?.by
        facts[number: .pauseAt] = self.pause.map { UInt64(clamping: $0.at.milliseconds) }
        facts[number: .keepsBadMailboxes] = self.suppressesBadMailboxes ? nil : 1
        facts[number: .keepsSender] = self.replacesSender ? nil : 1
        facts[number: .declinesBounces] = self.forwardsBounces ? nil : 1
        facts[number: .hasFixedLimits] = self.hasFixedLimits ? 1 : nil
        facts[number: .isMadeByPlatform] = self.isMadeByPlatform ? 1 : nil
        facts[number: .pauseIsByPlatform] = self.pause?.isByPlatform == true ? 1 : nil
        facts[number: .handlesPersonalData] = self.handlesPersonalData ? 1 : nil
        facts[number: .expiry] = self.expiry?.milliseconds
        let options = self.options
        facts[number: .reportsAsEvents] = options.reportsAsEvents ? 1 : nil
        facts[number: .skipsSuppressed] = options.skipsSuppressed ? 1 : nil
        facts[number: .complaintsStopAll] = options.complaintsStopAll ? 1 : nil
        facts[number: .keepsSubjects] = options.keepsSubjects.map { $0 ? 1 : 0 }
        facts[number: .keepContent] = options.keepContent.map {
            UInt64(clamping: $0.inMilliseconds)
        }
        facts[number: .keepContentBytes] = options.keepContentBytes
        facts[text: .platform] = self.platform.isEmpty ? nil : self.platform
        facts[text: .senders] = self.senders.entries.isEmpty ? nil : self.senders.text
        facts[number: .hasHadSenders] = self.hasHadSenders ? 1 : nil
        facts.encode(into: &writer)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let facts = try Facts<Member>(from: &reader)
        func number(_ tag: Member) -> Int64? { facts[number: tag].map { Int64(min($0, 1 << 50)) } }
        self.init(name: try key.text(), createdAt: WallTime(milliseconds: number(.createdAt) ?? 0))
        let texts = [Member.pool, .pauseReason, .pauseBy, .platform].map { facts[text: $0] ?? "" }
        guard let life = Life(rawValue: UInt8(clamping: number(.life) ?? 0)),
            let priority = Priority(rawValue: UInt8(clamping: number(.priority) ?? 0)),
            texts.allSatisfy({ $0.utf8.count <= Self.textBytesMax })
        else { throw .outOfRange("account") }
        (self.life, self.priority, self.pool) = (life, priority, texts[0])
        self.createdIndex = facts[number: .createdIndex] ?? 0
        self.dropsMail = facts.has(.dropsMail)
        self.keepsSuppressions = facts.has(.keepsSuppressions)
        if let count = number(.rateCount), let span = number(.rateSpan) {
            self.rate = AccountRate(count: Int(max(1, count)), per: .milliseconds(span))
        }
        (self.messagesMax, self.bytesMax) = (facts[number: .messagesMax], facts[number: .bytesMax])
        self.pause = number(.pauseAt).map {
            Pause(reason: texts[1], by: texts[2], at: WallTime(milliseconds: $0))
        }
        self.suppressesBadMailboxes = !facts.has(.keepsBadMailboxes)
        self.replacesSender = !facts.has(.keepsSender)
        self.forwardsBounces = !facts.has(.declinesBounces)
        self.options.reportsAsEvents = facts.has(.reportsAsEvents)
        self.options.skipsSuppressed = facts.has(.skipsSuppressed)
        self.options.complaintsStopAll = facts.has(.complaintsStopAll)
        self.options.keepsSubjects = number(.keepsSubjects).map { $0 != 0 }
        self.options.keepContent = number(.keepContent).map { .milliseconds($0) }
        self.options.keepContentBytes = facts[number: .keepContentBytes]
        self.platform = texts[3]
        if let text = facts[text: .senders] {
            self.senders = AllowedSenders(
                text.utf8.split(separator: 0x20).compactMap { String($0) })
        }
        self.hasHadSenders = facts.has(.hasHadSenders)
        self.hasFixedLimits = facts.has(.hasFixedLimits)
        self.isMadeByPlatform = facts.has(.isMadeByPlatform)
        self.pause?.isByPlatform = facts.has(.pauseIsByPlatform)
        self.handlesPersonalData = facts.has(.handlesPersonalData)
        self.expiry = number(.expiry).map { QueueTime(milliseconds: UInt64($0)) }
    }
}

extension ClusterRecords {
    /// Nil unless it is active.
    package func activeAccount(named name: String) -> AccountRow? {
        self.accountRow(name).flatMap { $0.life == .active ? $0 : nil }
    }

    /// Returns whether this is one of several managed accounts.
    package func isOneOfSeveralCustomers(_ name: String) -> Bool {
        self.tables.count(of: AccountRow.table) > 1 && self.accountRow(name) != nil
    }

    /// Nil unless this very account is active. A later one of its name does not count.
    package func activeAccount(_ id: AccountID) -> AccountRow? {
        self.activeAccount(named: id.name).flatMap { $0.id == id ? $0 : nil }
    }

    /// A managed account's options are those of now. An `[[account]]`'s came with the message.
    package func accountOptions(of facts: Facts<MessageFact>) -> AccountOptions {
        guard facts.has(.customerIndex) else { return AccountOptions(carriedIn: facts) }
        return self.activeAccount(facts.account)?.options ?? AccountOptions()
    }

    /// Whether this very account is deleted, and has left its suppression list.
    package func hasLeftList(_ id: AccountID) -> Bool {
        self.accountRow(id.name).map { $0.keepsSuppressions && $0.id == id } ?? false
    }

    /// Whether this is a former `[[account]]` whose name a platform has taken for a customer.
    package func hasLostName(_ id: AccountID) -> Bool {
        !id.isCustomer && self.activeAccount(named: id.name)?.isMadeByPlatform == true
    }

    package func accountRow(_ name: String) -> AccountRow? {
        self.row(AccountRow.self, RowKey(name))
    }

    /// The first change that would add a row for a deleted account. Otherwise: 1 A request is under
    /// way. 2 Its account is deleted, with all rows. 3 The row is stored. 4 A later account of the
    /// name has it.
    package func firstOrphan(in batch: TableBatch) -> Int? {
        guard self.tables.count(of: AccountRow.table) > 0 else { return nil }
        return batch.changes.firstIndex { change in
            guard let (table, owner) = Self.owner(of: change),
                let account = self.row(AccountRow.self, owner)
            else { return false }
            return !account.mayHaveRows(in: table)
                && self.info(in: table, change.key) == nil
        }
    }

    /// Nil unless the change puts a row that an account may own.
    private static func owner(of change: TableBatch.Change) -> (Table, account: RowKey)? {
        guard let value = change.value else { return nil }
        guard change.table == APIKey.table.id else {
            let table = AccountRow.ownedTables.first { $0.id == change.table }
            return table.map { ($0, change.key.owner) }
        }
        do {
            return (APIKey.table, RowKey(try APIKey(key: change.key, value: value).account))
        } catch {
            return nil  // the tables refuse its batch as `invalid`
        }
    }

    package func account(in change: TableBatch.Change) -> AccountRow? {
        guard let value = change.value else { return nil }
        do {
            return try AccountRow(key: change.key, value: value)
        } catch {
            return nil  // the tables refuse its batch as `invalid`
        }
    }
}
