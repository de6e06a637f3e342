// WebhookDriver.swift - performs the I/O of a `WebhookEngine` while this node is the leader.
//
// The engine decides which events to post, but does no I/O. Four times a second, or at once if more
// events are waiting, the driver polls its `WebhookStore` for new events and changed webhooks, and
// passes them to the engine. It runs each of the engine's jobs in a task, which posts a batch
// through the `WebhookTransport`. It then lets the store save each webhook's position in the
// history.
//
// A position passes an event only after the endpoint has confirmed that event. For example, the
// endpoint confirms events 1 to 10, and the leader crashes while the saved position is still 5. The
// next leader posts events 6 to 10 again. So an event may arrive twice, but is never skipped.
//
// Buffered events may contain an address that has since been erased. After an erasure, the driver
// therefore drops all buffers, and the events are read again before the next request.
//
// See       Docs/Internals/History.md#webhooks.

import History
import Networking
import Primitives
import QueueModel

actor WebhookDriver {
    private let pollInterval = Duration.milliseconds(250)
    private let initialStore: WebhookStore
    private let transport: WebhookTransport
    /// Positions move this often without events too, so that they stay within `history.keep`.
    private var idleInterval: Duration
    /// Each leadership has its own engine.
    private var engine: WebhookEngine?
    private var isLeading = false
    private var jobs: [UInt64: Task<Void, Never>] = [:]
    private var jobCount: UInt64 = 0
    /// All events in the engine were read at this `erasureVersion` of the transport.
    private var erasureVersion = 0

    init(store: WebhookStore, transport: WebhookTransport, idleInterval: Duration) {
        self.initialStore = store
        self.transport = transport
        self.idleInterval = idleInterval
    }

    func reload(idleInterval: Duration) {
        self.idleInterval = idleInterval
        self.engine?.retryAll()
    }

    /// Runs until the task is cancelled.
    func run() async {
        var store = self.initialStore
        repeat {
            self.engine = await store.begin()
            if self.engine != nil { await self.lead(&store) }
            store.noteIdle()
        } while await Periodic.wait(self.pollInterval)
    }

    private func lead(_ store: inout WebhookStore) async {
        self.isLeading = true
        while let head = self.engine?.head, let accounts = self.engine?.accounts,
            case let version = self.forgetErasedEvents(),
            let update = await store.poll(after: head, accounts: accounts)
        {
            for key in update.removed { self.engine?.remove(key) }
            // Nothing that is saved can know of a new epoch yet.
            for hook in update.changed { self.engine?.use(hook, at: hook.start) }
            if let page = update.page, version == self.forgetErasedEvents() {
                self.engine?.take(page, scope: update.scope)
            }
            self.engine?.advance(to: SystemClock.bootTime())
            self.startJobs(update.cluster)
            await self.save(to: &store, isLast: false)
            if update.isFinished { break }
            if !update.hasMore { _ = await Periodic.wait(self.pollInterval) }
            if Task.isCancelled { break }
        }
        self.isLeading = false
        for job in self.jobs.values { job.cancel() }
        // A job's outcome must not reach the next leadership, which has other turns.
        self.jobs = [:]
        if await store.prepareLastSave() { await self.save(to: &store, isLast: true) }
        self.engine = nil
    }

    /// After an erasure, drops the events that wait in memory, so that they are read again.
    ///
    /// - Returns: the current version. A page is valid only if no change came during its read.
    private func forgetErasedEvents() -> Int {
        let version = self.transport.erasureVersion
        if version != self.erasureVersion { self.engine?.dropBuffers() }
        self.erasureVersion = version
        return version
    }

    private func save(to store: inout WebhookStore, isLast: Bool) async {
        guard var engine = self.engine.take() else { return }
        let changes = store.changes(of: &engine, idleInterval: self.idleInterval, isLast: isLast)
        self.engine = consume engine
        if let changes { await store.save(changes) }
    }

    // MARK: Jobs.

    private func startJobs(_ cluster: ClusterID) {
        while self.isLeading, let job = self.engine?.nextJob() {
            self.jobCount += 1
            let number = self.jobCount
            self.jobs[number] = Task {
                let outcome = await self.perform(job, cluster)
                guard self.jobs.removeValue(forKey: number) != nil,
                    let next = self.engine?.end(job, outcome, now: SystemClock.bootTime())
                else { return }
                if case .attempted(_, let attempt, _) = outcome {
                    self.transport.report(attempt, of: job.hook, next: next)
                }
                self.startJobs(cluster)
            }
        }
    }

    private func perform(_ job: WebhookEngine.Job, _ cluster: ClusterID) async -> WebhookOutcome {
        let version = self.forgetErasedEvents()
        if case .read(let position, let limit) = self.engine?.step(of: job) {
            let page = await self.transport.read(after: position, limit: limit, for: job.hook)
            guard let page, !Task.isCancelled else { return .postponed }
            guard version == self.forgetErasedEvents() else { return .nothing }
            self.engine?.take(page, for: job)
        }
        guard self.isLeading, !Task.isCancelled, case .post(let page) = self.engine?.step(of: job)
        else { return .nothing }
        return await self.transport.post(page, of: cluster, for: job)
    }
}
