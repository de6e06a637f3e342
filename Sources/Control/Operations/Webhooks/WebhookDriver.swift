// WebhookDriver.swift - reads, posts and saves for WebhookFanOut while this node leads.
//
// Order     1 A page of the history is read. 2 The table of webhooks is read, so it is at least as
//           new. 3 The page is handed out. So the mark never passes a webhook that is unknown here.
// See       WebhookLedger; Docs/Internals/History.md#webhooks.

import API
import Cluster
import History
import Logging
import MailQueue
import Metrics
import Networking
import OpenSSL
import Primitives
import Raft
import Tables

actor WebhookDriver {
    private static let pageEvents = 2000
    private static let connectionsPerLaneMax = 128

    /// What the node has applied, at one instant.
    private struct View: Sendable {
        var state: NodeState
        var hooks: ResidentRows<AccountWebhook>
        var digest: UInt64
        var saved: WebhookLedger.Saved
    }

    private let operations: OperatorService
    private var idleInterval = Duration.seconds(3600)
    /// Nil unless this node leads.
    private var fanOut: WebhookFanOut?
    private var jobs: [UInt64: Task<Void, Never>] = [:]
    private var jobCount: UInt64 = 0
    /// Webhooks that are behind read one after the other, so the common pass waits for one at most.
    private var lastRead: Task<EventPage?, Never>?
    private var ledger = WebhookLedger()
    private let confirmed = Counter(label: "posthouse_account_webhook_events_total")
    private let failures = Counter(label: "posthouse_account_webhook_failures_total")
    private let failing = Gauge(label: "posthouse_account_webhooks_failing")
    private let stalled = Gauge(label: "posthouse_account_webhooks_stalled_seconds")

    init(_ operations: OperatorService) { self.operations = operations }

    func reload(idleInterval: Duration) {
        self.idleInterval = idleInterval
        self.fanOut?.retryAll()
    }

    /// Until the task is cancelled.
    func run() async {
        repeat {
            self.failing.record(0)
            self.stalled.record(0)
            guard let view = await self.view(), !view.hooks.first(1).isEmpty || !view.saved.isEmpty
            else { continue }
            await self.lead(from: view)
        } while await Self.rest()
    }

    /// False if the task is cancelled.
    private static func rest() async -> Bool {
        do { try await Task.sleep(for: WebhookFanOut.tick) } catch { return false }
        return true
    }

    /// Nil unless this node leads.
    private func view() async -> View? {
        await self.operations.node.inspect { queue, state in
            // With other settings, a request might go to a range that is no longer allowed.
            guard state.leadingTerm != nil, state.hasBestSettings else { return nil }
            return View(
                state: state, hooks: queue.tables.rows(AccountWebhook.self, at: state.now),
                digest: queue.tables.digest(of: AccountWebhook.table),
                saved: WebhookLedger.Saved(queue.tables, at: state.now))
        }
    }

    // MARK: The common pass.

    private func lead(from first: View) async {
        self.begin(first)
        var (known, readAt) = (first, SystemClock.bootTime())
        while let fanOut = self.fanOut.map({ (head: $0.head, accounts: $0.accounts) }) {
            var filter = EventFilter()
            filter.accounts = fanOut.accounts
            let page = await self.read(after: fanOut.head, filter, limit: Self.pageEvents)
            guard let view = await self.view(), view.state.leadingTerm == first.state.leadingTerm
            else { break }
            // The page lacks the events of an account that has just made its first webhook.
            let isWhole = view.digest == known.digest || self.follow(view, since: known, filter)
            known = view
            let now = SystemClock.bootTime()
            if let page, isWhole { self.fanOut?.take(page) }
            if page != nil { readAt = now }
            self.stalled.record((now - readAt).inSeconds)
            self.fanOut?.advance(to: now)
            self.startJobs(view.state.cluster)
            await self.save(view.saved, isLast: false)
            if view.hooks.first(1).isEmpty, view.saved.isEmpty { break }
            if page?.isAtEnd == false, !Task.isCancelled { continue }
            guard await Self.rest() else { break }
        }
        for job in self.jobs.values { job.cancel() }
        if let view = await self.view() { await self.save(view.saved, isLast: true) }
        // A job's result must not reach the next leadership, which has other turns.
        (self.fanOut, self.jobs) = (nil, [:])
    }

    private func begin(_ view: View) {
        let (hooks, mark) = (view.hooks.all(), view.saved.mark?.position)
        let oldest = EventPosition(index: hooks.map(\.epoch).min() ?? view.state.applied.index)
        let perLane = min(Self.connectionsPerLaneMax, max(4, FileQuota(deliveries: 1).total / 64))
        var fanOut = WebhookFanOut(
            head: max(mark ?? oldest, oldest), now: SystemClock.bootTime(), perLane: perLane)
        for hook in hooks { fanOut.use(hook, view.saved.rows[hook.key], mark: mark) }
        (self.fanOut, self.ledger) = (fanOut, WebhookLedger())
    }

    /// - Returns: whether `filter` has all accounts of the changed webhooks.
    private func follow(_ view: View, since known: View, _ filter: EventFilter) -> Bool {
        var isCovered = true
        for key in view.hooks.changedKeys(since: known.hooks) {
            guard let hook = view.hooks[key] else {
                self.fanOut?.remove(key)
                continue
            }
            // Neither the mark nor a row can know of a new epoch yet.
            self.fanOut?.use(hook, nil, mark: nil)
            if filter.accounts?.contains(hook.account) != true { isCovered = false }
        }
        return isCovered
    }

    /// Nil if the history fails, or has a gap here that a peer may still fill.
    private nonisolated func read(
        after position: EventPosition, _ filter: EventFilter, limit: Int
    ) async -> EventPage? {
        let lost = await self.operations.node.state().lostEvents
        do {
            let page = try await self.operations.ask { store throws(HistoryFault) in
                try store.page(after: position, filter, limit: limit, lost: lost)
            }
            return page.isBlocked && page.next == position ? nil : page
        } catch {
            return nil  // the history logs its faults, and the gauge shows the wait
        }
    }

    private func save(_ saved: WebhookLedger.Saved, isLast: Bool) async {
        guard var fanOut = self.fanOut.take() else { return }
        let batches = self.ledger.batches(
            &fanOut, over: saved, now: SystemClock.bootTime(),
            idleInterval: self.idleInterval, isLast: isLast)
        self.fanOut = consume fanOut
        self.failing.record(self.ledger.failing.count)
        guard !batches.isEmpty else { return }
        self.ledger.stored(await WebhookLedger.store(batches, over: saved, self.operations.node))
    }

    // MARK: Jobs.

    private func startJobs(_ cluster: ClusterID) {
        while let job = self.fanOut?.nextJob() {
            self.jobCount += 1
            let number = self.jobCount
            self.jobs[number] = Task {
                let ending = await self.perform(job, cluster)
                guard self.jobs.removeValue(forKey: number) != nil, !Task.isCancelled else {
                    return
                }
                self.fanOut?.end(job, ending, now: SystemClock.bootTime())
                self.startJobs(cluster)
            }
        }
    }

    private func perform(_ job: WebhookFanOut.Job, _ cluster: ClusterID) async
        -> WebhookFanOut.Ending
    {
        if case .read(let position, let limit) = self.fanOut?.step(of: job) {
            var filter = EventFilter()
            filter.owner = .named(job.hook.account, isKept: true)
            (filter.accounts, filter.webhook) = ([job.hook.account], job.hook.filter)
            let read = Task { [filter, earlier = self.lastRead] in
                _ = await earlier?.value
                return await self.read(after: position, filter, limit: limit)
            }
            self.lastRead = read
            guard let page = await read.value, !Task.isCancelled else { return .postponed }
            self.fanOut?.take(page, for: job)
        }
        guard !Task.isCancelled, case .post(let page) = self.fanOut?.step(of: job) else {
            return .nothing
        }
        return await self.post(page, of: cluster, to: job.hook)
    }

    private nonisolated func post(
        _ page: EventPage, of cluster: ClusterID, to hook: AccountWebhook
    ) async -> WebhookFanOut.Ending {
        // The pass may not have seen yet that the webhook went with its account.
        guard let account = self.operations.accounts.row(hook.account), hook.belongs(to: account)
        else { return .postponed }
        var frame = page
        frame.events = []
        var body = EventsDocument(frame, of: cluster)
        body.events = page.events.compactMap { self.operations.document(of: $0, for: account) }
        guard !body.events.isEmpty || !body.gaps.isEmpty else { return .hidden(upTo: page.next) }
        guard let attempt = await self.operations.webhooks.post(body, to: hook), !Task.isCancelled
        else { return .postponed }
        if attempt.isConfirmed {
            self.confirmed.increment(by: attempt.events)
        } else {
            self.failures.increment()
        }
        if attempt.status == 410 { await self.operations.webhooks.noteGone(hook) }
        return .attempted(page, attempt, random: Secrets.randomWord())
    }
}
