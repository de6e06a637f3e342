// RowOwners.swift - looks up the account or platform that owns a row.

package import Cluster
import MailQueue
package import QueueModel
package import Tables

extension NodeAccess {
    /// Returns the start of a batch that adds a webhook or a domain of an account or a platform.
    /// The batch fails if the account is deleted meanwhile, so no later account inherits the row.
    ///
    /// - Returns: nil if no such owner exists.
    package func batch(forRowsOf owner: String) async throws(NodeError) -> TableBatch? {
        var batch = TableBatch()
        if Platform.name(ofOwner: owner) != nil {
            return try await self.platform(owning: owner) == nil ? nil : batch
        }
        let found = try await self.tables.row(AccountRow.self, RowKey(owner))
        guard let found, found.row.life == .active else { return nil }
        batch.require(found)
        return batch
    }

    /// Returns nil unless `owner` is the `platform:NAME` of an existing platform.
    package func platform(owning owner: String) async throws(NodeError) -> Platform? {
        guard let name = Platform.name(ofOwner: owner) else { return nil }
        return try await self.lastKnownRows(Platform.self)[RowKey(name)]
    }
}

extension AccountRow {
    /// - Parameter platform: nil for an operator.
    package func isReached(by platform: String?) -> Bool {
        platform == nil || platform == self.platform
    }
}
