// WebhookTransport.swift - reads and posts the events that a webhook's owner may see.

import API
import Cluster
import Directories
import History
import Metrics
import NodeAPI
import OpenSSL
import Primitives
import QueueModel

actor WebhookTransport {
    private let service: WebhookService
    /// Webhooks that are behind read one after the other, so the shared pass waits for one at most.
    private var lastRead: Task<EventPage?, Never>?
    private let confirmed = Counter(label: "posthouse_account_webhook_events_total")
    private let failures = Counter(label: "posthouse_account_webhook_failures_total")

    init(_ service: WebhookService) { self.service = service }

    /// See `HistoryThread.erasureVersion`.
    nonisolated var erasureVersion: Int { self.service.node.history?.erasureVersion ?? 0 }

    nonisolated var allAccounts: AccountScope { self.service.accounts.scope(of: .operators) }

    /// Returns nil if the history fails, or has a gap here that a peer may still fill.
    ///
    /// - Parameter hook: is nil for the shared pass.
    nonisolated func page(
        after position: EventPosition, _ filter: EventFilter, limit: Int,
        for hook: AccountWebhook? = nil
    ) async -> EventPage? {
        var stall: HistoryFailure?
        defer { self.service.status.noteRead(for: hook, stall: stall) }
        let lost = await self.service.node.state().lostEvents
        do {
            let page = try await self.service.history.ask(after: position.index) {
                store throws(HistoryFault) in
                try store.page(after: position, filter, limit: limit, lost: lost)
            }
            guard page.isBlocked, page.next == position else { return page }
            stall = .catchingUp
        } catch {
            stall = error
        }
        return nil
    }

    func read(after position: EventPosition, limit: Int, for hook: AccountWebhook) async
        -> EventPage?
    {
        var filter = EventFilter(hook.selection)
        if let name = Platform.name(ofOwner: hook.account) {
            filter.confine(to: self.service.accounts.scope(of: .platform(name)))
        } else if !hook.isOperators {
            filter.select(self.service.accounts.id(named: hook.account), isConfined: false)
            filter.accounts = [hook.account]
        }
        // The operator's webhooks do not wait for the reads of customers.
        if hook.isOperators {
            return await self.page(after: position, filter, limit: limit, for: hook)
        }
        let read = Task { [filter, earlier = self.lastRead] in
            _ = await earlier?.value
            return await self.page(after: position, filter, limit: limit, for: hook)
        }
        self.lastRead = read
        return await read.value
    }

    /// Makes at most one request, unless a peer fails to report its own.
    nonisolated func post(_ page: EventPage, of cluster: ClusterID, for job: WebhookEngine.Job)
        async -> WebhookOutcome
    {
        let hook = job.hook
        // The pass may not have seen yet that the account is deleted, or the declaration changed.
        guard let scope = self.service.scope(of: hook), hook.belongs(to: scope),
            self.service.declared.resolved(hook) == hook
        else { return .postponed }
        var frame = page
        if !hook.isOperators { frame.events = [] }
        var body = EventsDocument(frame, of: cluster)
        if !hook.isOperators {
            body.events = page.events.compactMap {
                self.service.history.document(of: $0, for: scope)
            }
        } else if !hook.format.hasBatches, !page.gaps.isEmpty {
            self.service.status.noteUntoldGap(of: hook)
        }
        guard
            let request = WebhookRequest(
                body, of: page.events, as: hook.format, skipping: hook.skipped)
        else { return .hidden(upTo: page.next) }
        let attempt = await WebhookDetours(self.service).post(request, to: hook, detour: job.detour)
        guard let attempt, !Task.isCancelled else { return .postponed }
        if attempt.status == 410, !hook.isOperators { await self.service.noteGone(hook) }
        return .attempted(page, attempt, random: Secrets.randomWord())
    }

    /// Counts and logs an attempt, once the engine has decided what follows it.
    nonisolated func report(
        _ attempt: WebhookAttempt, of hook: AccountWebhook, next: WebhookNextJob
    ) {
        if hook.isOperators {
            self.service.status.note(attempt, of: hook, next: next)
        } else if attempt.isConfirmed {
            self.confirmed.increment(by: attempt.events)
        } else {
            self.failures.increment()
        }
    }
}
