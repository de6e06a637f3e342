// KeyService.swift - creates and revokes API keys.
//
// An API key must work at every node, so it is a row of a replicated table. The row has a hash of
// the secret, which verifies bearer tokens, and the encrypted secret, for protocols in which the
// client signs with it. Each change is committed together with its audit entry. A client must
// receive the secret only after that commit; `APIKeyDirectory` relies on this order.
//
// A revoked or expired key retains its row for a while, so an account could fill the table by
// creating and revoking keys. `roomForKey` prevents that. For example, an account at its limit of
// 100 rows has 3 active and 97 revoked keys. The batch that stores its next key deletes the oldest
// of the revoked keys.

import API
package import Cluster
package import Directories
import Networking
import OpenSSL
import Primitives
import QueueModel
import SMTP
import Tables
package import Tenants

package final class KeyService: Sendable {
    let node: NodeAccess
    let accounts: ClusterAccounts
    let keys: APIKeyDirectory
    let webhooks: WebhookService

    package init(
        _ node: NodeAccess, accounts: ClusterAccounts,
        keys: APIKeyDirectory, webhooks: WebhookService
    ) {
        self.node = node
        self.accounts = accounts
        self.keys = keys
        self.webhooks = webhooks
    }

    func createKey(
        _ token: KeyToken, name: String, role: Role, lifetime: Duration?, by: String,
        account: String, isTest: Bool, stream: StreamMark?,
        networks: [AddressRange], replacing ended: [String], audit: AuditRow
    ) async throws(NodeError) -> APIKey {
        let secret = try await self.node.seal.seal(
            Array(token.secret.utf8), for: APIKey.table, RowKey(token.id))
        let key = APIKey(
            id: token.id, name: name, role: role.rawValue,
            hash: KeyToken.hash(ofSecret: token.secret), secret: secret,
            createdAt: SystemClock.wallTime(), createdBy: by, lifetime: lifetime, account: account,
            isTest: isTest, stream: stream, networks: networks)
        var batch = TableBatch()
        for id in ended { batch.delete(APIKey.self, RowKey(id)) }
        batch.put(key, if: .absent)
        batch.putPlatform(of: key)
        do throws(NodeError) {
            try await self.node.tables.commit(batch, audit: audit)
        } catch {
            // A stolen key must be replaceable even if its account may add no more rows.
            guard case .conflict = error, ended.isEmpty, !account.isEmpty,
                let oldest = self.endedKeys(among: self.keys.all(of: account)).first,
                let stored = try await self.currentKey(oldest.id)
            else { throw error }
            // With this condition, concurrent requests cannot all replace the same key.
            batch.delete(APIKey.self, oldest.key, if: .version(stored.version))
            try await self.node.tables.commit(batch, audit: audit)
        }
        return key
    }

    /// Returns the revoked and expired keys whose rows may be deleted, the oldest first.
    private func endedKeys(among keys: [APIKey]) -> [APIKey] {
        let now = SystemClock.wallTime()
        return keys.filter { $0.state(at: now) != .active && $0.provenance == .command }
            .sorted { $0.createdAt < $1.createdAt }
    }

    /// Returns the key's newest committed row, after this node has caught up with the leader.
    func currentKey(_ id: String) async throws(NodeError) -> Versioned<APIKey>? {
        try await self.node.awaitCurrentState()
        return try await self.node.tables.row(APIKey.self, RowKey(id))
    }

    func revoke(_ key: APIKey, audit: AuditRow) async throws(NodeError) -> APIKey {
        let revoked = key.revoked(at: SystemClock.wallTime())
        try await self.node.tables.commit(TableBatch(put: revoked), audit: audit)
        return revoked
    }

    func isLastAdmin(_ key: APIKey) -> Bool {
        let now = SystemClock.wallTime()
        return key.isAdmin(at: now)
            && !self.keys.all.contains { $0.id != key.id && $0.isAdmin(at: now) }
    }

    /// Makes room for one more key of the account. A key that has ended keeps its row for a while.
    /// Ended keys give way to new ones, so making and revoking keys cannot fill the table.
    ///
    /// - Parameter isOwnRequest: a `manage` key asks, and gets less once the table is half full.
    /// - Returns: the ids of ended keys, which are to be deleted with the new one's entry.
    func roomForKey(of account: String, isOwnRequest: Bool) throws(APIError) -> [String] {
        let isScarce = isOwnRequest && self.keys.count > APIKey.table.rowsMax / 2
        let limit = isScarce ? APIKey.assuredPerAccount : APIKey.perAccount
        // The rows of declared keys are never deleted, so those that have ended do not count.
        let keys = self.keys.all(of: account).filter {
            $0.provenance == .command || !$0.isWithdrawn
        }
        let ended = self.endedKeys(among: keys)
        guard keys.count - ended.count < limit else {
            throw APIError(.keyLimit, "the account has \(limit) active keys; revoke one first")
        }
        return ended.prefix(max(0, keys.count + 1 - limit)).map(\.id)
    }
}

extension APIKey {
    func isAdmin(at now: WallTime) -> Bool {
        self.role == Role.admin.rawValue && self.state(at: now) == .active
    }
}

extension TableBatch {
    /// A platform exists from its first key on.
    mutating func putPlatform(of key: APIKey) {
        guard key.role == Role.platform.rawValue else { return }
        self.put(Platform(name: key.name.lowercased()), if: .absent, else: .skip)
    }
}
