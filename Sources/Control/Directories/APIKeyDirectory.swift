// APIKeyDirectory.swift - looks up API keys by id in this node's memory, from any thread.
//
// An API key must work on every node, and its revocation must apply even while the cluster has no
// leader. Keys are rows of a replicated table. The directory has a copy of that table, so a check
// costs one lookup and one SHA-256 hash, and does not wait for the node's event loop.
//
// The directory also includes changes that are in this node's Raft log but are not applied yet (see
// UnappliedRows). For example, an operator revokes a key, and all nodes lose power a moment later.
// A node that restarts alone cannot tell whether the revocation was committed, but finds it in its
// log and refuses the key.
//
// This is safe even if the log entry is never committed. The secret of a new key is revealed only
// after the commit. A revocation was at least requested by an authorized caller, and the key works
// again once a leader has replaced the entry.
//
// An unknown id may belong to a key that was just created on another node. `search` therefore
// catches up with the leader and looks again, before the caller answers 401. At most 64 searches
// may wait at once. Above that limit, or without a leader, the caller answers 503.
//
// See       Docs/Internals/Access.md#api-keys.

package import Cluster
import OpenSSL
import Primitives
package import QueueModel
import Synchronization
import Tables

package enum KeySearchFailure: Error, Equatable, Sendable {
    /// The key may exist, and this node cannot find out.
    case noLeader
    case tooManySearches
}

package final class APIKeyDirectory: Sendable {
    /// A waiting request occupies a connection, so unauthenticated clients must not have many.
    private static let searchersMax = 64

    private struct Known {
        var applied: ResidentRows<APIKey>?
        /// The dictionary's order has no effect.
        var unapplied: [RowKey: APIKey] = [:]
        var hasKeys = false
        /// The account of each applied key, and the keys of each account.
        var owners: [RowKey: String] = [:]
        var owned: [String: Set<RowKey>] = [:]

        /// The hash of each applied key's secret, and the set of these hashes.
        var hashOfKey: [RowKey: [UInt8]] = [:]
        var hashes: Set<[UInt8]> = []

        mutating func index(_ key: RowKey, hash: [UInt8]?) {
            if let old = self.hashOfKey[key] { self.hashes.remove(old) }
            self.hashOfKey[key] = hash
            if let hash { self.hashes.insert(hash) }
        }

        mutating func index(_ key: RowKey, under account: String?) {
            if let old = self.owners[key] {
                self.owned[old]?.remove(key)
                if self.owned[old]?.isEmpty == true { self.owned[old] = nil }
            }
            self.owners[key] = account
            if let account { self.owned[account, default: []].insert(key) }
        }
    }

    package let uses: KeyUses
    private let node: NodeAccess
    private let accounts: TableWatch<AccountRow>
    private let known = Mutex(Known())
    private let searchers = Atomic(0)

    package init(_ node: NodeAccess) {
        self.node = node
        self.uses = KeyUses(node)
        self.accounts = node.tables.watch(AccountRow.self)
        // The log is watched first, so that no key of the checkpoint is ever visible without its
        // revocation.
        node.tables.watchUnapplied(APIKey.table) { changes in
            let keys = Self.newest(of: changes)
            self.known.withLock { $0.unapplied = keys }
        }
        _ = node.tables.watch(APIKey.self) { rows, changed in
            self.known.withLock { known in
                known.applied = rows
                known.hasKeys = known.hasKeys || !changed.isEmpty
                for key in changed {
                    let row = rows[key]
                    known.index(key, under: row?.account)
                    known.index(key, hash: row?.hash)
                }
            }
        }
    }

    /// This is true if the cluster uses API keys, or if the table has not been loaded yet.
    package var hasKeys: Bool {
        self.known.withLock { $0.hasKeys || $0.applied == nil || !$0.unapplied.isEmpty }
    }

    /// Like `hasKeys`, for keys without an account. A revoked or expired key counts while its row
    /// exists, so that replacing the only key does not open the port in between.
    package var hasOperatorKeys: Bool {
        self.known.withLock { known in
            known.owned[""] != nil || known.applied == nil
                || known.unapplied.values.contains { $0.account.isEmpty }
        }
    }

    var hasAccountKeys: Bool { self.known.withLock { $0.owned.keys.contains { !$0.isEmpty } } }

    /// Returns the key with this id, even if the key is revoked, disabled or expired.
    package subscript(id: String) -> APIKey? {
        let key = RowKey(id)
        let (rows, logged) = self.known.withLock { ($0.applied, $0.unapplied[key]) }
        guard let rows else { return nil }
        return logged?.isWithdrawn == true ? logged : rows[key] ?? logged
    }

    /// Whether any key has this secret, even a revoked or expired one.
    func hasKey(withSecret secret: String) -> Bool {
        let hash = KeyToken.hash(ofSecret: secret)
        return self.known.withLock { $0.hashes.contains(hash) }
    }

    /// Call after reading by an account's name, and before acting on what was read. A name is used
    /// again only after its keys are revoked, so nothing of a later account was read.
    package func refuseRevoked(_ id: String?) throws(NodeError) {
        guard let id else { return }
        guard let key = self[id], !key.isWithdrawn else { throw .keyRevoked }
        guard let grant = PlatformGrant.current, case let name = grant.account.name,
            !grant.holds(for: self.accounts.rows?[RowKey(name)])
        else { return }
        throw .noSuchAccount(name)
    }

    /// Returns all applied keys, in time proportional to their number.
    package var all: [APIKey] { self.known.withLock { $0.applied }?.all() ?? [] }

    package var count: Int { self.known.withLock { $0.owners.count } }

    /// The applied keys of an account, in the order of their ids.
    package func all(of account: String) -> [APIKey] {
        let (rows, keys) = self.known.withLock { ($0.applied, $0.owned[account] ?? []) }
        return keys.compactMap { rows?[$0] }.sorted { $0.id < $1.id }
    }

    /// Catches up with the leader, and then looks again for an id that this node did not know.
    package func search(_ id: String) async throws(KeySearchFailure) -> APIKey? {
        defer { self.searchers.subtract(1, ordering: .relaxed) }
        guard self.searchers.add(1, ordering: .relaxed).newValue <= Self.searchersMax else {
            throw .tooManySearches
        }
        let isCurrent = await self.isCurrent()
        if let key = self[id] { return key }
        guard isCurrent else { throw .noLeader }
        return nil
    }

    private func isCurrent() async -> Bool {
        guard await self.node.state().unavailability == nil else { return false }
        return self.node.isClustered ? await self.node.sharedReadBarrier() : true
    }

    /// A repeated entry must not undo a revocation.
    private static func newest(of changes: [TableBatch.Change]) -> [RowKey: APIKey] {
        var keys: [RowKey: APIKey] = [:]
        for change in changes where keys[change.key]?.revokedAt == nil {
            guard let value = change.value else { continue }
            do {
                keys[change.key] = try APIKey(key: change.key, value: value)
            } catch {
                continue  // `apply` will refuse it too
            }
        }
        return keys
    }
}

extension APIKey {
    /// Compares the secret's hash with the stored hash in constant time.
    package func has(secret: String) -> Bool {
        Secrets.equal(KeyToken.hash(ofSecret: secret), self.hash)
    }
}
