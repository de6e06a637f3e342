// BounceLifting.swift - removes entries for a caller who may remove only those of bounces.
//
// Order     each deletion names the version that was read, so it never hits a later wish.

import API
import Cluster
import MailQueue
import QueueModel
import SMTP
import Tables

extension SuppressionService {
    /// - Returns: how many entries were removed.
    func liftBounces(_ list: SuppressionList, _ edit: SuppressionEdit) async throws -> Int {
        let refusal = APIError(.forbidden, "this key removes only bounces' entries, by address")
        guard case .remove(let addresses, let scope) = edit else { throw refusal }
        try await self.node.readBarrier()
        let given = try Self.canonical(addresses)
        let names = await self.storedNames(of: given, account: list.accountName)
        if scope == .allLists,
            try await !self.complaints(of: given, account: list.accountName)
                .isEmpty
        {
            throw refusal
        }
        let isGlobal = list == .global
        let table = isGlobal ? Suppression.table : AccountSuppression.table
        let batch = await self.node.peek { queue, now -> TableBatch? in
            var batch = TableBatch()
            for name in names {
                let key =
                    isGlobal
                    ? Suppression.key(name) : AccountSuppression.key(list.accountName, name, scope)
                guard let info = queue.records.tables.info(in: table, key, at: now) else {
                    continue
                }
                guard isGlobal ? info.isEvictable : info.suppressionCause == .bounce else {
                    return nil
                }
                batch.add(table.id, key, nil, if: .version(info.version), else: .skip)
            }
            return batch
        }
        guard let batch else { throw refusal }
        return batch.isEmpty ? 0 : try await self.commit(batch, to: list)
    }
}
