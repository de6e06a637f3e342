// KeyedChanges.swift - commits a change of tables only if the caller's API key is not revoked.
//
// Checking an API key at the start of a request leaves a race. For example, a leaked key asks to
// create another key. The request is authenticated and then waits, or its node lags behind the
// cluster. An operator revokes the leaked key, but the request still creates the new key, perhaps
// even for a later account of the same name.
//
// Only the Raft log can order the revocation and the change. So the batch of changes gets a
// condition: the key's row must still have the version at which it was read as not revoked. Every
// node evaluates the condition when it applies the batch. If the condition fails, the key is read
// again, for at most three attempts. A request that a platform makes for one of its accounts gets
// the same condition on the account's row.
//
// The conditions count towards the batch's size limits. A batch that leaves no room for them is
// invalid, like any other batch that is too large.
//
// See       Docs/Internals/Access.md#api-keys.

import Primitives
import QueueModel
package import Tables

extension TableService {
    /// The key's row rarely changes.
    private static let keyAttemptsMax = 3

    /// - Parameter keyID: the caller's API key, or an empty string if the caller has none.
    /// - Throws: `.keyRevoked`; nothing has changed then.
    package func change(_ batch: TableBatch, by keyID: String) async throws(NodeError)
        -> TableResult
    {
        guard !keyID.isEmpty else { return try await self.change(batch) }
        for _ in 0..<Self.keyAttemptsMax {
            // The condition comes first, since the batch may revoke this very key.
            var guarded = TableBatch()
            guarded.require(try await self.activeKey(keyID))
            if let grant = PlatformGrant.current {
                let found = try await self.row(AccountRow.self, RowKey(grant.account.name))
                guard let found, grant.holds(for: found.row) else {
                    throw .noSuchAccount(grant.account.name)
                }
                guarded.require(found)
            }
            let guards = UInt32(guarded.changes.count)
            guarded.append(batch)
            switch try await self.change(guarded) {
            case .conflict(let index) where index < guards: continue
            case .conflict(let index): return .conflict(index: index - guards)
            case .invalid(let index): return .invalid(index: max(guards, index) - guards)
            case let result: return result
            }
        }
        return .conflict(index: 0)
    }

    private func activeKey(_ id: String) async throws(NodeError) -> Versioned<APIKey> {
        try await self.access.awaitQuorum()
        var found = try await self.row(APIKey.self, RowKey(id))
        if found == nil {
            // A new key works as soon as it is in this node's log.
            try await self.access.readBarrier()
            found = try await self.row(APIKey.self, RowKey(id))
        }
        guard let found, !found.row.isWithdrawn else { throw .keyRevoked }
        return found
    }
}
