// ConfiguredWebhookTransport.swift - reads and posts the events of one `[[webhook]]`.

import API
import Cluster
import History
import OpenSSL
import Primitives
import Settings

struct ConfiguredWebhookTransport: WebhookTransport {
    /// A read waits this long for its first event.
    private static let readWait = Duration.seconds(1)

    let client: ConfiguredWebhookClient
    let service: WebhookService
    let status: ConfiguredWebhookStatus

    private var settings: Settings.Webhook { self.client.settings }

    var erasureVersion: Int { self.service.node.history?.erasureVersion ?? 0 }

    func read(after cursor: EventCursor, limit: Int, for hook: ConfiguredWebhook) async
        -> EventPage?
    {
        // The driver may be waiting for a commit, and not know yet that the leadership has ended.
        guard await self.service.node.state().webhookTerm != nil else { return nil }
        var filter = EventFilter()
        filter.kinds = self.settings.events
        if filter.kinds.isEmpty { filter.kinds = self.settings.format.defaultKinds }
        do {
            let page = try await self.service.history.events(
                .after(cursor), filter, limit: limit, wait: Self.readWait
            ).page
            self.status.noteRead(page)
            return page
        } catch {
            self.status.noteStall(error)
            return nil
        }
    }

    func post(_ page: EventPage, of cluster: ClusterID, to hook: ConfiguredWebhook) async
        -> WebhookOutcome
    {
        let format = self.settings.format
        if !format.hasBatches, !page.gaps.isEmpty { self.status.noteUntoldGap() }
        let batch = EventsDocument(page, of: cluster)
        guard
            let request = WebhookRequest(
                batch, of: page.events, as: format, skipping: self.settings.skip)
        else { return .hidden(upTo: page.next) }
        self.status.noteRequest(page)
        let posted = await self.service.detours.post(request, to: WebhookTarget(self.settings)) {
            await self.client.post(request)
        }
        guard let attempt = posted else { return .postponed }
        if Task.isCancelled, !attempt.isConfirmed { return .postponed }
        if attempt.isConfirmed, page.isAtEnd { self.status.recordLag(since: nil) }
        return .attempted(page, attempt, random: Secrets.randomWord())
    }

    func report(_ attempt: WebhookAttempt, next: WebhookNextJob) {
        self.status.noteAttempt(attempt, next: next)
    }
}
