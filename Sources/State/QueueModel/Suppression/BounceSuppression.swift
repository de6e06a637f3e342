// BounceSuppression.swift - decides which refusals put an address on the suppression list.
//
// Rule      two refusals of a dead address at least `interval` apart, with no delivery between
//           them. None counts while its provider refuses nearly everybody.
// Late      a bounce by mail is such a refusal, and its message's delivery then does not count.
// Whose     mail of a customer counts for that account's list alone. All mail together
//           tells whether a provider has an outage.
// Limits    a refusal that finds its table full is no evidence.
// See       AddressRefusal; OutageGuard; Tables/FirstBounce; Docs/Guides/Suppression.md.

package import Primitives
package import SMTP
import Settings
import Tables

package enum BounceSuppression {
    /// A smart host passes on the answers of many providers, so each domain stands for itself.
    package static func provider(of address: String, at provider: String) -> String {
        QueueGroup.isRoute(provider) ? Suppression.lowercaseDomain(of: address) : provider
    }

    package static func recordRefusal(
        _ verdict: Verdict, of address: String, at provider: String, for account: String?,
        deliveredAt: WallTime? = nil, in records: inout ClusterRecords
    ) {
        guard let cause = verdict.deadAddressCause,
            cause == .unknownMailbox || records.usesWishRules,
            !Self.isListed(address, for: account, in: records)
        else { return }
        var entry = records.entry(for: address, isAutomatic: true, reason: verdict.reply.summary)
        guard records.usesTables else {
            return records.legacy.suppressions.refused(entry, at: provider)
        }
        guard let (interval, since) = Self.bounceRules(for: account, in: records) else { return }
        let first = Self.firstRefusal(of: address, for: account, in: records).flatMap {
            $0 >= since ? $0 : nil
        }
        let now = records.time
        // Much mail to one dead address says nothing about its provider.
        let isRepeat = first.map { now - $0 < interval } ?? false
        guard records.usesWishRules else {
            guard records.averageRefusal(at: provider, isRepeat: isRepeat, since: since), !isRepeat
            else {
                return
            }
            guard first == nil else { return Self.addAutomatic(entry, for: account, in: &records) }
            return Self.putFirstRefusal(of: address, at: now, for: account, in: &records)
        }
        guard !isRepeat else { return }
        let lifetimes = [cause.lifetime, records.automaticLifetime].compactMap { $0 }
        entry.expiry = lifetimes.min().map { now + $0 }
        let refusal = AddressRefusal(
            cause: cause, entry: entry, account: account,
            provider: Self.provider(of: address, at: provider), deliveredAt: deliveredAt)
        OutageGuard.weigh(refusal, after: first, in: &records)
    }

    /// Nil if refusals add nothing to that list. Refusals before `since` are no evidence.
    private static func bounceRules(for account: String?, in records: ClusterRecords) -> (
        interval: Duration, since: QueueTime
    )? {
        if let account {
            let isOn = records.activeAccount(named: account)?.options.suppressesBadMailboxes == true
            return isOn ? (records.accountsInterval, .zero) : nil
        }
        guard let settings = records.suppressionSettings,
            settings.policy.isAutomatic || !records.usesWishRules
        else { return nil }
        return (settings.policy.interval, settings.automaticSince)
    }

    private static func isListed(
        _ address: String, for account: String?, in records: ClusterRecords
    ) -> Bool {
        guard let account else { return records.suppression(of: address) != nil }
        return !records.entries(of: address, account: account, scopes: [.allMail]).isEmpty
    }

    static func addAutomatic(
        _ entry: Suppression, for account: String?, in records: inout ClusterRecords
    ) {
        guard !Self.isListed(entry.address, for: account, in: records),
            Self.bounceRules(for: account, in: records) != nil
        else { return }
        if let account {
            let row = AccountSuppression(entry, account: account, scope: .allMail, cause: .bounce)
            guard records.admitsRow(of: account, to: AccountSuppression.table),
                records.tables.put(row)
            else { return }
        } else {
            guard records.tables.put(entry) else { return }
        }
        let (table, key) = Self.placeOfFirstRefusal(of: entry.address, for: account, in: records)
        records.tables.delete(from: table, key)
    }

    // MARK: First refusals.

    package static func hasFirstBounces(_ account: String?, in records: ClusterRecords) -> Bool {
        if let account {
            return records.tables.count(of: AccountFirstBounce.table, owner: account) > 0
        }
        return records.usesTables
            ? records.tables.count(of: FirstBounce.table) > 0
            : records.legacy.suppressions.evidence.hasFirstBounces
    }

    private static func placeOfFirstRefusal(
        of address: String, for account: String?, in records: ClusterRecords
    ) -> (Table, RowKey) {
        let name = records.storedName(of: address)
        return account.map { (AccountFirstBounce.table, AccountFirstBounce.key($0, name)) }
            ?? (FirstBounce.table, FirstBounce.key(name))
    }

    static func firstRefusal(of address: String, for account: String?, in records: ClusterRecords)
        -> QueueTime?
    {
        let (table, key) = Self.placeOfFirstRefusal(of: address, for: account, in: records)
        return records.info(in: table, key)
            .map { QueueTime(milliseconds: $0.summary[0]) }
    }

    static func putFirstRefusal(
        of address: String, at time: QueueTime, for account: String?,
        in records: inout ClusterRecords
    ) {
        let row = FirstBounce(
            hash: FirstBounce.hash(records.storedName(of: address)), refusedAt: time)
        if let account {
            guard
                records.admitsRow(of: account, to: AccountFirstBounce.table)
                    || Self.firstRefusal(of: address, for: account, in: records) != nil
            else { return }
            records.tables.put(AccountFirstBounce(account: account, firstBounce: row))
        } else {
            records.tables.put(row)
        }
    }

    /// - Parameter id: the message that was delivered.
    package static func clearFirstRefusal(
        of address: String, for account: String?, by id: QueueID, in records: inout ClusterRecords
    ) {
        guard Self.hasFirstBounces(account, in: records) else { return }
        guard records.usesTables else {
            return records.legacy.suppressions.evidence.clearBounce(address)
        }
        if records.entryLevel >= FeatureLevel.lateEvents,
            let time = Self.firstRefusal(of: address, for: account, in: records)
        {
            let hash = FirstBounce.hash(records.storedName(of: address))
            let row = ClearedBounce(
                account: account ?? "", firstBounce: FirstBounce(hash: hash, refusedAt: time),
                message: ClearedBounce.hash(id), at: records.time)
            records.tables.put(row)
        }
        let (table, key) = Self.placeOfFirstRefusal(of: address, for: account, in: records)
        records.tables.delete(from: table, key)
    }

    package static func restoreFirstRefusal(
        of address: String, for account: String?, by id: QueueID, in records: inout ClusterRecords
    ) {
        let key = AccountFirstBounce.key(account ?? "", records.storedName(of: address))
        guard let known = records.info(in: ClearedBounce.table, key),
            known.summary[1] == ClearedBounce.hash(id)
        else { return }
        records.tables.delete(from: ClearedBounce.table, key)
        Self.putFirstRefusal(
            of: address, at: QueueTime(milliseconds: known.summary[0]), for: account, in: &records)
    }
}
