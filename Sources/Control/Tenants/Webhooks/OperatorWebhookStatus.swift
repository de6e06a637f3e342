// OperatorWebhookStatus.swift - the metrics, log lines and problems of the operator's webhooks.
//
// Why       the webhooks of accounts share theirs, since there may be many thousands.

import Cluster
import Logging
import Metrics
import Networking
import NodeAPI
import Primitives
import QueueModel
import Synchronization

final class OperatorWebhookStatus: Sendable {
    /// A shorter wait for the history is not logged.
    private static let stallGrace = Duration.seconds(2)

    private struct Stall {
        let since = SystemClock.wallTime()
        let reason: HistoryFailure
    }

    private struct Shown {
        var isFailing = false
        var isStalled = false
    }

    private let node: NodeAccess
    /// The reads that have failed last, by the webhook's label. The shared pass has the label "".
    private let stalls = Mutex<[String: Stall]>([:])
    private let shown = Mutex<[String: Shown]>([:])

    init(_ node: NodeAccess) { self.node = node }

    private static func failures(of label: String) -> Counter {
        Counter(label: "posthouse_webhook_failures_total", dimensions: [("webhook", label)])
    }

    private static func recordLag(of label: String, since oldest: WallTime?) {
        let lag = oldest.map { max(0, (SystemClock.wallTime() - $0).inMilliseconds) } ?? 0
        Gauge(label: "posthouse_webhook_lag_seconds", dimensions: [("webhook", label)])
            .record(Double(lag) / 1000)
    }

    /// Creates the webhook's metrics, so that an alert sees its first failure.
    func register(_ label: String) {
        Self.failures(of: label).increment(by: 0)
        if self.shown.withLock({ $0[label] == nil }) { Self.recordLag(of: label, since: nil) }
    }

    /// - Parameter hook: is nil for the shared pass.
    func noteRead(for hook: AccountWebhook?, stall: HistoryFailure?) {
        guard hook?.isOperators != false, stall != .stopping else { return }
        let label = hook?.label ?? ""
        self.stalls.withLock { all in
            all[label] = stall.map { all[label] ?? Stall(reason: $0) }
        }
    }

    /// Other providers' formats cannot name a gap.
    func noteUntoldGap(of hook: AccountWebhook) {
        self.node.logger.warning(
            "a webhook may have missed events", metadata: ["webhook": "\(hook.qualifiedName)"])
    }

    func note(_ attempt: WebhookAttempt, of hook: AccountWebhook, next: WebhookNextJob) {
        if attempt.isConfirmed {
            Counter(label: "posthouse_webhook_events_total", dimensions: [("webhook", hook.label)])
                .increment(by: attempt.events)
        }
        var facts: Logger.Metadata = ["webhook": "\(hook.label)", "reason": "\(attempt.failure)"]
        facts["event_id"] = attempt.eventID.map { .string($0) }
        switch next {
        case .atOnce: return
        case .after(let wait): facts["retry"] = "in \((wait.inMilliseconds + 500) / 1000) s"
        case .afterReload: facts["retry"] = "after a reload"
        }
        Self.failures(of: hook.label).increment()
        self.node.logger.warning("a webhook has failed", metadata: facts)
    }

    /// Renews the lag and the problem of these webhooks, and clears those of all others.
    func show(_ streams: [WebhookStream]) {
        let before = self.shown.withLock { $0 }
        var now: [String: Shown] = [:]
        for stream in streams where stream.hook.isEnabled {
            now[stream.hook.label] = self.show(stream, after: before[stream.hook.label])
        }
        for label in before.keys.sorted() {
            if now[label] == nil { Self.recordLag(of: label, since: nil) }
            if before[label]?.isFailing == true, now[label]?.isFailing != true {
                self.node.raise(nil, from: "webhook \(label)")
            }
        }
        self.shown.withLock { [now] in $0 = now }
        self.stalls.withLock { [now] all in
            all = all.filter { $0.key.isEmpty ? !now.isEmpty : now[$0.key] != nil }
        }
    }

    private func show(_ stream: WebhookStream, after before: Shown?) -> Shown {
        let label = stream.hook.label
        let stall = self.stalls.withLock { $0[label] ?? $0[""] }
        let waiting = stream.hasWork ? stream.progress.waitingSince : nil
        var shown = Shown()
        if before == nil { self.register(label) }
        Self.recordLag(of: label, since: waiting ?? stall?.since)
        shown.isFailing = stream.hasWork && stream.progress.failingSince != nil
        if shown.isFailing {
            let problem = StatusReason(.webhookFailing, "webhook \(label) fails")
                .about(.webhook, label).quoting(stream.progress.failure)
            self.node.raise(problem, from: "webhook \(label)")
        }
        guard let stall, SystemClock.wallTime() - stall.since >= Self.stallGrace else {
            return shown
        }
        shown.isStalled = true
        guard before?.isStalled != true else { return shown }
        let remedy = "If it lasts, check the disk, or run `posthouse cluster transfer-leader`."
        self.node.logger.warning(
            "a webhook waits for this node's history",
            metadata: ["webhook": "\(label)", "reason": "\(stall.reason)", "remedy": "\(remedy)"])
        return shown
    }
}
