// WebhookService.swift - webhooks as any node serves them: state, tests, attempts.
//
// Why       attempts stay in the memory of the node that made them, so a request costs no log
//           entry. Whoever wants them asks all nodes.

package import API
package import Cluster
package import Directories
import History
import MailQueue
import Networking
import NodeAPI
import OpenSSL
import Primitives
package import QueueModel
import Settings
import Synchronization
import Tables

extension PeerTopic {
    /// The request is a webhook's id. The answer is a `WebhookAttemptsDocument`.
    fileprivate static let webhookAttempts = PeerTopic("webhook-attempts")
}

package final class WebhookService: Sendable {
    static let attemptsMax = 20
    /// Each of the two generations of attempts has at most this many.
    private static let generationMax = 50_000
    private static let testsMax = 64

    /// When the young generation is full, the old one is forgotten. Neither is iterated.
    private struct Attempts {
        var young: [String: [WebhookAttempt]] = [:]
        var old: [String: [WebhookAttempt]] = [:]
        var count = 0
    }

    let node: NodeAccess
    let accounts: ClusterAccounts
    let history: HistoryService
    let status: OperatorWebhookStatus
    private let client = Mutex<WebhookClient?>(nil)
    private let declarations = Mutex<DeclaredWebhooks>(DeclaredWebhooks(nil))
    private let attempts = Mutex(Attempts())
    /// The accounts whose test is under way.
    private let testing = Mutex<Set<String>>([])

    package init(_ node: NodeAccess, accounts: ClusterAccounts, history: HistoryService) {
        self.node = node
        self.accounts = accounts
        self.history = history
        self.status = OperatorWebhookStatus(node)
        node.serve(.webhookAttempts) { request in
            let id = request.bytes.utf8Text
            var answer = WebhookAttemptsDocument()
            let attempts = self.attempts.withLock { $0.young[id] ?? $0.old[id] ?? [] }
            answer.attempts = await self.withoutErasedAddresses(attempts, ofHook: id)
                .map(WebhookAttemptDocument.init)
            return answer.json.bytes
        }
    }

    /// An endpoint's answer may repeat an address from the request.
    private func withoutErasedAddresses(_ attempts: [WebhookAttempt], ofHook id: String) async
        -> [WebhookAttempt]
    {
        guard attempts.contains(where: { $0.answer.contains("@") }) else { return attempts }
        let rows = await self.node.peekRows(HistoryErasure.self)
        guard let key = rows.last?.addressKey else { return attempts }
        let hooks = await self.node.peekRows(AccountWebhook.self)
        let owner = hooks.first { $0.id == id }?.account ?? ""
        let own = self.accounts.scope(ofOwner: owner)
        // A masked answer must not tell a customer whom another customer has erased.
        let related = rows.filter { row in
            guard !owner.isEmpty, let holder = ErasingCustomer(text: row.account)?.holder else {
                return true
            }
            if case .account(let account) = holder { return own?.includes(account) == true }
            return holder == own?.holder
                || holder == .platform(self.accounts.platform(ofAccount: owner))
        }
        let hashes = Set(related.map(\.hash))
        return attempts.map { attempt in
            var masked = attempt
            masked.answer = AddressScanner.replacing(in: attempt.answer) {
                hashes.contains(key.hash(of: $0)) ? Person.placeholder : $0
            }
            return masked
        }
    }

    var declared: DeclaredWebhooks { self.declarations.withLock { $0 } }

    /// The client is nil until the node has loaded its settings.
    var currentClient: WebhookClient? { self.client.withLock { $0 } }

    func use(_ settings: Settings, _ client: WebhookClient) {
        let declared = DeclaredWebhooks(settings, after: self.declared)
        self.client.withLock { $0 = client }
        self.declarations.withLock { $0 = declared }
        for webhook in settings.webhooks where webhook.account.isEmpty {
            self.status.register(webhook.name)
        }
    }

    /// Returns nil if the webhook's account is not active.
    func scope(of hook: AccountWebhook) -> AccountScope? {
        hook.isOperators
            ? self.accounts.scope(of: .operators) : self.accounts.scope(ofOwner: hook.account)
    }

    /// Why the webhook may not have this URL.
    func objection(to text: String, for hook: AccountWebhook) -> String? {
        guard let url = WebURL(text, allowsUser: true) else { return Self.fault(ofURL: text) }
        let policy = self.currentClient?.addressPolicy ?? WebhookAddressPolicy()
        return hook.isOperators ? nil : policy.objection(to: url)
    }

    private static func fault(ofURL text: String) -> String {
        if text.utf8.count > 2000 { return "it has more than 2000 bytes" }
        if text.utf8.contains(where: { $0 <= 0x20 || $0 >= 0x7F || $0 == UInt8(ascii: "#") }) {
            return "write blanks, # and other scripts with % escapes, and a host name as xn--…"
        }
        return "it takes the form https://[USER:PASSWORD@]HOST[:PORT]/PATH, with % escapes for / "
            + "and ? in a password"
    }

    // MARK: Requests.

    /// Nil if this node cannot sign yet.
    ///
    /// - Parameter addresses: count as this machine's own.
    func post(
        _ request: WebhookRequest, to hook: AccountWebhook, isTest: Bool = false,
        avoiding addresses: [IPAddress] = []
    ) async -> WebhookAttempt? {
        let declared = self.declared.entry(of: hook)?.settings
        var client = self.currentClient
        client?.addressPolicy.own += addresses
        guard let client, hook.declaration == nil || declared != nil,
            var attempt = await client.post(request, to: hook, declared: declared)
        else { return nil }
        attempt.isTest = isTest
        var kept = attempt
        kept.retryAfter = nil
        self.attempts.withLock { all in
            let earlier = all.young[hook.id] ?? all.old[hook.id] ?? []
            let list = earlier.suffix(Self.attemptsMax - 1) + [kept]
            all.count += list.count - (all.young[hook.id]?.count ?? 0)
            all.young[hook.id] = Array(list)
            if all.count >= Self.generationMax { all = Attempts(old: all.young) }
        }
        return attempt
    }

    /// Disables a webhook whose endpoint has answered 410, unless it has changed since.
    func noteGone(_ hook: AccountWebhook) async {
        do {
            guard var found = try await self.node.tables.row(AccountWebhook.self, hook.key),
                self.declared.resolved(found.row) == hook
            else { return }
            found.row.state = .gone
            let batch = TableBatch(replacing: found, with: found.row)
            let entry = self.node.auditRow(
                action: "updateWebhook", summary: "webhook disabled: its endpoint answered 410",
                facts: ["account": hook.account, "id": hook.id])
            try await self.node.tables.commit(batch, audit: entry)
        } catch {
            return  // the retry gets 410 again
        }
    }

    /// Posts one event of the kind `test` from this node, whatever the filter and the state.
    package func test(_ hook: AccountWebhook) async throws -> WebhookAttemptDocument {
        guard hook.declaration == nil || self.declared.entry(of: hook) != nil else {
            throw APIError.invalid("the settings no longer declare this webhook")
        }
        let mayBegin = self.testing.withLock {
            $0.count < Self.testsMax && $0.insert(hook.account).inserted
        }
        guard mayBegin else { throw APIError(.busy, "another test is under way; try again") }
        defer { self.testing.withLock { _ = $0.remove(hook.account) } }
        let cluster = await self.node.state().cluster
        let position = try await self.progress(of: [hook])[0].position
        var (page, event) = (EventsDocument(), EventDocument())
        (event.kind, event.account, event.id) = ("test", hook.account.nilIfEmpty, "test")
        (event.cluster, event.time) = (Base32.text(cluster.raw), SystemClock.wallTime().rfc3339)
        event.eventID = "\(event.cluster).\(Base32.text(Secrets.randomWord())).test"
        event.isTest = true
        page.events = [event]
        page.next = EventCursor(cluster: cluster, position: position).text
        guard let request = WebhookRequest(page, of: [], as: hook.format) else {
            unreachable("each format has a test event")
        }
        guard let attempt = await self.post(request, to: hook, isTest: true) else {
            throw APIError(.catchingUp, "this node waits for the seal key; try again")
        }
        return WebhookAttemptDocument(attempt)
    }

    // MARK: State.

    /// The newest first, from all nodes that answer.
    package func attempts(of hook: AccountWebhook) async -> WebhookAttemptsDocument {
        var all = WebhookAttemptsDocument()
        let answers = await self.node.askMembers(
            .webhookAttempts, Array(hook.id.utf8), timeout: .seconds(2))
        for (_, answer) in answers {
            do {
                let json = try JSON.parse(try answer.get())
                all.attempts += WebhookAttemptsDocument(reading: json).attempts.reversed()
            } catch {
                all.isComplete = false
            }
        }
        all.attempts = Array(all.attempts.sorted { $0.time > $1.time }.prefix(Self.attemptsMax))
        return all
    }

    /// As the leader has last saved it.
    package func progress(of hooks: [AccountWebhook]) async throws
        -> [(position: EventPosition, row: WebhookProgress?)]
    {
        let saved = try await self.node.readLastKnown {
            WebhookWatermarkWriter.Saved($0.records.tables, at: $1)
        }
        return hooks.map { hook in
            let row = saved.rows[hook.key].flatMap { $0.epoch == hook.epoch ? $0 : nil }
            return (hook.position(row, watermark: saved.watermark?.position), row)
        }
    }
}

extension WebhookAttemptDocument {
    fileprivate init(_ attempt: WebhookAttempt) {
        self.init()
        (self.time, self.milliseconds) = (attempt.time.rfc3339, attempt.duration.inMilliseconds)
        (self.isConfirmed, self.isTest) = (attempt.isConfirmed, attempt.isTest)
        (self.requestID, self.events) = (attempt.requestID, attempt.events)
        self.eventID = attempt.eventID
        self.status = attempt.status == 0 ? nil : attempt.status
        self.answer = attempt.status == 0 ? nil : attempt.answer
        self.failure = attempt.isConfirmed ? nil : attempt.failure
    }
}
