// WebhookFanOut.swift - hands the stream of events to the accounts' webhooks, for one leadership.
//
// Takes     pages of one pass over the history; changed webhooks; the results of its jobs.
// Gives     jobs, at most one for each webhook at a time; the rows that save its progress.
// Never     a clock or I/O (see WebhookDriver), or work for a webhook without events.
// See       Docs/Internals/History.md#webhooks.

import History
import MailQueue
import Primitives
import Tables

struct WebhookFanOut {
    static let tick = Duration.milliseconds(250)
    fileprivate static let slow = Duration.seconds(5)
    /// After a longer wait the batch is read again, which shows whether it has left the history.
    private static let keepingMax = Duration.seconds(30)

    struct Job: Sendable {
        let turn: WebhookTurns.Turn
        let hook: AccountWebhook
    }

    enum Step: Sendable {
        case read(after: EventPosition, limit: Int)
        case post(EventPage)
    }

    enum Ending: Sendable {
        /// Nothing was to be sent.
        case nothing
        /// This node cannot read events or open the secret now.
        case postponed
        /// The account may see none of the batch.
        case hidden(upTo: EventPosition)
        case attempted(EventPage, WebhookAttempt, random: UInt64)
    }

    /// The pass has handed out all events up to here.
    private(set) var head: EventPosition
    /// Those with a webhook.
    private(set) var accounts: Set<String> = []
    /// Of all streams' items.
    private(set) var bytes = 0
    /// The last event that a webhook was given.
    private(set) var lastGiven = EventPosition(index: 0)
    /// Iterated only in the order of its keys.
    private var streams: [RowKey: WebhookStream] = [:]
    private var keys: [String: [RowKey]] = [:]
    private var turns: WebhookTurns
    private var timers: [Int64: [RowKey]] = [:]
    private var lastTick: Int64
    /// Webhooks whose row in the table of progress may be due for a change.
    private var unsaved: Set<RowKey> = []
    private let bytesMax: Int

    init(head: EventPosition, now: Instant, perLane: Int, bytesMax: Int = 64 << 20) {
        (self.head, self.bytesMax) = (head, bytesMax)
        self.turns = WebhookTurns(perLane: perLane)
        self.lastTick = Self.tick(at: now)
    }

    private static func tick(at time: Instant) -> Int64 {
        time.nanoseconds / Self.tick.inNanoseconds
    }

    /// Changes a stream, and queues it if it has work then.
    private mutating func change(_ key: RowKey, _ body: (inout WebhookStream) -> Void) {
        guard let index = self.streams.index(forKey: key) else { return }
        let before = self.streams.values[index].bytes
        body(&self.streams.values[index])
        let stream = self.streams.values[index]
        self.bytes += stream.bytes - before
        self.unsaved.insert(key)
        guard stream.phase == .idle, stream.hasWork, stream.hook.state == .enabled else { return }
        self.turns.add(.init(key: key, account: stream.hook.account, lane: stream.lane))
        self.streams.values[index].phase = .queued
    }

    // MARK: Webhooks.

    /// A webhook is new or has changed. Call it before `take` gets a page that reaches its epoch.
    mutating func use(_ hook: AccountWebhook, _ saved: WebhookProgress?, mark: EventPosition?) {
        let (key, head) = (hook.key, self.head)
        let fresh = WebhookStream(hook, saved, at: hook.position(saved, mark: mark), head: head)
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
            } else if old.hook.filter != hook.filter || hook.state != .enabled {
                stream.shed()
                stream.repeated = nil
            }
            if old.hook.url != hook.url {
                stream.lane = .untried
                stream.limit = fresh.limit
            }
            (stream.hook, stream.retry, stream.phase) = (hook, WebhookRetry(), old.phase)
            if case .waiting = old.phase { stream.phase = .idle }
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

    /// - Parameter page: what follows `head`, with all events of `accounts`.
    mutating func take(_ page: EventPage) {
        let head = self.head
        for item in WebhookItem.all(of: page) {
            let keys: [RowKey] =
                switch item.content {
                case .gap: self.streams.keys.sorted()
                case .event(let event):
                    (self.keys[event.message.account] ?? []).filter {
                        self.streams[$0]?.hook.filter.matches(event) == true
                    }
                }
            for key in keys where self.streams[key]?.isLive == true {
                // Endpoints in trouble leave half of the memory to the others.
                let share = self.streams[key]?.lane == .troubled ? self.bytesMax / 2 : self.bytesMax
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
        for key in self.timers.values.joined().sorted() {
            self.change(key) { if case .waiting = $0.phase { $0.phase = .idle } }
        }
        self.timers = [:]
    }

    // MARK: Jobs.

    /// Each job must be given to `end`.
    mutating func nextJob() -> Job? {
        while let turn = self.turns.next() {
            if let stream = self.streams[turn.key], stream.phase == .queued {
                self.streams[turn.key]?.phase = .busy
                return Job(turn: turn, hook: stream.hook)
            }
            self.turns.end(turn)
        }
        return nil
    }

    /// Nil if there is nothing to do, or the webhook has changed since the job began.
    func step(of job: Job) -> Step? {
        guard let stream = self.streams[job.turn.key], stream.hook == job.hook,
            stream.hook.state == .enabled, stream.hasWork
        else { return nil }
        return stream.batch().map(Step.post)
            ?? .read(after: stream.readTo, limit: stream.repeated?.count ?? stream.limit.events)
    }

    mutating func take(_ page: EventPage, for job: Job) {
        let head = self.head
        self.change(job.turn.key) { if $0.hook == job.hook { $0.take(page, head: head) } }
    }

    mutating func end(_ job: Job, _ ending: Ending, now: Instant) {
        self.turns.end(job.turn)
        guard self.streams[job.turn.key]?.hook.id == job.hook.id else { return }
        let (isCrowded, lastTick) = (self.bytes > self.bytesMax / 2, self.lastTick)
        var end: Int64?
        self.change(job.turn.key) { stream in
            let wait = stream.hook.epoch == job.hook.epoch ? stream.note(ending, of: job.hook) : nil
            stream.phase = .idle
            guard let wait else { return }
            if isCrowded || wait > Self.keepingMax { stream.shed() }
            let tick = max(Self.tick(at: now + wait), lastTick) + 1
            (stream.phase, end) = (.waiting(tick), tick)
        }
        if let end { self.timers[end, default: []].append(job.turn.key) }
    }

    // MARK: Saving.

    /// The rows as they must be with `mark`, for the webhooks that may need a change.
    /// An empty row is to be deleted. If they are not stored, give their keys to `review`.
    mutating func rows(for mark: EventPosition) -> [WebhookProgress] {
        self.unsaved.sorted().map { key in
            guard let stream = self.streams[key] else {
                self.unsaved.remove(key)
                return WebhookProgress(key: key, epoch: 0)
            }
            var row = stream.progress
            let position = stream.position(head: self.head)
            if position < mark { row.position = position } else { row.waitingSince = nil }
            // Otherwise a later mark could pass events that still wait.
            if row.position != nil || !stream.hasWork { self.unsaved.remove(key) }
            return row
        }
    }

    mutating func review(_ keys: [RowKey]) { self.unsaved.formUnion(keys) }

    /// Another leader may have written any row.
    mutating func reviewAll() { self.unsaved.formUnion(self.streams.keys) }
}

extension WebhookStream {
    /// - Returns: the wait before the next job, if there is one.
    fileprivate mutating func note(_ ending: WebhookFanOut.Ending, of hook: AccountWebhook)
        -> Duration?
    {
        switch ending {
        case .nothing: return nil
        case .postponed: return .seconds(1)
        case .hidden(let position):
            self.confirm(upTo: position)
            return nil
        case .attempted(let page, let attempt, let random):
            if attempt.isConfirmed {
                self.lane = attempt.duration < WebhookFanOut.slow ? .proven : .troubled
                self.confirm(upTo: page.next)
                self.limit.noteConfirmed()
                return nil
            }
            // A changed webhook is tried again at once.
            guard self.hook == hook else { return nil }
            let count = page.events.count + page.gaps.count
            if attempt.status == 413, count > 1 {
                self.limit.noteTooLarge(events: count)
                self.repeated = nil
                return nil
            }
            (self.lane, self.repeated) = (.troubled, (page.next, page.isAtEnd, count))
            self.progress.failingSince = self.progress.failingSince ?? attempt.time
            self.progress.failure = attempt.failure
            return self.retry.wait(
                retryAfter: attempt.retryAfter, now: attempt.time + attempt.duration, random: random
            )
        }
    }
}
