// WebhookStream.swift - buffers the events that one webhook has yet to confirm.
//
// A slow endpoint must neither exhaust the leader's memory nor delay other webhooks. So a stream is
// in one of two states. A "live" stream receives its events from the shared pass, in which the
// leader reads the history once for all webhooks. A stream that is "behind" ignores that pass, and
// reads the history itself, one page at a time. In both states, `items` has all the webhook's
// unconfirmed events up to the position `readTo`.
//
// For example, an endpoint is too slow for a newsletter's events. Its stream falls behind when 4
// MiB are waiting. The stream posts those events, and then reads on from `readTo`. It becomes live
// again when a read reaches the position of the shared pass.
//
// A stream does not keep events from expiring. A range of events that the history no longer has is
// posted as a "gap".
//
// See       WebhookEngine, which owns the streams.

import History
import Networking
import Primitives
import QueueModel
import SMTP

/// An event or a gap, with the positions around it.
struct WebhookItem: Equatable, Sendable {
    /// This is the estimated size of an item without its reply, tags and `meta`.
    private static let baseBytes: Int = 1000

    enum Content: Equatable, Sendable {
        case event(Event)
        case gap(Gap)
    }

    let content: Content
    let before: EventPosition
    let after: EventPosition
    /// This estimates the item's size, both in memory and as JSON.
    let bytes: Int

    var time: WallTime? {
        switch self.content {
        case .event(let event): event.time
        case .gap(let gap): gap.until
        }
    }

    /// Returns the page's events and gaps in the order in which they are posted.
    static func all(of page: EventPage) -> [Self] {
        let events = zip(page.events, page.positions).map { event, position in
            let reply = event.details.verdict?.reply.lines.reduce(0) { $0 + $1.utf8.count } ?? 0
            let own = event.message.meta.utf8.count + event.message.tags.text.utf8.count
            return Self(
                content: .event(event), before: EventPosition(index: event.index - 1),
                after: position, bytes: Self.baseBytes + own + reply)
        }
        let gaps = page.gaps.map { gap in
            // The events of small owners remain within a gap, and are posted before it.
            let start = EventPosition(index: gap.range.after)
            let end = EventPosition(index: gap.range.last)
            let within = page.positions.last { $0 < end } ?? start
            return Self(
                content: .gap(gap), before: max(start, within), after: end, bytes: Self.baseBytes)
        }
        return gaps.isEmpty ? events : (events + gaps).sorted { $0.after < $1.after }
    }
}

extension AccountWebhook {
    var isEnabled: Bool { self.state == .enabled }
    var batchEventsMax: Int { self.format.hasBatches ? self.batch : 1 }

    var selection: WebhookFilter {
        guard self.format != .posthouse, self.filter.kinds.isEmpty else { return self.filter }
        var filter = self.filter
        filter.kinds = self.format.defaultKinds.map(\.label)
        return filter
    }
}

struct WebhookStream {
    private static var batchBytesMax: Int { 512 << 10 }
    private static var bytesMax: Int { 4 << 20 }
    private static var readEventsMin: Int { 50 }

    enum Phase: Equatable {
        case idle, queued, busy
        /// The stream waits until this tick of the engine.
        case waiting(Int64)
        /// The stream waits for a reload, or for a change of its webhook.
        case suspended
    }

    var hook: AccountWebhook { didSet { self.filter = EventFilter(self.hook.selection) } }
    private(set) var filter: EventFilter
    var phase = Phase.idle
    var lane = WebhookScheduler.Lane.untried
    var retry = HTTPBackoff()
    /// The position in this row is always nil; `position(head:)` computes it.
    var progress: WebhookProgress
    var limit: WebhookBatchLimit
    /// The extent of the batch that has failed, so that a retry has the same body.
    var failedBatch: (next: EventPosition, isAtEnd: Bool, count: Int)?
    /// How often the endpoint has refused batches, and where the last of them ends.
    var refusals: (count: Int, upTo: EventPosition)?
    /// How often a request has moved on to the next node, and when it has last done so.
    var detour: (count: Int, since: WallTime)?
    private(set) var items: [WebhookItem] = []
    private(set) var bytes = 0
    private(set) var isLive: Bool
    private(set) var readTo: EventPosition
    /// This position is valid only while there are items.
    private var confirmed: EventPosition

    init(_ hook: AccountWebhook, _ saved: WebhookProgress?, at: EventPosition, head: EventPosition)
    {
        self.hook = hook
        self.filter = EventFilter(hook.selection)
        self.progress = WebhookProgress(key: hook.key, epoch: hook.epoch)
        if let saved, saved.epoch == hook.epoch { self.progress = saved }
        self.progress.position = nil
        self.limit = WebhookBatchLimit(eventsMax: hook.batchEventsMax)
        self.isLive = at >= head
        self.readTo = at
        self.confirmed = at
        if self.progress.failingSince != nil { self.lane = .unhealthy }
    }

    var hasWork: Bool { !self.items.isEmpty || !self.isLive }

    /// How many events it reads at once. Small batches share a read.
    var readLimit: Int { self.failedBatch?.count ?? max(self.limit.events, Self.readEventsMin) }

    /// The endpoint has confirmed all events up to here.
    func position(head: EventPosition) -> EventPosition {
        self.items.isEmpty ? (self.isLive ? max(head, self.readTo) : self.readTo) : self.confirmed
    }

    /// Takes an item of the shared pass, or falls behind.
    ///
    /// - Parameter head: where the pass stood before the item's page.
    mutating func offer(_ item: WebhookItem, head: EventPosition, hasRoom: Bool) {
        guard self.isLive, item.after > self.readTo else { return }
        if self.items.isEmpty {
            self.readTo = max(self.readTo, head, item.before)
            self.progress.waitingSince = item.time
        }
        self.isLive = hasRoom && self.bytes < Self.bytesMax && self.hook.isEnabled
        if self.isLive { self.append(item) }
    }

    /// Takes what was read after `readTo`.
    mutating func take(_ page: EventPage, head: EventPosition) {
        for item in WebhookItem.all(of: page) { self.append(item) }
        self.readTo = page.next
        self.isLive = page.next >= head
        self.noteOldest()
    }

    private mutating func append(_ item: WebhookItem) {
        if self.items.isEmpty { self.confirmed = self.readTo }
        self.items.append(item)
        self.readTo = item.after
        self.bytes = self.bytes + item.bytes
        guard case .gap(let gap) = item.content else { return }
        self.progress.lostUntil = gap.until ?? gap.from ?? self.hook.createdAt
    }

    /// Returns the next request's content, or nil if there are no items.
    func batch() -> EventPage? {
        guard let first = self.items.first else { return nil }
        var page = EventPage(next: first.after)
        var bytes = 0
        var count = 0
        let limit = self.failedBatch?.count ?? self.limit.events
        for item in self.items {
            if count >= limit || bytes >= Self.batchBytesMax { break }
            switch item.content {
            case .event(let event): page.events.append(event)
            case .gap(let gap): page.gaps.append(gap)
            }
            page.next = item.after
            bytes += item.bytes
            count += 1
        }
        page.isAtEnd = self.isLive && count == self.items.count
        if let failedBatch, failedBatch.next == page.next { page.isAtEnd = failedBatch.isAtEnd }
        return page
    }

    mutating func confirm(upTo position: EventPosition) {
        self.items.removeAll { $0.after <= position }
        if self.items.isEmpty { self.items = [] }  // frees the memory
        self.bytes = self.items.reduce(0) { $0 + $1.bytes }
        self.confirmed = position
        self.readTo = max(self.readTo, position)
        self.failedBatch = nil
        if let refusals, position >= refusals.upTo { self.refusals = nil }
        self.retry = HTTPBackoff()
        self.progress.failingSince = nil
        self.progress.failure = ""
        self.noteOldest()
    }

    private mutating func noteOldest() {
        guard self.isLive || !self.items.isEmpty else { return }
        self.progress.waitingSince = self.items.first?.time
    }

    mutating func endWait() {
        switch self.phase {
        case .waiting, .suspended: self.phase = .idle
        case .idle, .queued, .busy: break
        }
    }

    /// Gives up the items; they will be read again.
    mutating func dropBuffer() {
        guard !self.items.isEmpty else { return }
        self.items = []
        self.bytes = 0
        self.readTo = self.confirmed
        self.isLive = false
    }
}
