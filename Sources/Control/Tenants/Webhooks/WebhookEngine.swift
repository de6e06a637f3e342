// WebhookEngine.swift - decides which events each webhook receives next, and when.
//
// A cluster can have thousands of webhooks, so they cannot all poll the event history. The leader
// reads the history once for all webhooks; this is the "shared pass". The engine appends each event
// to the buffer (`WebhookStream`) of every webhook whose owner and filters match. A webhook without
// events has no task, timer or log entry.
//
// A webhook with waiting events gets a "job", which posts one batch. Each webhook has at most one
// job at a time, so its events stay in order. For example, `take` receives a bounce of the account
// `shop`, and buffers it for that account's webhook. `nextJob` returns a job, whose request gets
// 503. `end` sets a timer, and `advance` later queues the webhook again.
//
// All buffers together hold about 64 MiB at most, and failing or slow endpoints get no more events
// once half of that is in use. A buffer is dropped if its retry is more than 30 seconds away. No
// event is lost that way, because the webhook's next job reads the events from the history again.
//
// The engine has no clock and does no I/O; `WebhookDriver` runs the jobs. An engine lasts for one
// leadership, and `rows` returns the progress that must be stored for the next leader.
//
// See       WebhookRetry; Docs/Internals/History.md#webhooks.

import History
import Networking
import Primitives
import QueueModel
import Tables

struct WebhookEngine {
    /// After a longer wait the batch is read again, which shows whether it has left the history.
    private static var bufferedWaitMax: Duration { .seconds(30) }
    /// The end of a wait is rounded up to a multiple of this.
    private static var timerResolution: Duration { .milliseconds(250) }

    struct Job: Sendable {
        let turn: WebhookScheduler.Turn
        let hook: AccountWebhook
        /// This chooses the node that posts; see `WebhookDetours`.
        let detour: Int
    }

    enum Step: Sendable {
        case read(after: EventPosition, limit: Int)
        case post(EventPage)
    }

    /// The pass has handed out all events up to here.
    private(set) var head: EventPosition
    /// These owners have a webhook. The empty name stands for the operator.
    private(set) var accounts: Set<String> = []
    /// This is the total size of all streams' items.
    private(set) var bytes = 0
    /// This is the position of the last event that was offered to a webhook.
    private(set) var lastGiven = EventPosition(index: 0)
    /// The dictionary is iterated only in the order of its keys.
    private var streams: [RowKey: WebhookStream] = [:]
    private var keys: [String: [RowKey]] = [:]
    private var scheduler: WebhookScheduler
    private var timers: [Int64: [RowKey]] = [:]
    private var lastTick: Int64
    /// Webhooks whose row in the table of progress may be due for a change.
    private var unsaved: Set<RowKey> = []
    private let bytesMax: Int

    init(head: EventPosition, now: Instant, perLane: Int, bytesMax: Int = 64 << 20) {
        self.head = head
        self.bytesMax = bytesMax
        self.scheduler = WebhookScheduler(perLane: perLane)
        self.lastTick = Self.tick(at: now)
    }

    private static func tick(at time: Instant) -> Int64 {
        time.nanoseconds / Self.timerResolution.inNanoseconds
    }

    /// Changes a stream, and queues it if it has work then.
    private mutating func change(_ key: RowKey, _ body: (inout WebhookStream) -> Void) {
        guard let index = self.streams.index(forKey: key) else { return }
        let before = self.streams.values[index].bytes
        body(&self.streams.values[index])
        let stream = self.streams.values[index]
        self.bytes += stream.bytes - before
        self.unsaved.insert(key)
        guard stream.phase == .idle, stream.hasWork, stream.hook.isEnabled else { return }
        let lane = stream.hook.isOperators ? .operators : stream.lane
        self.scheduler.add(.init(key: key, account: stream.hook.account, lane: lane))
        self.streams.values[index].phase = .queued
    }

    // MARK: Webhooks.

    /// A webhook is new or has changed. Call it before `take` gets a page that reaches its epoch.
    mutating func use(
        _ hook: AccountWebhook, at position: EventPosition, saved: WebhookProgress? = nil
    ) {
        let key = hook.key
        let head = self.head
        let fresh = WebhookStream(hook, saved, at: position, head: head)
        if self.streams[key]?.hook.id != hook.id {
            self.remove(key)
            self.streams[key] = fresh
            self.keys[hook.account, default: []].append(key)
            self.accounts.insert(hook.account)
        }
        self.change(key) { stream in
            let old = stream
            if old.hook.epoch != hook.epoch {
                stream = fresh
                stream.lane = old.lane
            } else if old.hook.selection != hook.selection || !hook.isEnabled {
                stream.dropBuffer()
                stream.failedBatch = nil
            }
            if old.hook.url != hook.url {
                stream.lane = .untried
                stream.detour = nil
                stream.limit = fresh.limit
            }
            if old.hook.batchEventsMax != hook.batchEventsMax {
                stream.limit = fresh.limit
                stream.failedBatch = nil
            }
            stream.hook = hook
            stream.retry = HTTPBackoff()
            stream.phase = old.phase
            stream.endWait()
        }
    }

    mutating func remove(_ key: RowKey) {
        self.unsaved.insert(key)
        guard let stream = self.streams.removeValue(forKey: key) else { return }
        let account = stream.hook.account
        self.bytes -= stream.bytes
        self.keys[account]?.removeAll { $0 == key }
        guard self.keys[account]?.isEmpty == true else { return }
        self.keys[account] = nil
        self.accounts.remove(account)
    }

    // MARK: Events and time.

    /// Returns the webhooks of an account, of its platform and of the operator.
    private func hooks(ofAccount name: String, _ scope: AccountScope?) -> [RowKey] {
        let operators = self.keys[""] ?? []
        guard !name.isEmpty else { return operators }
        let platforms = scope?.platformOwner(ofAccount: name).flatMap { self.keys[$0] } ?? []
        return (self.keys[name] ?? []) + platforms + operators
    }

    private func hooks(affectedBy gap: Gap, _ scope: AccountScope?) -> [RowKey] {
        guard let names = gap.accounts else { return self.keys.values.joined().sorted() }
        return Set(names.flatMap { self.hooks(ofAccount: $0, scope) }).sorted()
    }

    /// - Parameters:
    ///   - page: what follows `head`, with all events of `accounts`.
    ///   - scope: tells the platform of each account.
    mutating func take(_ page: EventPage, scope: AccountScope? = nil) {
        let head = self.head
        for item in WebhookItem.all(of: page) {
            let keys: [RowKey] =
                switch item.content {
                case .gap(let gap): self.hooks(affectedBy: gap, scope)
                case .event(let event):
                    self.hooks(ofAccount: event.message.account.name, scope).filter {
                        self.streams[$0]?.filter.matches(event) == true
                    }
                }
            for key in keys where self.streams[key]?.isLive == true {
                // Unhealthy endpoints leave half of the memory to the others.
                let share =
                    self.streams[key]?.lane == .unhealthy ? self.bytesMax / 2 : self.bytesMax
                let hasRoom = self.bytes < share
                self.change(key) { $0.offer(item, head: head, hasRoom: hasRoom) }
                self.lastGiven = item.after
            }
        }
        self.head = page.next
    }

    /// Ends the waits that are over.
    mutating func advance(to now: Instant) {
        while self.lastTick < Self.tick(at: now) {
            self.lastTick += 1
            let over = WebhookStream.Phase.waiting(self.lastTick)
            for key in self.timers.removeValue(forKey: self.lastTick) ?? [] {
                self.change(key) { if $0.phase == over { $0.phase = .idle } }
            }
        }
    }

    /// Ends all waits, since the settings have changed.
    mutating func retryAll() {
        for key in self.timers.values.joined().sorted() + (self.keys[""] ?? []) {
            self.change(key) { $0.endWait() }
        }
        self.timers = [:]
    }

    /// Gives up all events in memory. Each webhook reads its events again before its next request.
    mutating func dropBuffers() {
        for key in self.streams.keys.sorted() where self.streams[key]?.items.isEmpty == false {
            self.change(key) { $0.dropBuffer() }
        }
    }

    // MARK: Jobs.

    /// Each job must be given to `end`.
    mutating func nextJob() -> Job? {
        while let turn = self.scheduler.next() {
            if let stream = self.streams[turn.key], stream.phase == .queued {
                self.streams[turn.key]?.phase = .busy
                return Job(turn: turn, hook: stream.hook, detour: stream.detour?.count ?? 0)
            }
            self.scheduler.end(turn)
        }
        return nil
    }

    /// Returns nil if there is nothing to do, or if the webhook has changed since the job began.
    func step(of job: Job) -> Step? {
        guard let stream = self.streams[job.turn.key], stream.hook == job.hook,
            stream.hook.isEnabled, stream.hasWork
        else { return nil }
        return stream.batch().map(Step.post)
            ?? .read(after: stream.readTo, limit: stream.readLimit)
    }

    mutating func take(_ page: EventPage, for job: Job) {
        let head = self.head
        self.change(job.turn.key) { if $0.hook == job.hook { $0.take(page, head: head) } }
    }

    @discardableResult
    mutating func end(_ job: Job, _ outcome: WebhookOutcome, now: Instant) -> WebhookNextJob {
        self.scheduler.end(job.turn)
        let key = job.turn.key
        guard self.streams[key]?.hook.id == job.hook.id else { return .atOnce }
        let isCrowded = self.bytes > self.bytesMax / 2
        var next = WebhookNextJob.atOnce
        if self.streams[key]?.hook.epoch == job.hook.epoch {
            self.change(key) { next = $0.decide(after: outcome, of: job.hook) }
        }
        switch next {
        case .atOnce: self.change(key) { $0.phase = .idle }
        case .afterReload: self.change(key) { $0.phase = .suspended }
        case .after(let wait):
            let tick = max(Self.tick(at: now + wait), self.lastTick) + 1
            self.timers[tick, default: []].append(key)
            self.change(key) { $0.phase = .waiting(tick) }
            if isCrowded || wait > Self.bufferedWaitMax {
                self.change(key) { $0.dropBuffer() }
            }
        }
        return next
    }

    // MARK: Saving.

    func stream(_ key: RowKey) -> WebhookStream? { self.streams[key] }

    var operatorsStreams: [WebhookStream] { (self.keys[""] ?? []).compactMap { self.streams[$0] } }

    /// Returns the owners of those webhooks that are enabled and have events to send.
    func owners(ofWaiting keys: Set<RowKey>) -> Set<String> {
        let streams = keys.lazy.compactMap { self.streams[$0] }
        return Set(streams.filter { $0.hook.isEnabled && $0.hasWork }.map(\.hook.account))
    }

    /// The rows as they must be with `watermark`, for the webhooks that may need a change.
    /// An empty row is to be deleted. If they are not stored, give their keys to `noteUnsaved`.
    mutating func rows(for watermark: EventPosition) -> [WebhookProgress] {
        self.unsaved.sorted().map { key in
            guard let stream = self.streams[key] else {
                self.unsaved.remove(key)
                return WebhookProgress(key: key, epoch: 0)
            }
            var row = stream.progress
            let position = stream.position(head: self.head)
            if position < watermark { row.position = position } else { row.waitingSince = nil }
            // Otherwise a later watermark could pass events that still wait.
            if row.position != nil || !stream.hasWork { self.unsaved.remove(key) }
            return row
        }
    }

    mutating func noteUnsaved(_ keys: [RowKey]) { self.unsaved.formUnion(keys) }

    /// Another leader may have written any row.
    mutating func noteAllUnsaved() { self.unsaved.formUnion(self.streams.keys) }
}
