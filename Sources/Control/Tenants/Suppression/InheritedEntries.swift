// InheritedEntries.swift - shows and removes the entries from before a sender changed its account.
//
// Never     changes the former account's list, or shows its texts.
// See       QueueModel/Tables/Suppression/BulkSenders and LiftedEntry.

import Cluster
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Tables

extension SuppressionService {
    /// Entries of one address in one former list that are shown.
    private static let inheritedEntriesMax = 100

    func inherits(_ account: String) async -> Bool {
        await self.node.peek { queue, _ in
            for former in queue.records.formerAccounts(of: account, sender: nil)
            where queue.records.tables.count(of: AccountSuppression.table, owner: former) > 0 {
                return true
            }
            return false
        }
    }

    func inheritedEntries(of address: String, account: String) async throws(NodeError)
        -> [SuppressionEntry]
    {
        let formers = await self.node.peek { queue, _ in
            queue.records.formerAccounts(of: account, sender: nil)
        }
        var entries: [SuppressionEntry] = []
        for former in formers {
            for name in await self.storedNames(of: [address], account: former) {
                let page = try await self.node.tables.page(
                    AccountSuppression.self, prefix: AccountSuppression.key(former, name),
                    after: nil, limit: Self.inheritedEntriesMax)
                for found in page.rows where found.row.cause != .bounce {
                    let isLifted = await self.node.peek { queue, _ in
                        queue.records.isLifted(found.version, by: account)
                    }
                    guard !isLifted else { continue }
                    entries.append(
                        SuppressionEntry(
                            address: address, scope: found.row.scope, cause: found.row.cause,
                            reason: "From the sender's former account; stops only bulk mail",
                            since: found.row.entry.listedAt ?? WallTime(milliseconds: 0),
                            author: found.row.author))
                }
            }
        }
        return entries
    }

    private func inheritedComplaints(_ addresses: [String], _ account: String)
        async throws(NodeError) -> [RowVersion]
    {
        let formers = await self.node.peek { queue, _ in
            queue.records.formerAccounts(of: account, sender: nil)
        }
        var versions: [RowVersion] = []
        for former in formers {
            versions += try await self.complaints(of: addresses, account: former).map(\.version)
        }
        return versions
    }

    /// - Returns: how many entries no longer hold for the account.
    func liftInherited(
        _ addresses: [String], _ scope: SuppressionScope, account: String, by keyID: String
    ) async throws(NodeError) -> Int {
        let complaints =
            scope == .allLists ? try await self.inheritedComplaints(addresses, account) : []
        let versions = await self.node.peek { queue, _ in
            var versions: [RowVersion] = []
            for version in complaints where !queue.records.isLifted(version, by: account) {
                versions.append(version)
            }
            for former in queue.records.formerAccounts(of: account, sender: nil) {
                for address in addresses {
                    for entry in queue.records.entries(
                        of: address, account: former, scopes: [scope])
                    where entry.suppressionCause != .bounce
                        && !queue.records.isLifted(entry.version, by: account)
                    {
                        versions.append(entry.version)
                    }
                }
            }
            return versions
        }
        // Each entry takes two changes, and the condition on the caller's key needs room too.
        for slice in versions.slices(of: TableBatch.changesMax / 4) {
            var batch = TableBatch()
            for version in slice {
                batch.put(LiftedEntry(version, by: account))
                batch.put(LiftedEntry(version, by: nil))
            }
            _ = try await self.node.tables.commit(batch, by: keyID)
        }
        return versions.count
    }
}
