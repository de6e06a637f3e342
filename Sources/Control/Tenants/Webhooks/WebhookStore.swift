// WebhookStore.swift - finds the webhooks, reads their shared pass, and saves their positions.
//
// Order     1 A page of the history is read. 2 The table of webhooks is read, so it is at least as
//           new. 3 The page is handed out. So the watermark never passes an unknown webhook.
// See       WebhookWatermarkWriter; Docs/Internals/History.md#webhooks.

import Cluster
import History
import MailQueue
import Metrics
import Networking
import NodeAPI
import Primitives
import QueueModel
import Raft
import Settings
import Tables

/// What has happened since the last poll.
struct WebhookUpdate: Sendable {
    let cluster: ClusterID
    var changed: [AccountWebhook] = []
    var removed: [RowKey] = []
    /// The next page of the shared pass.
    var page: EventPage?
    /// This tells the accounts' platforms. It is nil if no platform has a webhook.
    var scope: AccountScope?
    /// More events wait, so the next poll follows at once.
    var hasMore = false
    /// No webhook and no saved row is left.
    var isFinished = false
}

struct WebhookStore {
    private static let pageEvents = 2000
    private static let connectionsPerLaneMax = 128

    /// What the node has applied, at one instant.
    private struct View: Sendable {
        var state: NodeState
        var hooks: ResidentRows<AccountWebhook>
        var digest: UInt64
        var saved: WebhookWatermarkWriter.Saved
        var declared: DeclaredWebhooks

        var isEmpty: Bool { self.hooks.first(1).isEmpty && self.saved.isEmpty }

        subscript(key: RowKey) -> AccountWebhook? { self.hooks[key].map(self.declared.resolved) }

        /// The keys of the webhooks that may have been added, changed or removed.
        func changedKeys(since old: View) -> [RowKey] {
            var keys: Set<RowKey> = []
            if self.digest != old.digest {
                keys.formUnion(self.hooks.changedKeys(since: old.hooks))
            }
            if self.declared !== old.declared {
                keys.formUnion((self.declared.entries + old.declared.entries).map(\.key))
            }
            return keys.sorted()
        }
    }

    private let service: WebhookService
    private let transport: WebhookTransport
    /// The view is nil unless this node leads.
    private var lastView: View?
    private var readAt = SystemClock.bootTime()
    private var writer = WebhookWatermarkWriter()
    private var shownFailure: String?
    private let failing = Gauge(label: "posthouse_account_webhooks_failing")
    private let stalled = Gauge(label: "posthouse_account_webhooks_stalled_seconds")

    private var node: NodeAccess { self.service.node }

    init(_ service: WebhookService, transport: WebhookTransport) {
        self.service = service
        self.transport = transport
    }

    /// Returns nil unless this node leads.
    private func view() async -> View? {
        let declared = self.service.declared
        return await self.node.inspect { queue, state -> View? in
            guard state.webhookTerm != nil else { return nil }
            return View(
                state: state, hooks: queue.records.tables.rows(AccountWebhook.self, at: state.now),
                digest: queue.records.tables.digest(of: AccountWebhook.table),
                saved: WebhookWatermarkWriter.Saved(queue.records.tables, at: state.now),
                declared: declared)
        }
    }

    /// Returns an engine at the saved positions, if this node leads and has webhooks to serve.
    mutating func begin() async -> WebhookEngine? {
        guard let view = await self.view(), !view.isEmpty else { return nil }
        self.lastView = view
        self.readAt = SystemClock.bootTime()
        self.writer = WebhookWatermarkWriter()
        let hooks = view.hooks.all().map(view.declared.resolved)
        let watermark = view.saved.watermark?.position
        let oldest = EventPosition(index: hooks.map(\.epoch).min() ?? view.state.applied.index)
        let perLane = min(Self.connectionsPerLaneMax, max(4, FileQuota(deliveries: 1).total / 64))
        var engine = WebhookEngine(
            head: max(watermark ?? oldest, oldest), now: self.readAt, perLane: perLane)
        for hook in hooks {
            let row = view.saved.rows[hook.key]
            engine.use(hook, at: hook.position(row, watermark: watermark), saved: row)
        }
        return engine
    }

    /// Returns nil once the leadership of `begin` has ended.
    ///
    /// - Parameter accounts: the owners of the engine's webhooks.
    mutating func poll(after head: EventPosition, accounts: Set<String>) async
        -> WebhookUpdate?
    {
        var filter = EventFilter()
        if !accounts.contains("") { filter.accounts = accounts }
        if accounts.contains(where: { Platform.name(ofOwner: $0) != nil }) {
            filter.scope = self.transport.allAccounts
        }
        let page = await self.transport.page(after: head, filter, limit: Self.pageEvents)
        guard let known = self.lastView, let view = await self.view(),
            view.state.leadingTerm == known.state.leadingTerm
        else { return nil }
        self.lastView = view
        let now = SystemClock.bootTime()
        if page != nil { self.readAt = now }
        self.stalled.record((now - self.readAt).inSeconds)

        var update = WebhookUpdate(cluster: view.state.cluster)
        let keys = view.changedKeys(since: known)
        update.changed = keys.compactMap { view[$0] }
        update.removed = keys.filter { view[$0] == nil }
        // The page lacks the events of an account that has just made its first webhook.
        if update.changed.allSatisfy({ accounts.contains($0.account) }) { update.page = page }
        update.scope = filter.scope
        update.hasMore = page?.isAtEnd == false
        update.isFinished = view.isEmpty
        return update
    }

    /// Updates the metrics and the status, and returns what is due to be saved.
    mutating func changes(of engine: inout WebhookEngine, idleInterval: Duration, isLast: Bool)
        -> [WebhookWatermarkWriter.Batch]?
    {
        guard let view = self.lastView else { return nil }
        let batches = self.writer.batches(
            &engine, over: view.saved, now: SystemClock.bootTime(), idleInterval: idleInterval,
            isLast: isLast)
        self.failing.record(self.writer.failing.count)
        self.service.status.show(engine.operatorsStreams)
        self.show(failing: engine.owners(ofWaiting: self.writer.failing))
        return batches.nilIfEmpty
    }

    /// Keeps one note for all accounts and platforms, since there may be many thousands.
    private mutating func show(failing owners: Set<String>) {
        let problem = owners.min().map { first in
            let others = owners.count > 1 ? ", as do webhooks of others (\(owners.count - 1))" : ""
            return StatusReason(.accountWebhooksFailing, "a webhook of \(first) fails\(others)")
        }
        guard problem?.sentence != self.shownFailure else { return }
        self.shownFailure = problem?.sentence
        self.node.raise(problem, from: "accounts' webhooks")
    }

    /// If this fails, later changes make up for it.
    mutating func save(_ batches: [WebhookWatermarkWriter.Batch]) async {
        guard let saved = self.lastView?.saved else { return }
        self.writer.stored(
            await WebhookWatermarkWriter.store(batches, over: saved, self.node))
    }

    /// Returns false if this node may no longer save.
    mutating func prepareLastSave() async -> Bool {
        self.lastView = await self.view()
        return self.lastView != nil
    }

    /// This node does not send now, so it reports no lag and no failure.
    mutating func noteIdle() {
        self.service.status.show([])
        self.show(failing: [])
        self.lastView = nil
        self.failing.record(0)
        self.stalled.record(0)
    }
}
