// OperatorService.swift - what operators ask of a node and do to it, callable from any thread.
//
// Takes     operators' filters and commands; whole messages, for admission.
// Gives     values and documents of the answering node's applied state.
// Never     reaches the node other than through NodeAccess.
// Cost      lists and actions walk the queue in slices, so that the node's loop stays free.

import API
package import Admission
package import Cluster
import MailPolicy
package import MailQueue
import NodeAPI
package import Primitives
package import Settings
import Storage
import Synchronization

/// One per node. Each subject adds its functions in a folder of its own.
package final class OperatorService: Sendable {
    package typealias Filter = QueueFilter
    package typealias Verb = QueueAction.Verb

    /// What the services need of the settings that a reload replaces.
    struct Configuration: Sendable {
        let routes: RouteTable
        let pace: PaceSettings
        /// The accounts' names in lower case.
        let accounts: [String]
        let signIn: SignInSettings
        let pools: [String: String]
        let poolNames: [String]
        let queueLimit: AccountLoad

        init(_ settings: Settings) {
            self.routes = RouteTable(settings)
            self.pace = PaceSettings(settings)
            self.signIn = SignInSettings(settings)
            self.pools = settings.accountPools
            self.poolNames = settings.pools.map(\.name)
            self.queueLimit = AccountLoad(
                messages: UInt64(settings.relay.maxQueuedMessages),
                bytes: UInt64(settings.relay.maxQueuedBytes))
            self.accounts = settings.accounts.map { $0.name.lowercased() }
        }
    }

    /// Messages to scan before yielding the event loop.
    static let sliceMessages = 2000

    package let node: NodeAccess
    package let admission: AdmissionService
    package let domains: DomainService
    package let keys: KeyDirectory
    package let users: ClusterUsers
    package let webhooks: WebhookService
    package let accounts: KeptAccounts
    package let reportTokens: ReportTokens
    let backupOrigin: String
    let idempotencyKeysMax: Int
    /// Nil until the program has attached it.
    let keeper = Mutex<SettingsKeeper?>(nil)
    let routeTrier = Mutex<(any RouteTrier)?>(nil)  // existential: Delivery is beside this target
    let searchTurns = SearchTurns()
    let recentSites = RecentAnswer<Result<SiteOverview, NodeError>>()
    let recentPeerProblems = RecentAnswer<[ProblemsDocument.Problem]>()
    private let reloadable: Mutex<Configuration>

    /// Call before the node starts.
    package init(_ node: NodeAccess, _ settings: Settings, admission: AdmissionService) {
        self.node = node
        self.admission = admission
        self.reportTokens = ReportTokens(node, settings)
        self.domains = DomainService(node, self.reportTokens)
        self.keys = KeyDirectory(node)
        node.serveSpread()
        self.accounts = KeptAccounts(node)
        self.users = ClusterUsers(node, keys: KeySignIns(node, self.keys, self.accounts))
        admission.attach(self.accounts)
        self.webhooks = WebhookService(node)
        self.idempotencyKeysMax = settings.admin.maxIdempotencyKeys
        self.backupOrigin = settings.backupOrigin
        self.reloadable = Mutex(Configuration(settings))
        node.attach(Issuer())
        self.serveUserFiles()
        self.serveProblems()
    }

    package var tables: TableService { self.node.tables }

    var configuration: Configuration { self.reloadable.withLock { $0 } }

    package func reload(_ settings: Settings) {
        let fresh = Configuration(settings)
        self.reloadable.withLock { $0 = fresh }
        self.reportTokens.use(settings)
    }

    /// See `NodeAccess.change`.
    package func change(
        _ change: ClusterChange, wait: Duration
    ) async throws(NodeError) -> ClusterProgress {
        try await self.node.change(change, wait: wait)
    }

    /// The wall time of a queue time, for printing.
    package func wallTime(of time: QueueTime) async -> WallTime {
        await self.node.wallTime(of: time)
    }
}
