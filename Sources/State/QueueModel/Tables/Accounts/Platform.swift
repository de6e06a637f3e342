// Platform.swift - the table of platforms, and the limits within which each makes accounts.
//
// Order     a platform's first key makes its row, which outlasts all its keys.
// Never     read by `apply`.
// See       Docs/Internals/Access.md#platforms.

package import Primitives
import SMTP
import Settings
package import Tables

package struct Platform: Equatable, Sendable {
    package static let poolsMax = 50

    package let name: String
    package var accountsMax = 1000
    /// New accounts get the first. An empty name is the default pool.
    package var pools = [""]
    /// These four are the most that one account may have. Without a quota, the default is the most.
    package var rate: AccountRate?
    package var priority = Priority.normal
    package var messagesMax: UInt64?
    package var bytesMax: UInt64?
    /// Each new account changes the row, so two requests cannot both take the last place.
    package var accountsMade: UInt64 = 0
    /// The operator lets its keys show and erase addresses; see `ErasingCustomer`.
    package var handlesPersonalData = false

    package init(name: String) { self.name = name }

    /// The account with all that exceeds the platform's limits cut down to them.
    package func fitted(_ given: AccountRow, inQueueOf limit: AccountLoad) -> AccountRow {
        var (account, largest) = (given, given)
        if !self.pools.contains(account.pool) { account.options.pool = self.pools.first ?? "" }
        if given.options.priority.rawValue > self.priority.rawValue {
            account.options.priority = self.priority
        }
        if let rate, account.rate?.isFaster(than: rate) ?? true { account.options.rate = rate }
        largest.options.messagesMax = self.messagesMax.map(Int.init(clamping:))
        largest.options.bytesMax = self.bytesMax.map(Int.init(clamping:))
        let quota = AccountQuota.of(given, inQueueOf: limit)
        let most = AccountQuota.of(largest, inQueueOf: limit)
        if quota.messages > most.messages {
            account.options.messagesMax = largest.options.messagesMax
        }
        if quota.bytes > most.bytes { account.options.bytesMax = largest.options.bytesMax }
        return account
    }
}

extension AccountRate {
    fileprivate func isFaster(than other: Self) -> Bool {
        Double(self.count) * Double(other.per.inMilliseconds)
            > Double(other.count) * Double(self.per.inMilliseconds)
    }
}

extension Platform: TableRow {
    package static let table = Table(
        id: 76, name: "platforms", level: FeatureLevel.roles, rowsMax: 1000,
        kind: .resident(bytesMax: 4 << 20), backup: .included)

    /// Tags are stored.
    private enum Member: UInt8 {
        case accountsMax = 1, pools, rateCount, rateSpan, priority, messagesMax, bytesMax
        case accountsMade
        case handlesPersonalData = 20
    }

    package var key: RowKey { RowKey(self.name) }

    package func encode(into writer: inout ByteWriter) {
        var facts = Facts<Member>()
        facts[number: .accountsMax] = UInt64(self.accountsMax)
        facts[text: .pools] = self.pools.joined(separator: ",")
        facts[number: .rateCount] = self.rate.map { UInt64(clamping: $0.count) }
        facts[number: .rateSpan] = self.rate.map { UInt64(clamping: $0.per.inMilliseconds) }
        facts[number: .priority] = UInt64(self.priority.rawValue)
        facts[number: .messagesMax] = self.messagesMax
        facts[number: .bytesMax] = self.bytesMax
        facts[number: .accountsMade] = self.accountsMade
        facts[number: .handlesPersonalData] = self.handlesPersonalData ? 1 : nil
        facts.encode(into: &writer)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let facts = try Facts<Member>(from: &reader)
        func number(_ tag: Member) -> Int? { facts[number: tag].map { Int(min($0, 1 << 50)) } }
        self.init(name: try key.text())
        guard let priority = Priority(rawValue: UInt8(clamping: number(.priority) ?? 0)) else {
            throw .outOfRange("platform")
        }
        self.priority = priority
        self.accountsMax = number(.accountsMax) ?? 0
        self.pools = (facts[text: .pools] ?? "")
            .split(separator: ",", omittingEmptySubsequences: false).map { String($0) }
        if let count = number(.rateCount), let span = number(.rateSpan) {
            self.rate = AccountRate(count: max(1, count), per: .milliseconds(span))
        }
        self.messagesMax = facts[number: .messagesMax]
        self.bytesMax = facts[number: .bytesMax]
        self.handlesPersonalData = facts.has(.handlesPersonalData)
        self.accountsMade = facts[number: .accountsMade] ?? 0
    }
}
