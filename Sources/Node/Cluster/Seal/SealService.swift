// SealService.swift - encrypts and decrypts secrets; creates and replaces the seal key.
//
// Replicated rows end up in logs and backups, so a secret is encrypted ("sealed") before it is put
// into a row. For example, from any thread:
//
//     let sealed = try await node.seal.seal(password, for: Row.table, key)
//     let password = try node.seal.open(row.sealed, for: Row.table, row.key)
//
// If `open` throws `noKeyYet`, let the client or the mail wait. If it throws `lost`, treat the
// secret as absent. A row with sealed values conforms to `SealedRow`, which describes what the
// operator must supply again after such a loss.
//
// All secrets depend on the cluster's seal key, which is in a file on each node and never in the
// Raft log. A replicated row, the keyring, has the id of the current seal key. The cluster must
// never commit a keyring whose key could be lost with a minority of its nodes. So the first key, a
// replacement and a reset all take these steps:
//
// 1. This node syncs the new key to its file.
// 2. It asks all members to fetch and sync the key, so that they have it before they need it. A
//    majority of the voters must succeed; during a change of voters, both the old and the new set
//    need a majority. A single node is its own majority.
// 3. It commits the keyring with a compare-and-set.
//
// Keys are only ever added to the files, so a crash before step 3 leaves just an unused line. If
// two nodes create a first key at once, one wins step 3, and the other uses the winner's key.
//
// See       SealKeyring, NodeSeal; Docs/Internals/Secrets.md#sealing.

import Networking
import PeerProtocol
package import Primitives
package import QueueModel
import Raft
import Storage
import Synchronization
package import Tables

extension NodeAccess {
    package var seal: SealService { SealService(access: self) }
}

package struct SealService: Sendable {
    fileprivate let access: NodeAccess

    private var own: NodeSeal { self.access.node.seal }

    // MARK: Secrets.

    /// Seals one secret with the newest keyring.
    package func seal(
        _ secret: [UInt8], for table: Table, _ key: RowKey
    ) async throws(NodeError) -> Sealed {
        try await self.keyring().seal(secret, for: table, key)
    }

    /// Returns the newest keyring, and creates the cluster's first seal key if there is none.
    package func keyring() async throws(NodeError) -> SealKeyring {
        if try await self.newestRow() == nil {
            try await self.exclusively { () throws(NodeError) in
                guard self.keyringRow == nil else { return }
                let supplied = self.own.isSupplied ? try await self.suppliedKey() : nil
                // If another node is faster, its key serves as well.
                _ = try await self.store(supplied ?? .random(), after: nil, if: .absent)
            }
        }
        return try await self.awaitKeyring()
    }

    package func open(_ sealed: Sealed, for table: Table, _ key: RowKey) throws(SealError)
        -> [UInt8]
    {
        let (keyring, row, isOpen) = self.own.state.withLock { ($0.keyring, $0.row, $0.isOpen) }
        if !isOpen {
            guard row?.generations.contains(where: { $0.dataKey == sealed.dataKey }) == true
            else { throw .lost }
            guard keyring?.has(dataKey: sealed.dataKey) == true else { throw .noKeyYet }
        }
        guard let keyring else { throw .lost }
        return try keyring.open(sealed, for: table, key)
    }

    /// - Parameter listener: called on the node's loop when `open` may give other results.
    package func onChange(_ listener: @escaping @Sendable () -> Void) {
        self.access.node.onLoop { $0.seal.onChange(listener) }
    }

    /// The keyring's row as this node has applied it, or nil until the first secret is sealed.
    package var keyringRow: SealKeyringRow? { self.own.state.withLock { $0.row } }

    /// The id of the seal key, for operators.
    package var keyName: String? { self.keyringRow.map { SealKey.name($0.current.sealKey) } }

    /// Waits a moment for a key that is on its way.
    ///
    /// - Returns: nil if there is no keyring, or this node lacks its seal key.
    func keyringSoon() async -> SealKeyring? {
        let end = SystemClock.bootTime() + NodeSeal.gracePeriod
        while !self.own.state.withLock({ $0.isOpen }), SystemClock.bootTime() < end {
            do { try await self.access.pause() } catch { break }
        }
        return self.own.state.withLock { $0.isOpen ? $0.keyring : nil }
    }

    private func awaitKeyring() async throws(NodeError) -> SealKeyring {
        guard let keyring = await self.keyringSoon() else {
            throw .conflict(
                "\(self.access.node.identity.node) lacks the seal key; ask another node, or see "
                    + "posthouse seal status")
        }
        return keyring
    }

    // MARK: The seal key.

    /// Returns whether each member has the current seal key on disk, or nil for an unreachable one.
    ///
    /// - Parameter awaitsPeers: wait a moment for those that lack it.
    package func holders(awaitsPeers: Bool = false) async -> [(name: NodeName, hasKey: Bool?)] {
        let end = SystemClock.bootTime() + (awaitsPeers ? NodeSeal.gracePeriod : .zero)
        while true {
            let holders = await self.holders(of: self.keyringRow?.current.sealKey)
            guard holders.contains(where: { $0.hasKey == false }), SystemClock.bootTime() < end
            else { return holders }
            do { try await self.access.pause() } catch { return holders }
        }
    }

    private func holders(of id: UInt64?) async -> [(name: NodeName, hasKey: Bool?)] {
        await self.access.onLoop { node in
            (node.otherNames + [node.identity.node]).sorted().map { name in
                let isReached =
                    name == node.identity.node || node.directory[name]?.hasControl == true
                return (name, isReached ? node.inventories[name].map { $0.sealKey == id } : nil)
            }
        }
    }

    /// Returns the seal keys that the keyring lists, as the text of a key file.
    package func export() async throws(NodeError) -> String {
        let isCurrent = await self.access.tryReadBarrier()
        guard self.keyringRow != nil else { throw isCurrent ? Self.noKey : .noQuorum }
        _ = try await self.awaitKeyring()
        return SealKey.text(of: self.own.keysInUse)
    }

    /// Gives this node the seal key, from which its peers get it.
    ///
    /// - Returns: nil on success, or else the generation whose seal key is missing from `keys`.
    package func add(_ keys: [SealKey]) async throws(NodeError) -> SealKeyringRow.Generation? {
        let isCurrent = await self.access.tryReadBarrier()
        guard let row = self.keyringRow else {
            guard isCurrent else { throw .noQuorum }
            throw .conflict(
                "the cluster has no seal key, and needs none; secrets that a restore has lost come "
                    + "back only by backup restore --seal-key")
        }
        guard SealKeyring(row, keys: keys) != nil else { return row.current }
        let named = Set(row.generations.map(\.sealKey))
        await self.own.add(keys.filter { named.contains($0.id) })
        return nil
    }

    /// Replaces the seal key. All secrets stay as they are.
    ///
    /// - Parameter isSupplied: take the last key of this node's file instead of making one.
    package func rotate(isSupplied: Bool) async throws(NodeError) {
        try await self.exclusively { () throws(NodeError) in
            guard let found = try await self.newestRow() else { throw Self.noKey }
            guard found.row.generations.count < SealKeyringRow.generationsMax else {
                throw .conflict("the seal key was replaced as often as it can be")
            }
            let old = try await self.awaitKeyring()
            let key = try await self.newKey(isSupplied: isSupplied, after: found.row)
            guard old.row == found.row,
                try await self.store(key, after: old, if: .version(found.version))
            else { throw Self.raced }
        }
    }

    /// Abandons all secrets, and continues with a new seal key.
    ///
    /// - Parameter lost: the id of the key that the operator gives up.
    package func reset(lost: String, isSupplied: Bool) async throws(NodeError) {
        try await self.exclusively { () throws(NodeError) in
            guard let found = try await self.newestRow(),
                SealKey.name(found.row.current.sealKey) == lost
            else {
                throw Self.raced
            }
            // A peer that has the key would have passed it on by then.
            guard await self.keyringSoon() == nil else {
                throw .conflict("the seal key is not lost; to replace it: posthouse seal rotate")
            }
            let key = try await self.newKey(isSupplied: isSupplied, after: found.row)
            guard try await self.store(key, after: nil, if: .version(found.version)) else {
                throw Self.raced
            }
        }
    }

    private static let noKey = NodeError.conflict(
        "the cluster has no seal key yet; it makes one for its first secret")
    private static let raced = NodeError.conflict(
        "the seal key was replaced meanwhile; see posthouse seal status")

    private func newKey(isSupplied: Bool, after row: SealKeyringRow) async throws(NodeError)
        -> SealKey
    {
        guard isSupplied else { return .random() }
        guard let key = try await self.suppliedKey(),
            !row.generations.contains(where: { $0.sealKey == key.id })
        else {
            throw .conflict(
                "the last key in \(self.own.path) is not new; add a line from "
                    + "openssl rand -base64 32 to the file on all nodes")
        }
        return key
    }

    private func suppliedKey() async throws(NodeError) -> SealKey? {
        switch await self.own.add([]) {
        case .success(let keys): return keys.last
        case .failure(let fault): throw .conflict("\(fault); correct the file and try again")
        }
    }

    private func newestRow() async throws(NodeError) -> Versioned<SealKeyringRow>? {
        try await self.access.awaitCurrentState()
        return try await self.access.tables.row(SealKeyringRow.self, SealKeyringRow.only)
    }

    /// - Returns: false if the condition does not hold.
    private func store(
        _ key: SealKey, after old: SealKeyring?, if condition: TableBatch.Condition
    ) async throws(NodeError) -> Bool {
        try await self.saveOnMajority(key)
        var batch = TableBatch()
        batch.put(
            SealKeyring(after: old, key: key, now: self.access.node.wallClock()).row, if: condition)
        switch try await self.access.tables.change(batch) {
        case .applied: return true
        case .conflict: return false
        case let other: throw NodeError(other)
        }
    }

    /// Asks all members, so that each has the key before it needs it.
    private func saveOnMajority(_ key: SealKey) async throws(NodeError) {
        let advice =
            "; nothing changed. If the file is to stay read-only, see "
            + "Docs/Guides/SealKey.md#a-read-only-key"
        if case .failure(let fault) = await self.own.add([key]) {
            throw .conflict("\(fault)\(advice)")
        }
        // In a new cluster, members may not know each other yet.
        let end = SystemClock.bootTime() + NodeSeal.gracePeriod
        var faults: [String] = []
        repeat {
            let spread = await SealPeers(self.access).distribute(key.id)
            let isMajority = await self.access.onLoop { node in
                node.voterSets.allSatisfy {
                    $0.count(where: spread.disks.contains) >= Quorum.majority(of: $0.count)
                }
            }
            if isMajority { return }
            faults = spread.faults
            try await self.access.pause()
        } while SystemClock.bootTime() < end
        throw .conflict(
            "too few voters can keep a new seal key (\(faults.joined(separator: "; ")))\(advice)")
    }

    /// Serializes the callers on this node, so that they create only one first key.
    private func exclusively(
        _ body: () async throws(NodeError) -> Void
    ) async throws(NodeError) {
        let end = SystemClock.bootTime() + self.access.node.options.commitTimeout
        while self.own.state.withLock({ exchange(&$0.isChanging, with: true) }) {
            guard SystemClock.bootTime() < end else { throw .timedOut }
            try await self.access.pause()
        }
        defer { self.own.state.withLock { $0.isChanging = false } }
        try await body()
    }
}
