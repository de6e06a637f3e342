// AccountKeys.swift - how many keys an account may have, and their end with the account.
//
// Why       a key that has ended keeps its row for a while. An account's ended keys give way to its
//           new ones, so making and revoking keys cannot fill the table.

package import API
import Cluster
import MailQueue
import Networking
import Primitives
import Tables

extension OperatorService {
    /// Makes room for one more key of the account.
    ///
    /// - Parameter isOwnRequest: a `manage` key asks, and gets less once the table is half full.
    /// - Returns: the ids of ended keys, which are to be deleted with the new one's entry.
    package func roomForKey(of account: String, isOwnRequest: Bool) throws(APIError) -> [String] {
        let isScarce = isOwnRequest && self.keys.count > AccessKey.table.rowsMax / 2
        let limit = isScarce ? AccessKey.assuredPerAccount : AccessKey.perAccount
        let (keys, now) = (self.keys.all(of: account), SystemClock.wallTime())
        let ended = keys.filter { $0.state(at: now) != .active }
        guard keys.count - ended.count < limit else {
            throw APIError(.keyLimit, "the account has \(limit) active keys; revoke one first")
        }
        return ended.sorted { $0.createdAt < $1.createdAt }
            .prefix(max(0, keys.count + 1 - limit)).map(\.id)
    }

    func revokeKeys(of account: Versioned<KeptAccount>) async throws(NodeError) {
        var batch = TableBatch()
        for key in self.keys.all(of: account.row.name) {
            batch.put(key.revoked(at: SystemClock.wallTime(), leavingAccount: true))
        }
        try await self.commit(batch, whileRemoving: account)
    }
}
