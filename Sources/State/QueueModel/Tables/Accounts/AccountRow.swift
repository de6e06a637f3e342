// AccountRow.swift - the table of the accounts.
//
// Order     active, then `dropping` while its mail and rows are removed, then `deleted`. Only then
//           may the name be used again, and the new account has another `createdIndex`.
// See       Messages/AccountMail; Docs/Internals/Access.md#accounts.

package import Primitives
package import SMTP
package import Settings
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

    private static let plainOptions: AccountOptions = {
        var options = AccountOptions()
        options.complaints = .bulk
        return options.resolved
    }()

    /// Raw values are stored.
    package enum Life: UInt8, Sendable {
        case active = 0
        /// Deleted; its mail and its rows in other tables are being removed.
        case dropping = 1
        case deleted = 2
    }

    package struct Pause: Equatable, Sendable {
        /// An account without earlier mail can still send this many password resets a day.
        private static let allowanceLeast = 50

        package var reason: String
        /// An operator, or the part of the cluster that has set it.
        package var by: String
        package var at: WallTime
        /// Only such a pause can be ended by a platform. Its end does not release the brake.
        package var isByPlatform = false
        /// The brake has paused only this stream. Nil means that all mail is paused.
        package var stream: MailStream?
        /// The recipients of the other stream on its busiest day in the week before the pause.
        package var earlierVolume = 0

        package init(reason: String, by: String, at: WallTime) {
            (self.reason, self.by, self.at) = (reason, by, at)
        }

        package func stops(_ stream: MailStream) -> Bool { self.stream ?? stream == stream }

        /// The stream that goes on, and the recipients a day to which it is limited. Without the
        /// limit, a sender could evade the pause by marking its mail as that stream.
        package var allowance: (stream: MailStream, recipients: Int)? {
            self.stream.map { ($0.other, max(Self.allowanceLeast, self.earlierVolume)) }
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
    /// An own account that was a customer has this flag too, and the customer's index.
    package var keepsSuppressions = false
    /// These are always `resolved`.
    package var options = AccountRow.plainOptions
    /// An `[[account]]` of the settings decides the options.
    package var isDeclared = false
    /// Its declaration was removed. It sends no new mail, and its keys fail.
    package var isDisabled = false
    package var pause: Pause?
    /// An operator has set its limits, so its platform cannot change them.
    package var hasFixedLimits = false
    /// A platform has chosen its name, so it is no successor of an own account of that name.
    package var isMadeByPlatform = false
    /// This stays true after `senders` is cleared, since unsubscribes can arrive at any later time.
    package var hasHadSenders = false
    /// It is an own account, but nobody has stated `own`; see `AccountKind`.
    package var isOwnByDefault = false
    package private(set) var expiry: QueueTime?

    package init(name: String, createdAt: WallTime) {
        (self.name, self.createdAt) = (name, createdAt)
    }

    /// - Parameter table: one of `ownedTables`, or that of the keys.
    package func mayHaveRows(in table: Table) -> Bool {
        self.life == .active
            || self.keepsSuppressions && Self.listTables.contains { $0.id == table.id }
    }

    /// Turns a deleted customer into an own account with its suppression list and its links.
    package var asOwnSuccessor: Self {
        var row = Self(name: self.name, createdAt: self.createdAt)
        row.createdIndex = self.createdIndex
        row.keepsSuppressions = true
        return row
    }

    /// Only a row that was read from the table has its index.
    package var id: AccountID {
        self.isOwn ? .own(self.name) : .customer(self.name, createdIndex: self.createdIndex)
    }

    package var isOwn: Bool { self.options.own == true }
    package var rate: AccountRate? { self.options.rate }
    package var pool: String { self.options.pool }
    /// The platform that it belongs to, or an empty text.
    package var platform: String { self.options.platform }
    package var senders: AllowedSenders { AllowedSenders(self.options.senders) }
}

extension AccountRow: TableRow {
    package static let table = Table(
        id: 35, name: "accounts", level: FeatureLevel.accounts, rowsMax: 100_000,
        kind: .resident(bytesMax: 64 << 20), expires: true, backup: .included)

    /// The stored tags, besides those of `AccountOption`.
    private enum Tag {
        static let createdIndex: UInt8 = 1, createdAt: UInt8 = 2, life: UInt8 = 3
        static let pauseReason: UInt8 = 11, pauseBy: UInt8 = 12, pauseAt: UInt8 = 13
        static let expiry: UInt8 = 15, pauseIsByPlatform: UInt8 = 41
        static let pauseStream: UInt8 = 53, pauseEarlierVolume: UInt8 = 54
        static let flags: [(UInt8, any WritableKeyPath<AccountRow, Bool> & Sendable)] = [
            (4, \.dropsMail), (40, \.hasFixedLimits), (42, \.keepsSuppressions),
            (43, \.isMadeByPlatform), (45, \.hasHadSenders), (51, \.isDeclared), (52, \.isDisabled),
            (59, \.isOwnByDefault),
        ]
    }

    package var key: RowKey { RowKey(self.name) }

    package var evictionOrder: QueueTime? { self.expiry }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        if self.keepsSuppressions { return self }
        var row = self
        let isSame = old.map { $0.life != .deleted && $0.isOwn == self.isOwn } == true
        row.createdIndex = isSame ? old?.createdIndex ?? 0 : entry.index
        row.expiry = self.life == .deleted ? entry.time + Self.tombstoneLifetime : nil
        return row
    }

    private var fields: AccountFields {
        var fields = AccountFields()
        fields[number: Tag.createdIndex] = Int(clamping: self.createdIndex)
        fields[number: Tag.createdAt] = Int(self.createdAt.milliseconds)
        fields[number: Tag.life] = Int(self.life.rawValue)
        fields[text: Tag.pauseReason] = self.pause?.reason
        fields[text: Tag.pauseBy] = self.pause?.by
        fields[number: Tag.pauseAt] = self.pause.map { Int($0.at.milliseconds) }
        fields[number: Tag.pauseIsByPlatform] = self.pause?.isByPlatform == true ? 1 : nil
        if let pause = self.pause, let stream = pause.stream {
            fields[text: Tag.pauseStream] = stream.rawValue
            fields[number: Tag.pauseEarlierVolume] = pause.earlierVolume
        }
        fields[number: Tag.expiry] = self.expiry.map { Int(clamping: $0.milliseconds) }
        for (tag, path) in Tag.flags where self[keyPath: path] { fields[number: tag] = 1 }
        for option in AccountOption.all { option.store(self.options, &fields) }
        return fields
    }

    package func encode(into writer: inout ByteWriter) { self.fields.encode(into: &writer) }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let fields = try AccountFields(from: &reader)
        func time(_ tag: UInt8) -> WallTime {
            WallTime(milliseconds: Int64(fields[number: tag] ?? 0))
        }
        self.init(name: try key.text(), createdAt: time(Tag.createdAt))
        let (reason, by) = (fields[text: Tag.pauseReason] ?? "", fields[text: Tag.pauseBy] ?? "")
        guard let life = Life(rawValue: UInt8(clamping: fields[number: Tag.life] ?? 0)),
            AccountOption.all.allSatisfy({ $0.load(fields, &self.options) }),
            [self.pool, self.platform, reason, by].allSatisfy({ $0.utf8.count <= Self.textBytesMax }
            )
        else { throw .outOfRange("account") }
        self.life = life
        self.createdIndex = UInt64(fields[number: Tag.createdIndex] ?? 0)
        if fields.has(Tag.pauseAt) {
            self.pause = Pause(reason: reason, by: by, at: time(Tag.pauseAt))
            self.pause?.isByPlatform = fields.has(Tag.pauseIsByPlatform)
            self.pause?.stream = fields[text: Tag.pauseStream].flatMap(MailStream.init(rawValue:))
            self.pause?.earlierVolume = fields[number: Tag.pauseEarlierVolume] ?? 0
        }
        self.expiry = fields[number: Tag.expiry].map { QueueTime(milliseconds: UInt64($0)) }
        for (tag, path) in Tag.flags { self[keyPath: path] = fields.has(tag) }
    }
}

extension ResidentRows<AccountRow> {
    /// Returns nil if the account is gone. Until a declared account is stored, only the settings
    /// have its options.
    package func options(of id: AccountID, declared: [String: AccountOptions]) -> AccountOptions? {
        if let row = self[RowKey(id.name)], row.life == .active, row.id == id { return row.options }
        return id.isCustomer ? nil : declared[id.name]
    }
}

extension ClusterRecords {
    /// Nil unless it is active.
    package func activeAccount(named name: String) -> AccountRow? {
        self.accountRow(name).flatMap { $0.life == .active ? $0 : nil }
    }

    /// Returns whether this is one of several customers.
    package func isOneOfSeveralCustomers(_ name: String) -> Bool {
        self.tables.count(of: AccountRow.table) > 1 && self.accountRow(name)?.isOwn == false
    }

    /// Nil unless this very account is active. A later one of its name does not count.
    package func activeAccount(_ id: AccountID) -> AccountRow? {
        self.activeAccount(named: id.name).flatMap { $0.id == id ? $0 : nil }
    }

    /// Whether bounces and delays of the message are only events. A message of an own account
    /// carries that option, for the time when the account has no row.
    package func reportsAsEvents(_ facts: Facts<MessageFact>) -> Bool {
        self.activeAccount(facts.account).map { $0.options.reports == .events }
            ?? CarriedOptions(in: facts).contains(.reportsAsEvents)
    }

    /// Whether this very customer is gone, and has left its suppression list.
    package func hasLeftList(_ id: AccountID) -> Bool {
        self.accountRow(id.name).map { $0.keepsSuppressions && $0.createdIndex == id.createdIndex }
            ?? false
    }

    /// Whether this is a former own account whose name a platform has taken for a customer.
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
