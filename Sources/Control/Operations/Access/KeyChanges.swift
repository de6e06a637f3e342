// KeyChanges.swift - makes and revokes keys.
//
// Order     a key's secret leaves this file only after its entry is committed. `KeyDirectory`
//           relies on that.

package import API
package import Cluster
package import MailQueue
import Networking
import OpenSSL
import Primitives
import Tables

extension KeyToken {
    package static func random() -> KeyToken { KeyToken(drawing: Secrets.randomWord) }
}

extension OperatorService {
    package func createKey(
        _ token: KeyToken, name: String, role: Role, lifetime: Duration?, by: String,
        account: String = "", isTest: Bool = false, replacing ended: [String] = [], audit: AuditRow
    ) async throws(NodeError) -> AccessKey {
        let secret = try await self.node.seal.seal(
            Array(token.secret.utf8), for: AccessKey.table, RowKey(token.id))
        let key = AccessKey(
            id: token.id, name: name, role: role.rawValue,
            hash: AccessKey.hash(ofSecret: token.secret), secret: secret,
            createdAt: SystemClock.wallTime(), createdBy: by, lifetime: lifetime, account: account,
            isTest: isTest)
        var batch = TableBatch()
        for id in ended { batch.delete(AccessKey.self, RowKey(id)) }
        batch.put(key, if: .absent)
        try await self.tables.commit(batch, audit: audit)
        return key
    }

    /// The key as the whole cluster has it now.
    package func currentKey(_ id: String) async throws(NodeError) -> AccessKey? {
        try await self.node.awaitQuorum()
        try await self.node.catchUp()
        return try await self.tables.row(AccessKey.self, RowKey(id))?.row
    }

    package func revoke(_ key: AccessKey, audit: AuditRow) async throws(NodeError) -> AccessKey {
        let revoked = key.revoked(at: SystemClock.wallTime())
        try await self.tables.commit(TableBatch(put: revoked), audit: audit)
        return revoked
    }

    package func isLastAdmin(_ key: AccessKey) -> Bool {
        let now = SystemClock.wallTime()
        func isAdmin(_ key: AccessKey) -> Bool {
            key.role == Role.admin.rawValue && key.state(at: now) == .active
        }
        return isAdmin(key) && !self.keys.all.contains { $0.id != key.id && isAdmin($0) }
    }
}
