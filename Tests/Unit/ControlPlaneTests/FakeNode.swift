import API
import Directories
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Settings
import Synchronization

@testable import Cluster  // for the initialisers of its values
@testable import HTTPServer
@testable import MailQueue
@testable import Operations
@testable import QueueModel
@testable import Tenants

/// A node of one test: answers from constants, notes what it was asked.
final class FakeNode: AdminNode, StatusServing, MessageServing, QueueServing, ProviderServing,
    MembershipServing
{
    struct State {
        var readiness = Readiness.ready
        var failure: NodeError?
        var asked: [String] = []
        var submitted: [String] = []
        /// Who wanted verbs.
        var operators: [String] = []
        var isWithinList = false
        var audit: [AuditRow] = []
        var keys: [String: APIKey] = [:]
        /// Those that only the leader has; nil: there is no leader.
        var leaderKeys: [String: APIKey]? = [:]
    }
    let state = Mutex(State())

    static let id = QueueID(session: SessionID(raw: 1), sequence: 34)
    static let message = MessageView(
        queueID: FakeNode.id, sender: "a@b.c",
        originalBytes: 1234, acceptedAt: WallTime(milliseconds: 1_788_510_930_000),
        receivedFrom: "",
        deliveries: [
            DeliveryView(
                id: DeliveryID(message: FakeNode.id, index: 0), destination: "y.z",
                recipients: ["x@y.z", "q@y.z"],
                indexes: [0, 1], isWhole: true, state: .deferred, attempts: 2,
                nextAttempt: .zero + .seconds(60), node: "a",
                lastReply: Reply(451, EnhancedCode(4, 3, 0), "\"later\""))
        ], ended: 0, reportsOwed: 0)

    func asked() -> [String] { self.state.withLock { $0.asked } }

    private func note(_ text: String) throws {
        let failure = self.state.withLock { state in
            state.asked.append(text)
            return state.failure
        }
        if let failure { throw failure }
    }

    var readiness: Readiness { self.state.withLock { $0.readiness } }

    func leader() async -> NodeName? { exampleStatus.leader }

    func status() async -> ClusterStatus { exampleStatus }

    func wallTime(of time: QueueTime) async -> WallTime { Self.message.acceptedAt + (time - .zero) }

    /// Two slices: one message in the first, and another that matches in the second.
    func list(
        _ filter: QueueFilter, limit: Int, from cursor: QueueCursor
    ) async throws -> (messages: [MessageView], total: Int, next: QueueCursor) {
        let isFirst = self.state.withLock { state in
            defer { state.isWithinList = !state.isWithinList && state.failure == nil }
            return !state.isWithinList
        }
        guard isFirst else {
            var end = cursor
            _ = MailListing.list(filter, cursor: &end, steps: 1, limit: limit, in: MailQueue())
            return ([], 1, end)
        }
        try self.note("list \(describe(filter)) \(limit)")
        return ([Self.message], 6, cursor)
    }

    func resolve(_ filter: QueueFilter) async throws -> QueueFilter { filter }

    var hasAccounts: Bool { false }

    var showsStaleQueue: Bool { false }

    func view(_ id: QueueID) async throws -> MessageView {
        try self.note("show \(id.text)")
        return Self.message
    }

    func signing(of id: QueueID) async -> String? { nil }

    func body(_ id: QueueID) async throws -> MessageBody {
        try self.note("body \(id.text)")
        return MessageBody(parts: [ByteBuffer(string: "A: b\r\n"), ByteBuffer(string: "\r\nx\r\n")])
    }

    func act(
        _ verb: QueueAction.Verb, _ filter: QueueFilter, dryRun: Bool, reason: String, by: String,
        progress: WorkProgress?
    ) async throws -> ActionDocument {
        try self.note("\(verb) \(describe(filter)) \(dryRun) \(reason)")
        self.state.withLock { $0.operators.append(by) }
        var result = ActionDocument()
        result.matched = 3
        result.changed = dryRun ? 0 : 2
        result.inFlight = 1
        result.messages = 1
        result.recipients = 2
        if dryRun {
            var named = ActionDocument.Named()
            named.id = Self.id.text
            named.recipients = ["x@y.z", "q@y.z"]
            result.named = [named]
        }
        return result
    }

    func set(
        _ rule: StandingRule, queued filter: QueueFilter, dryRun: Bool, progress: WorkProgress?
    ) async throws -> (result: ActionDocument, rule: RuleDocument) {
        try self.note(
            "set \(rule.action.name) \(describe(rule.filter)) \(rule.duration.inMilliseconds) "
                + "\(describe(filter)) \(dryRun)")
        var result = ActionDocument(isDryRun: dryRun)
        result.matched = 3
        return (result, Self.rule)
    }

    private static var rule: RuleDocument {
        var rule = RuleDocument()
        rule.id = "7"
        return rule
    }

    func checkNames(in filter: QueueFilter) {}
    func check(_ rule: StandingRule) {}
    func note(onMailMissedBy filter: QueueFilter, isRule: Bool) -> ReasonDocument? { nil }

    func rewrite(_ filter: QueueFilter, dryRun: Bool, by: String, progress: WorkProgress)
        -> ActionDocument
    { ActionDocument() }

    func order(toPool pool: String?, route: String?) -> SteeringOrder { .pool(pool ?? "") }

    func rules() async throws -> [RuleDocument] { [Self.rule] }

    func cancelRule(_ id: UInt64) async throws -> RuleDocument? {
        id == 7 ? Self.rule : nil
    }

    func summary() async throws -> SummaryDocument {
        try self.note("summary")
        var summary = SummaryDocument()
        (summary.ages, summary.providers) = (["<5m"], [SummaryDocument.Site()])
        return summary
    }

    func why(_ name: String, address: String?) async throws -> WhyDocument {
        try self.note("why \(name) \(address ?? "-")")
        return WhyDocument()
    }

    func resume(_ name: String) async throws -> ResumeDocument {
        try self.note("resume \(name)")
        return ResumeDocument()
    }

    func change(
        _ change: ClusterChange, wait: Duration
    ) async throws -> ClusterProgress {
        try self.note(
            "\(change.verb.rawValue) \(change.node ?? "-") \(change.isForced) \(change.isDryRun) "
                + "\(wait.inMilliseconds)")
        return ClusterProgress(
            node: change.node ?? "b", isDone: change.verb == .undrain, isLeader: true,
            sessionsIn: 2, leases: 3, lost: 1, below: 4, lostMessages: [Self.id],
            canLose: 1, isLeaving: change.node == "leaving")
    }

    func auditRow(
        action: String, summary: String, by: String, keyID: String, client: String,
        facts: [String: String]
    ) -> AuditRow {
        AuditRow(
            time: Self.message.acceptedAt, serial: 0, node: "a", action: action, summary: summary,
            by: by, keyID: keyID, client: client, facts: facts)
    }

    func record(_ row: AuditRow) async { self.state.withLock { $0.audit.append(row) } }

    var hasOperatorKeys: Bool { self.state.withLock { !$0.keys.isEmpty } }

    func account(_ name: String) -> AccountRow? {
        var account = AccountRow(name: name, createdAt: WallTime(milliseconds: 1))
        account.options.platform = name == "shop" ? "anna" : ""
        return name == "deleted" ? nil : account
    }
    func waitForListeners() {}
    func catchUp() {}
    func noteUse(ofKey id: String) {}
    func noteShortage(of resource: String, largestOwners: () -> String) {}

    func summary(of filter: QueueFilter) async throws -> SummaryDocument { SummaryDocument() }

    func key(_ id: String) -> APIKey? { self.state.withLock { $0.keys[id] } }

    func searchKey(_ id: String) async throws(KeySearchFailure) -> APIKey? {
        guard let keys = self.state.withLock({ $0.leaderKeys }) else { throw .noLeader }
        self.state.withLock { $0.keys[id] = keys[id] }
        return keys[id]
    }

    func inject(_ batch: [Injection], of principal: Principal, expandingFor call: Call?)
        async throws -> [InjectionResult]
    {
        try batch.map { try self.inject($0, of: principal) }
    }

    /// Has the limits of a real admission, with `relay.max_message = 1000`.
    private func inject(_ mail: Injection, of principal: Principal) throws -> InjectionResult {
        var settings = Settings()
        settings.relay.maxMessageBytes = 1000
        let envelope = Envelope(
            sender: mail.sender, recipients: mail.recipients.map { Recipient(address: $0) })
        do {
            _ = try AdmissionPolicy(settings)
                .envelope(envelope, contentBytes: mail.content.readableBytes, of: principal)
        } catch {
            return .refused(error, recipients: [])
        }
        try self.note("submit \(mail.sender) \(mail.recipients) \(mail.content.readableBytes)")
        self.state.withLock { $0.submitted.append(String(buffer: mail.content)) }
        return mail.key == "again" ? .repeated(Self.id) : .accepted(Self.id)
    }
}

extension RouteList<FakeNode> {
    /// All that need no real node.
    static var faked: Self {
        var routes = Self()
        routes.include(.health) { $0 }
        routes.include(.messages) { $0 }
        routes.include(.queue) { $0 }
        routes.include(.providerPauses) { $0 }
        routes.include(.clusterStatus) { $0 }
        routes.include(.membership) { $0 }
        routes.include(.openAPI)
        routes.include(.page)
        return routes
    }
}

private func describe(_ filter: QueueFilter) -> String {
    var parts: [String] = []
    if let id = filter.id { parts.append("id=\(id.text)") }
    if let from = filter.from { parts.append("from=\(from)") }
    if let to = filter.to { parts.append("to=\(to)") }
    if let domain = filter.domain { parts.append("domain=\(domain)") }
    if let older = filter.older { parts.append("older=\(older.inMilliseconds)") }
    if let newer = filter.newer { parts.append("newer=\(newer.inMilliseconds)") }
    if let state = filter.state { parts.append("state=\(state)") }
    return "[\(parts.joined(separator: ","))]"
}

let exampleStatus: ClusterStatus = {
    var status = ClusterDocument(reading: [
        "leader": "a", "cluster_id": .text(Base32.text(33)), "possible_duplicates": 2,
        "queue": [
            "messages": 5, "recipients": 6, "due": 1, "leased": 2, "deferred": 3,
            "stored_bytes": 70, "original_bytes": 100,
        ],
        "local": ["voters": 1, "voters_reachable": 1],
    ])
    status.rates.accepted = 1.5
    status.featureLevel = Int(FeatureLevel.newest)
    status.featureLevelNewest = status.featureLevel
    var node = ClusterDocument.Node(reading: [
        "name": "a", "role": "voter", "leader": true, "applied": 12, "leases": 3,
        "sessions": ["in": 2, "out": 1],
    ])
    node.diskFreeRatio = 0.5
    var whole = ClusterStatus(
        document: status, term: 4, nodes: [NodeReport(document: node, state: .ready)])
    whole.problems = [StatusReason(.draining, on: "a", "a is drained", remedy: "undrain it")]
    whole.document.flow = .init("idle", "")
    whole.completeDocument()
    return whole
}()
