// Services.swift - makes the service of each feature, and connects them.
//
// Why       Tenants and Operations do not import each other, so they compile side by side. What one
//           needs of the other is passed here.
// See       AllRoutes.

package import Admission
package import Cluster
package import Directories
import HTTPServer
package import Management
package import Operations
package import Primitives
package import QueueModel
package import Settings
package import Tenants

/// One per node; used from any thread.
package final class Services: Sendable {
    package let node: NodeAccess
    package let admission: AdmissionService
    package let userDirectory: ClusterUsers
    private let keyDirectory: APIKeyDirectory
    private let accountDirectory: ClusterAccounts
    private let tokens: ReportTokens
    private let declarations: Declarations

    package let queue: QueueService
    package let history: HistoryService
    package let stats: StatsService
    package let accounts: AccountService
    package let keys: KeyService
    package let domains: DomainService
    package let webhooks: WebhookService
    package let suppression: SuppressionService
    package let messages: MessageService
    package let content: ContentService
    package let feedback: FeedbackService
    package let reports: ReportService
    package let ses: SESService
    package let enrollment: EnrollmentService
    package let users: UserService
    package let lookups: LookupService
    package let providers: ProviderService
    package let status: StatusService
    package let membership: MembershipService
    package let config: ConfigService
    package let recovery: RecoveryService
    package let seal: SealKeyService
    package let audit: AuditService
    package let addresses: AddressService
    package let doctor: DoctorService
    package let notify: NotifyService
    package let certificates: CertificateService

    /// Call before the node starts.
    package init(_ node: NodeAccess, _ settings: Settings, admission: AdmissionService) {
        self.node = node
        self.admission = admission
        self.tokens = ReportTokens(node, settings)
        let keys = APIKeyDirectory(node)
        node.serveApplyWaits()
        let accounts = ClusterAccounts(node, settings)
        self.keyDirectory = keys
        self.accountDirectory = accounts
        self.userDirectory = ClusterUsers(node, keys: keys, accounts: accounts)
        admission.attach(accounts)

        self.queue = QueueService(
            node, settings, accounts: accounts, keys: keys, admission: admission)
        self.history = HistoryService(node, accounts: accounts, keys: keys, queue: self.queue)
        self.history.attach(to: admission, settings)
        self.history.serveTranscripts()
        self.stats = StatsService(node, accounts: accounts, queue: self.queue)
        self.webhooks = WebhookService(node, accounts: accounts, history: self.history)
        self.accounts = AccountService(
            node, accounts: accounts, keys: keys, queue: self.queue, webhooks: self.webhooks)
        self.domains = DomainService(node, settings, self.tokens)
        self.keys = KeyService(
            node, accounts: accounts, keys: keys, webhooks: self.webhooks)
        self.declarations = Declarations(
            node, settings,
            kinds: [
                self.accounts, DeclaredKeys(node), WebhookDeclarations(self.webhooks),
                DeclaredDomains(self.domains), DedicatedPools(node, accounts: accounts),
            ])
        self.suppression = SuppressionService(node, accounts: accounts)
        self.messages = MessageService(
            node, settings, admission: admission, accounts: accounts, keys: keys,
            history: self.history, tokens: self.tokens)
        self.content = ContentService(node, messages: self.messages, tokens: self.tokens)
        self.feedback = FeedbackService(node, tokens: self.tokens, history: self.history)
        self.reports = ReportService(node, accounts: accounts, feedback: self.feedback)
        self.ses = SESService(
            node, accounts: accounts, messages: self.messages, domains: self.domains,
            suppression: self.suppression, stats: self.stats)

        let statistics: StatisticsSource = { [stats = self.stats] query in
            try await stats.statistics(query, isConfined: false)
        }
        self.lookups = LookupService(node, settings)
        self.users = UserService(node, settings, users: self.userDirectory)
        self.providers = ProviderService(node, settings, accounts: accounts, statistics: statistics)
        self.status = StatusService(
            node, settings, providers: self.providers, statistics: statistics)
        self.membership = MembershipService(node)
        self.config = ConfigService(node, declarations: self.declarations)
        self.recovery = RecoveryService(
            node, settings, queue: self.queue, formerEnds: self.history.formerEnds)
        self.addresses = AddressService(
            node, accounts: accounts, history: self.history, reports: self.reports)
        self.seal = SealKeyService(node)
        self.audit = AuditService(node)
        self.certificates = CertificateService(node, settings)
        self.doctor = DoctorService(
            node, status: self.status, config: self.config, seal: self.seal, audit: self.audit)
        self.notify = NotifyService(node, status: self.status, config: self.config)
        self.enrollment = EnrollmentService(node, doctor: self.doctor)
        admission.attach(reports: self.reports)
    }

    /// What `config adopt` hands over besides the settings. `any`: each has its type.
    package var adoptables: [any AdoptableInput] { [AdoptableUsers(self.config), self.domains] }

    /// Begins the periodic work. Call once, before the node starts.
    package func monitor() {
        self.node.lookAfterKeptContent()
        self.status.monitor { [accounts, addresses, declarations, suppression] in
            declarations.review()
            accounts.finishRemovals()
            addresses.finishErasures()
            suppression.foldOldNames()
        }
    }

    package func reload(_ settings: Settings) {
        self.accountDirectory.use(settings)
        self.domains.use(settings)
        self.declarations.use(settings)
        self.queue.use(settings)
        self.history.use(settings)
        self.users.use(settings)
        self.lookups.use(settings)
        self.providers.use(settings)
        self.status.use(settings)
        self.tokens.use(settings)
    }
}

extension DomainService: AdoptableInput {}

extension QueueService: TenantQueue {
    package func drop(_ filter: QueueFilter, reason: String, by: String) async throws(NodeError) {
        _ = try await self.act(.drop, filter, dryRun: false, reason: reason, by: by)
    }
}

extension Services: AdminNode {
    package func leader() async -> NodeName? { await self.node.leader() }

    package func auditRow(
        action: String, summary: String, by: String, keyID: String, client: String,
        facts: [String: String]
    ) async -> AuditRow {
        self.node.auditRow(
            action: action, summary: summary, by: by, keyID: keyID, client: client,
            facts: await self.node.hashingAddresses(in: facts))
    }

    package func record(_ row: AuditRow) async { await self.node.record(row) }

    package func waitForListeners() async { await self.node.waitForListeners() }

    package var hasOperatorKeys: Bool { self.keyDirectory.hasOperatorKeys }

    package func account(_ name: String) -> AccountRow? { self.accountDirectory.row(name) }

    package func noteShortage(of resource: String, largestOwners: () -> String) {
        self.node.noteShortage(of: resource, largestOwners: largestOwners)
    }

    package func catchUp() async {
        if self.node.isClustered { _ = await self.node.sharedReadBarrier() }
    }

    package func noteUse(ofKey id: String) { self.keyDirectory.uses.note(id) }

    package func key(_ id: String) -> APIKey? { self.keyDirectory[id] }

    package func searchKey(_ id: String) async throws(KeySearchFailure) -> APIKey? {
        try await self.keyDirectory.search(id)
    }
}
