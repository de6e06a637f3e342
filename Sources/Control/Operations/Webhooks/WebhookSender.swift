// WebhookSender.swift - posts the stream of events to one endpoint while this node leads.
//
// Order     1 A batch is read after the position. 2 It is posted until the endpoint confirms it.
//           3 The position goes into the log, at most once a second. A new leader starts at the
//           position in the log, so events may arrive twice, but none is left out.
// Never     has more than one batch in memory or one request open, or follows a redirect.
// See       Docs/Guides/Webhooks.md.

import Cluster
import History
import Logging
import MailQueue
import Metrics
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import Settings

struct WebhookSender {
    private static let step = Duration.milliseconds(250)
    private static let commitInterval = Duration.seconds(1)
    private static let commitPatience = Duration.seconds(2)

    let webhook: Settings.Webhook
    /// A webhook without a position begins with the events from this time on.
    let since: WallTime
    /// The position moves this often without events too, so that it stays within `history.keep`.
    let idleInterval: Duration
    /// Nil for http.
    let tls: Result<TLSClientContext?, HTTPFailure>
    let operations: OperatorService
    let resolver: Resolver
    let loop: any EventLoop  // existential: any group's loop, once per request

    private var logger: Logger { self.operations.node.logger }
    private var labels: [(String, String)] { [("webhook", self.webhook.name)] }

    /// Until the task is cancelled.
    func run() async {
        var hasWarned = false
        Counter(label: "posthouse_webhook_failures_total", dimensions: self.labels).increment(by: 0)
        repeat {
            if let lead = await self.lead() {
                if lead.level >= FeatureLevel.history {
                    await self.send(from: lead.position, in: lead.term)
                } else if !hasWarned {
                    hasWarned = true
                    self.logger.warning(
                        "webhooks wait until the upgrade is finalized",
                        metadata: ["remedy": "Run `posthouse cluster finalize`."])
                }
            }
            self.note(oldest: nil)
        } while await Self.sleep(Self.step)
    }

    /// False if the task is cancelled.
    private static func sleep(_ time: Duration) async -> Bool {
        do { try await Task.sleep(for: time) } catch { return false }
        return true
    }

    private func lead() async -> (term: UInt64, level: UInt8, position: EventPosition?)? {
        let name = self.webhook.name
        return await self.operations.node.inspect { queue, state in
            // With other settings, events might go to a URL that was given up.
            guard let term = state.leadingTerm, state.hasBestSettings else { return nil }
            return (term, queue.level, queue.position(ofWebhook: name))
        }
    }

    private func leads(in term: UInt64) async -> Bool {
        await self.lead()?.term == term && !Task.isCancelled
    }

    private func note(oldest: WallTime?) {
        let lag = oldest.map { max(0, (SystemClock.wallTime() - $0).inMilliseconds) } ?? 0
        Gauge(label: "posthouse_webhook_lag_seconds", dimensions: self.labels)
            .record(Double(lag) / 1000)
    }

    private func firstPosition() async throws(HistoryFailure) -> EventPosition? {
        var filter = EventFilter()
        filter.since = self.since
        let page = try await self.operations.events(.oldest, filter, limit: 1, wait: .zero).page
        let position = page.events.first.map { EventPosition(index: $0.index - 1) } ?? page.next
        return await self.commit(position) ? position : nil
    }

    private func commit(_ position: EventPosition) async -> Bool {
        let moved = WebhookPosition(name: self.webhook.name, position: position)
        do {
            let action = try await self.operations.node.read { queue, _ in
                queue.action(moving: moved)
            }
            return try await self.operations.node.propose(action, patience: Self.commitPatience)
                .isDone
        } catch {
            return false  // the next commit covers it
        }
    }

    private func send(from known: EventPosition?, in term: UInt64) async {
        var start = known
        var stalledAt: WallTime?
        while start == nil, await self.leads(in: term) {
            do {
                start = try await self.firstPosition()
                if start == nil { return }
            } catch {
                await self.stall(error, since: &stalledAt)
            }
        }
        guard var position = start else { return }
        let cluster = await self.operations.node.state().cluster
        var filter = EventFilter()
        filter.kinds = self.webhook.events
        var committedAt = SystemClock.bootTime()
        var isOwed = false
        var limit = WebhookBatchLimit(eventsMax: self.webhook.batch)
        while await self.leads(in: term) {
            let passed = SystemClock.bootTime() - committedAt
            if passed >= (isOwed ? Self.commitInterval : self.idleInterval) {
                if await self.commit(position) { isOwed = false }
                committedAt = SystemClock.bootTime()
            }
            let page: EventPage
            do {
                let cursor = EventCursor(cluster: cluster, position: position)
                page = try await self.operations.events(
                    .after(cursor), filter, limit: limit.events, wait: Self.commitInterval
                ).page
            } catch {
                await self.stall(error, since: &stalledAt)
                continue
            }
            stalledAt = nil
            if !page.events.isEmpty || !page.gaps.isEmpty {
                let result = await self.post(page, cluster, in: term, after: position, isOwed)
                if result == .tooLarge { limit.noteTooLarge(events: page.events.count) }
                guard result == .confirmed else { continue }
                limit.noteConfirmed()
                isOwed = true
            }
            position = page.next
            guard page.isAtEnd else { continue }
            self.note(oldest: nil)
            // Let a batch gather.
            if isOwed { _ = await Self.sleep(Self.step) }
        }
        if isOwed { _ = await self.commit(position) }
    }

    /// The history has a gap that is not filled yet, or its disk fails.
    private func stall(_ failure: HistoryFailure, since: inout WallTime?) async {
        if since == nil, failure != .stopping, failure != .noQuorum {
            self.logger.warning(
                "a webhook waits for this node's history",
                metadata: [
                    "webhook": "\(self.webhook.name)", "reason": "\(failure)",
                    "remedy":
                        "If it lasts, check the disk, or run `posthouse cluster transfer-leader`.",
                ])
        }
        since = since ?? SystemClock.wallTime()
        self.note(oldest: since)
        _ = await Self.sleep(Self.step)
    }

    private enum Ending { case confirmed, tooLarge, stopped }

    /// - Parameter isOwed: the confirmed `position` is not in the log yet.
    private func post(
        _ page: EventPage, _ cluster: ClusterID, in term: UInt64, after position: EventPosition,
        _ isOwed: Bool
    ) async -> Ending {
        let request = WebhookRequest(page, of: cluster)
        var retry = WebhookRetry()
        var hasFailed = false
        defer { if hasFailed { self.note(fault: nil) } }
        var commitAt = SystemClock.bootTime() + (isOwed ? .zero : self.idleInterval)
        while true {
            self.note(oldest: page.events.first?.time)
            var (response, reason): (HTTPClient.Response?, String) = (nil, "")
            do { response = try await self.attempt(request) } catch { reason = error.reason }
            let status = response?.status ?? 0
            if status / 100 == 2 {
                Counter(label: "posthouse_webhook_events_total", dimensions: self.labels)
                    .increment(by: page.events.count)
                return .confirmed
            }
            if Task.isCancelled { return .stopped }
            if status == 413, page.events.count > 1 { return .tooLarge }
            let wait = retry.wait(
                retryAfter: response?.retryAfter, now: SystemClock.wallTime(),
                random: Secrets.randomWord())
            let fault = self.tell(status, reason, wait)
            hasFailed = true
            let end = SystemClock.bootTime() + wait
            while status == 410 || SystemClock.bootTime() < end {
                self.note(fault: fault)
                // Also unchanged, since the cluster forgets a position that is not used.
                if SystemClock.bootTime() >= commitAt {
                    _ = await self.commit(position)
                    commitAt = SystemClock.bootTime() + self.idleInterval
                }
                guard await Self.sleep(Self.step), await self.leads(in: term) else {
                    return .stopped
                }
                self.note(oldest: page.events.first?.time)
            }
        }
    }

    /// For the cluster's status; nil ends the note.
    private func note(fault: String?) {
        self.operations.node.note(.webhook(name: self.webhook.name), reason: fault)
    }

    /// Returns the reason.
    private func tell(_ status: Int, _ failure: String, _ wait: Duration) -> String {
        Counter(label: "posthouse_webhook_failures_total", dimensions: self.labels).increment()
        let hint = status / 100 == 3 ? "; redirects are not followed" : ""
        let reason = status == 0 ? failure : "HTTP status \(status)\(hint)"
        self.logger.warning(
            "a webhook has failed",
            metadata: [
                "webhook": "\(self.webhook.name)",
                "reason": "\(reason)",
                "retry": status == 410
                    ? "after a reload" : "in \((wait.inMilliseconds + 500) / 1000) s",
            ])
        return reason
    }

    private func attempt(_ request: WebhookRequest) async throws(HTTPFailure) -> HTTPClient.Response
    {
        let url = self.webhook.url
        let addresses = try await self.resolver.webAddresses(of: url.server.host, on: self.loop)
        let client = HTTPClient(
            host: url.server.host, port: url.server.port, time: self.webhook.timeout,
            tls: try self.tls.get())
        let post = request.post(
            to: url, signedWith: self.webhook.secrets, at: SystemClock.wallTime())
        return try await client.send(post, to: addresses, on: self.loop)
    }
}
