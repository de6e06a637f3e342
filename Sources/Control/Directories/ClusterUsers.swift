// ClusterUsers.swift - this node's copy of the cluster's users, for SMTP sessions on any loop.
//
// Keeps     the rows sealed. Each lookup opens one, so no cache can outlive a change.
// See       Docs/Internals/Reception.md#smtp-auth.

package import Cluster
import MailQueue
package import NodeAPI
import Primitives
package import QueueModel
package import SMTP
import Synchronization
import Tables

package final class ClusterUsers: UserDirectory {
    private struct State {
        var users: ResidentRows<ClusterUser>?
        /// This member is nil while nothing is adopted, which saves a lookup for each message.
        var adopted: ResidentRows<AdoptedObject>?
        /// The first `sampleSize` users.
        var sample: [ClusterUser] = []
        /// Only counted.
        var withoutScram: Set<RowKey> = []
        /// The keys that have capitals, by their form in lower case.
        var withCapitals: [RowKey: Set<RowKey>] = [:]
    }

    /// The sample has a fixed size, so that a change costs the same with any number of users.
    private static let sampleSize = 256

    private let node: NodeAccess
    private let keys: KeySignIns
    private let state = Mutex(State())

    package init(_ node: NodeAccess, keys: APIKeyDirectory, accounts: ClusterAccounts) {
        self.node = node
        self.keys = KeySignIns(node, keys, accounts)
        _ = node.tables.watch(ClusterUser.self) { [weak self] rows, changed in
            self?.state.withLock { state in
                state.users = rows
                state.sample = rows.first(Self.sampleSize)
                for key in changed {
                    state.withoutScram.remove(key)
                    if rows[key]?.allowsScram == false { state.withoutScram.insert(key) }
                    guard case let folded = Self.folded(key), folded != key else { continue }
                    var keys = (state.withCapitals[folded] ?? []).union([key])
                    if rows[key] == nil { keys.remove(key) }
                    state.withCapitals[folded] = keys.nilIfEmpty
                }
            }
        }
        _ = node.tables.watch(AdoptedObject.self) { [weak self] rows, _ in
            let adopted = rows.all().isEmpty ? nil : rows
            self?.state.withLock { $0.adopted = adopted }
        }
    }

    /// A file of users takes names that differ only in their Unicode form as one. So does this.
    package static func canonical(_ name: String) -> String { Normalization.nfc(name) ?? name }

    private static func folded(_ key: RowKey) -> RowKey {
        RowKey(bytes: key.bytes.map(Syntax.lower))
    }

    package func users(namedLike name: String) -> [String] {
        let folded = Self.folded(RowKey(Self.canonical(name)))
        return self.state.withLock { state in
            let keys = (state.withCapitals[folded] ?? []).sorted() + [folded]
            return keys.compactMap { state.users?[$0]?.name }
        }
    }

    package var isEmpty: Bool { self.state.withLock { $0.sample.isEmpty } }

    package var allowsScram: Bool { self.state.withLock { $0.withoutScram.isEmpty } }

    package var anyHash: String? { self.sampleHash(0) }

    package func sampleHash(_ choice: UInt64) -> String? {
        let sample = self.state.withLock { $0.sample }
        return sample.isEmpty ? nil : self.hash(of: sample[Int(choice % UInt64(sample.count))])
    }

    package func password(of name: String) -> StoredPassword {
        let rows = self.state.withLock { $0.users }
        guard let user = rows?[RowKey(Self.canonical(name))] else { return .none }
        return self.hash(of: user).map { .hash($0) } ?? .sealed
    }

    package func stream(of name: String) -> StreamMark? {
        self.state.withLock { $0.users }?[RowKey(Self.canonical(name))]?.stream
    }

    package func noteUse(ofKey id: String) { self.keys.noteUse(of: id) }

    package var hasAccounts: Bool { self.keys.mayExist }

    package func key(_ id: String) -> SignInKey? { self.keys.key(id) }

    package func isOfKey(_ text: String) -> Bool { self.keys.isOfKey(text) }

    package func verifier(ofKey id: String) -> StoredPassword { self.keys.verifier(of: id) }

    package func isAdopted(_ name: String) -> Bool {
        self.state.withLock { $0.adopted }?[AdoptedObject.key(.user, Self.canonical(name))] != nil
    }

    /// Nil without the seal key.
    package func hash(of user: ClusterUser) -> String? {
        // The status already tells the operator which key is missing.
        let bytes = try? self.node.seal.open(user.hash, for: ClusterUser.table, user.key)
        return bytes.map { $0.utf8Text }
    }

    package func readBarrier(_ answer: @escaping @Sendable (Bool) -> Void) {
        guard self.node.isClustered else { return answer(true) }
        Task { answer(await self.isCurrent()) }
    }

    /// A cluster that keeps no users or accounts pays no log entry for a wrong name.
    private func isCurrent() async -> Bool {
        guard self.isEmpty, !self.hasAccounts else { return await self.node.sharedReadBarrier() }
        return await self.node.state().hasQuorum
    }
}
