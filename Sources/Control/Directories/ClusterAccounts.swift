// ClusterAccounts.swift - this node's copy of the cluster's accounts, for lookups from any thread.
//
// Cost      a lookup is one hash. A change rebuilds only the accounts that it names.
// See       Docs/Internals/Access.md#accounts.

package import Cluster
package import MailPolicy
package import NIOCore
import NodeAPI
package import Primitives
package import QueueModel
package import Settings
import Synchronization
import Tables

package final class ClusterAccounts: AccountDirectory {
    private struct State {
        /// Never iterated.
        var active: [String: (row: AccountRow, account: Account)] = [:]
        var rows: ResidentRows<AccountRow>?
        var dropping: Set<String> = []
    }

    private let node: NodeAccess
    private let state = Mutex(State())
    private let configured = Mutex<[String]>([])

    package init(_ node: NodeAccess, _ settings: Settings) {
        self.node = node
        self.use(settings)
        let domains = node.tables.watch(SigningDomain.self)
        _ = node.tables.watch(AccountRow.self) { [weak self] rows, changed in
            self?.state.withLock { state in
                for key in changed {
                    guard let name = (rows[key] ?? state.rows?[key])?.name else { continue }
                    state.active[name] = nil
                    state.dropping.remove(name)
                    guard let row = rows[key] else { continue }
                    switch row.life {
                    case .active: state.active[name] = (row, Account(row, domains))
                    case .dropping: state.dropping.insert(name)
                    case .deleted: break
                    }
                }
                state.rows = rows
            }
        }
    }

    package func use(_ settings: Settings) {
        let names = settings.accounts.map { $0.name.lowercased() }
        self.configured.withLock { $0 = names }
    }

    package func platform(ofAccount name: String) -> String {
        self.state.withLock { $0.active[name]?.0.platform ?? "" }
    }

    /// The name of each `[[account]]` of the settings, in lower case.
    package var configuredNames: [String] { self.configured.withLock { $0 } }

    /// Whether the name is that of an `[[account]]`, or of a managed account.
    package func knows(_ name: String) -> Bool {
        self.configuredNames.contains(name) || self.row(name) != nil
    }

    /// Throws unless this node knows the name, if need be after it has caught up.
    package func require(_ name: String) async throws(NodeError) {
        guard !self.knows(name) else { return }
        await self.node.readBarrierIfClustered()
        guard self.knows(name) else { throw .noSuchAccount(name) }
    }

    /// Nil unless the account is active.
    package func row(_ name: String) -> AccountRow? {
        self.state.withLock { $0.active[name]?.row }
    }

    /// Whose mail goes by this name now. Any name that no active row has counts as configured.
    package func id(named name: String) -> AccountID {
        self.row(name)?.id ?? AccountID(name: name, createdIndex: nil)
    }

    /// The scope follows later changes of the accounts.
    package func scope(of holder: AccountScope.Holder) -> AccountScope {
        AccountScope(holder) { name in
            self.state.withLock { $0.active[name]?.row ?? $0.rows?[RowKey(name)] }
        }
    }

    /// Returns nil unless the owner is a platform or an active account.
    package func scope(ofOwner owner: String) -> AccountScope? {
        if let name = Platform.name(ofOwner: owner) { return self.scope(of: .platform(name)) }
        return self.row(owner).map { self.scope(of: .account($0.id)) }
    }

    package var isEmpty: Bool { self.state.withLock { $0.active.isEmpty } }

    /// The accounts whose deletion is not complete.
    package var dropping: [String] { self.state.withLock { $0.dropping }.sorted() }

    package func account(named name: String) -> Account? {
        self.state.withLock { $0.active[name]?.account }
    }

    package func checkQuota(
        _ facts: Facts<MessageFact>, on loop: any EventLoop,
        answer: @escaping (IntakeRefusal?) -> Void
    ) {
        self.node.checkAccountQuota(facts, on: loop, answer: answer)
    }
}

extension Account {
    fileprivate convenience init(_ row: AccountRow, _ domains: TableWatch<SigningDomain>) {
        self.init(managed: row.id, hasRate: row.rate != nil, options: row.options) {
            [name = row.name, platform = row.platform, senders = row.senders] domain in
            guard let known = domains.rows.map(VerifiedDomains.init) else { return .unclaimed }
            let own = known.standing(of: domain, for: name)
            if case .verified = own { return .verified }
            switch (own, known.sharedStanding(of: domain, platform: platform, senders: senders)) {
            case (_, .verified): return .shared(senders)
            case (_, .unverified(let name)): return .sharedUnverified(name)
            case (.unverified(let name), .unclaimed): return .unverified(name)
            case (_, .unclaimed): return .unclaimed
            }
        }
    }
}

extension AccountRate {
    package var text: String { Settings.Rate(count: self.count, per: self.per).description }
}

extension Settings {
    /// The size of the whole queue, from which an account's default quota follows.
    package var queueLimit: AccountLoad {
        AccountLoad(
            messages: UInt64(self.relay.queuedMessagesBase),
            bytes: UInt64(self.relay.maxQueuedBytes))
    }
}
