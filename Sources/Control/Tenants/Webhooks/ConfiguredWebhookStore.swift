// ConfiguredWebhookStore.swift - finds and saves the position of one `[[webhook]]`.
//
// Why       a position only moves forward, so a node that no longer leads may still save it.
// See       WebhookSaveSchedule, WebhookPosition.

import Cluster
import History
import Logging
import MailQueue
import Networking
import Primitives
import QueueModel
import Settings
import Tables

struct ConfiguredWebhookStore: WebhookStore {
    private static let commitTimeout = Duration.seconds(2)

    private let settings: Settings.Webhook
    /// A webhook without a position begins with the events from this time on.
    private let configuredAt: WallTime
    private let service: WebhookService
    private let status: ConfiguredWebhookStatus
    private var term: UInt64 = 0
    /// Nil unless this node leads.
    private var schedule: WebhookSaveSchedule?

    init(
        _ settings: Settings.Webhook, configuredAt: WallTime, service: WebhookService,
        status: ConfiguredWebhookStatus
    ) {
        self.settings = settings
        self.configuredAt = configuredAt
        self.service = service
        self.status = status
    }

    mutating func begin() async -> WebhookEngine<ConfiguredWebhook>? {
        let name = self.settings.name
        let found = await self.service.node.inspect { queue, state in
            (term: state.webhookTerm, position: queue.records.position(ofWebhook: name))
        }
        guard let term = found.term else { return nil }
        self.term = term
        var start = found.position
        if start == nil { start = await self.commitFirstPosition() }
        guard let start else { return nil }
        let now = SystemClock.bootTime()
        self.schedule = WebhookSaveSchedule(saved: start, now: now)
        let hook = ConfiguredWebhook(
            id: name, url: self.settings.url.description,
            batchEventsMax: self.settings.format.hasBatches ? self.settings.batch : 1,
            createdAt: self.configuredAt, start: start)
        var engine = WebhookEngine<ConfiguredWebhook>(head: start, now: now, perLane: 1)
        engine.use(hook, at: start)
        return engine
    }

    /// Waits for the history as long as this node leads.
    private func commitFirstPosition() async -> EventPosition? {
        var filter = EventFilter()
        filter.since = self.configuredAt
        while await self.service.node.state().webhookTerm == self.term, !Task.isCancelled {
            do {
                let page = try await self.service.history.events(
                    .oldest, filter, limit: 1, wait: .zero
                )
                .page
                let start =
                    page.events.first.map { EventPosition(index: $0.index - 1) } ?? page.next
                return await self.commit(start) ? start : nil
            } catch {
                self.status.noteStall(error)
            }
            guard await Periodic.wait(ConfiguredWebhook.policy.postponedWait) else { break }
        }
        return nil
    }

    func poll(after head: EventPosition, accounts: Set<String>) async
        -> WebhookUpdate<ConfiguredWebhook>?
    {
        let state = await self.service.node.state()
        guard state.webhookTerm == self.term, !Task.isCancelled else { return nil }
        self.status.refresh()
        return WebhookUpdate(cluster: state.cluster)
    }

    mutating func changes(
        of engine: inout WebhookEngine<ConfiguredWebhook>, idleInterval: Duration, isLast: Bool
    ) -> EventPosition? {
        guard let stream = engine.stream(RowKey(self.settings.name)) else { return nil }
        let isDue = self.schedule?.isDue(
            stream, now: SystemClock.bootTime(), idleInterval: idleInterval, isLast: isLast)
        return isDue == true ? stream.position(head: engine.head) : nil
    }

    mutating func save(_ position: EventPosition) async {
        let isSaved = await self.commit(position)
        self.schedule?.noteAttempt(position, isSaved: isSaved, now: SystemClock.bootTime())
    }

    private func commit(_ position: EventPosition) async -> Bool {
        let moved = WebhookPosition(name: self.settings.name, position: position)
        let node = self.service.node
        do {
            let action = try await node.read { queue, _ in queue.records.action(moving: moved) }
            return try await node.propose(action, timeout: Self.commitTimeout).isDone
        } catch {
            return false  // the next commit covers it
        }
    }

    func prepareLastSave() -> Bool { true }

    mutating func noteIdle() {
        self.schedule = nil
        self.status.reset()
    }
}
