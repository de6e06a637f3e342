// ClusterAccounts.swift - this node's copy of the cluster's accounts, for lookups from any thread.
//
// Cost      a lookup is one hash. A change rebuilds only the accounts that it names, and the
//           conditions if it touches any.
// See       Docs/Internals/Access.md#accounts.

package import API
package import Cluster
package import MailPolicy
package import NIOCore
import Networking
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
        var customers = 0
        /// The accounts of commands that have conditions.
        var matching: [String: AccountRow] = [:]
        var clients = AccountClients()
        var rows: ResidentRows<AccountRow>?
        var dropping: Set<String> = []

        mutating func update(
            _ rows: ResidentRows<AccountRow>, _ changed: [RowKey],
            _ domains: TableWatch<SigningDomain>
        ) {
            var hasNewClients = false
            for key in changed {
                guard let name = (rows[key] ?? self.rows?[key])?.name else { continue }
                if self.active.removeValue(forKey: name)?.row.isOwn == false { self.customers -= 1 }
                if self.matching.removeValue(forKey: name) != nil { hasNewClients = true }
                self.dropping.remove(name)
                if rows[key]?.life == .dropping { self.dropping.insert(name) }
                guard let row = rows[key], row.life == .active else { continue }
                self.active[name] = (row, Account(row, domains))
                if !row.isOwn { self.customers += 1 }
                guard row.options.hasClients, !row.isDeclared, !row.isDisabled else { continue }
                self.matching[name] = row
                hasNewClients = true
            }
            self.rows = rows
            guard hasNewClients else { return }
            let ordered = self.matching.values.sorted {
                ($0.createdAt, $0.name) < ($1.createdAt, $1.name)
            }
            self.clients = AccountClients(ordered.map { ($0.name, $0.options) })
        }
    }

    private let node: NodeAccess
    private let state = Mutex(State())
    /// The settings, and the position of each `[[account]]` in them.
    private let declared: Mutex<(settings: Settings, places: [String: Int])>

    package init(_ node: NodeAccess, _ settings: Settings) {
        self.node = node
        self.declared = Mutex((settings, [:]))
        self.use(settings)
        let domains = node.tables.watch(SigningDomain.self)
        _ = node.tables.watch(AccountRow.self) { [weak self] rows, changed in
            self?.state.withLock { $0.update(rows, changed, domains) }
        }
    }

    package func use(_ settings: Settings) {
        let places = Dictionary(settings.accounts.enumerated().map { ($1.name, $0) }) { $1 }
        self.declared.withLock { $0 = (settings, places) }
    }

    package var settings: Settings { self.declared.withLock { $0.settings } }

    /// Returns the refusal of a command that would change the account, if the settings declare it.
    package func declaration(of name: String) -> APIError? {
        self.declared.withLock { declared in
            declared.places[name].map {
                .declared("the account \(name)", at: "account[\($0)]", in: declared.settings)
            }
        }
    }

    /// Until the row of an `[[account]]` is stored, only the settings have its options.
    package func options(of name: String) -> AccountOptions? {
        self.row(name)?.options
            ?? self.declared.withLock { declared in
                declared.places[name].map { declared.settings.accounts[$0].options }
            }
    }

    /// The rows that the declared accounts will get, as far as they have none yet.
    package var unstored: [AccountRow] {
        self.settings.accounts.filter { self.row($0.name) == nil }.map { declared in
            var row = AccountRow(name: declared.name, createdAt: SystemClock.wallTime())
            row.options = declared.options.resolved
            row.isDeclared = true
            return row
        }
    }

    package func platform(ofAccount name: String) -> String {
        self.state.withLock { $0.active[name]?.row.platform ?? "" }
    }

    package func knows(_ name: String) -> Bool { self.options(of: name) != nil }

    /// Throws unless this node knows the name, if need be after it has caught up.
    package func require(_ name: String) async throws(NodeError) {
        guard !self.knows(name) else { return }
        await self.node.readBarrierIfClustered()
        guard self.knows(name) else { throw .noSuchAccount(name) }
    }

    /// Returns nil if the account is deleted. It may be disabled.
    package func row(_ name: String) -> AccountRow? {
        self.state.withLock { $0.active[name]?.row }
    }

    /// Whose mail goes by this name now. Any name that no active row has counts as an own account.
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

    package var isEmpty: Bool {
        self.state.withLock { $0.active.isEmpty } && self.declared.withLock { $0.places.isEmpty }
    }

    package var hasCustomers: Bool { self.state.withLock { $0.customers > 0 } }

    /// The accounts whose deletion is not complete.
    package var dropping: [String] { self.state.withLock { $0.dropping }.sorted() }

    package var clients: AccountClients { self.state.withLock { $0.clients } }

    package func account(named name: String) -> Account? {
        self.state.withLock { state in
            state.active[name]?.row.isDisabled == false ? state.active[name]?.account : nil
        }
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
        self.init(row.id, row.options, isDeclared: row.isDeclared) {
            [name = row.name, platform = row.platform, senders = row.senders] domain in
            guard let known = domains.rows.map(VerifiedDomains.init) else { return .unclaimed }
            let own = known.standing(of: domain, for: name)
            if case .verified = own { return .verified }
            switch (own, known.sharedStanding(of: domain, platform: platform, senders: senders)) {
            case (_, .verified): return .shared(senders)
            case (_, .unverified(let name)): return .sharedUnverified(name)
            case (.unverified(let claimed), .unclaimed):
                // After a rebuild, the record is usually there, and applications are retrying.
                let row = domains.rows?[SigningDomain.key(claimed, account: name)]
                let isNew = row?.provenance == .declared && row?.keys.first?.record == .unknown
                return isNew ? .unchecked(claimed) : .unverified(claimed)
            case (_, .unclaimed): return .unclaimed
            }
        }
    }
}

extension Settings {
    /// The size of the whole queue, from which an account's default quota follows.
    package var queueLimit: AccountLoad {
        AccountLoad(
            messages: UInt64(self.relay.queuedMessagesBase),
            bytes: UInt64(self.relay.maxQueuedBytes))
    }
}
