// KeyedChanges.swift - changes of tables that hold only while the key that asks is not revoked.
//
// Why       1 A request is let in. 2 It waits, or its node is behind. 3 Its key is revoked. 4 It
//           makes a new key, perhaps for a later account of the name. Only the log orders 3 and 4.
// See       Docs/Internals/Access.md.

import MailQueue
import Primitives
package import Tables

extension TableService {
    /// The key's row changes only with its revocation, or with a new seal key.
    private static let keyAttemptsMax = 3

    /// - Parameter keyID: empty if no key asks.
    /// - Throws: `.keyRevoked`; nothing has changed then.
    package func change(_ batch: TableBatch, by keyID: String) async throws(NodeError)
        -> TableResult
    {
        guard !keyID.isEmpty else { return try await self.change(batch) }
        for _ in 0..<Self.keyAttemptsMax {
            // First, since the batch may revoke this very key.
            var guarded = TableBatch()
            guarded.require(try await self.activeKey(keyID))
            if let grant = PlatformGrant.current {
                let found = try await self.row(ManagedAccount.self, RowKey(grant.account.name))
                guard let found, grant.holds(for: found.row) else {
                    throw .noSuchAccount(grant.account.name)
                }
                guarded.require(found)
            }
            let guards = UInt32(guarded.changes.count)
            guarded.append(batch)
            guard guarded.isWithinLimits else { return try await self.change(batch) }
            switch try await self.change(guarded) {
            case .conflict(let index) where index < guards: continue
            case .conflict(let index): return .conflict(index: index - guards)
            case .invalid(let index): return .invalid(index: max(guards, index) - guards)
            case let result: return result
            }
        }
        return .conflict(index: 0)
    }

    /// `commit`, likewise.
    @discardableResult
    package func commit(_ batch: TableBatch, by keyID: String) async throws(NodeError) -> Int {
        let result = try await self.change(batch, by: keyID)
        guard case .applied(let changed) = result else { throw NodeError(result) }
        return Int(changed)
    }

    private func activeKey(_ id: String) async throws(NodeError) -> Versioned<APIKey> {
        try await self.access.awaitQuorum()
        var found = try await self.row(APIKey.self, RowKey(id))
        if found == nil {
            // A new key works as soon as it is in this node's log.
            try await self.access.readBarrier()
            found = try await self.row(APIKey.self, RowKey(id))
        }
        guard let found, found.row.revokedAt == nil else { throw .keyRevoked }
        return found
    }
}
