// WebhookRetry.swift - decides whether and when a request to a webhook is retried.
//
// An endpoint's outage must not lose events. So a failed batch is retried until the endpoint
// confirms it, with no limit on the attempts. `HTTPBackoff` computes each wait, and takes
// `Retry-After` into account. The status 410 suspends the operator's webhook until a
// reload. Any other webhook is disabled by the transport.
//
// The batch itself may be the cause of the failure. It is halved at once after the status 413, and
// from the third refusal on if the response may concern the content. For example, an endpoint
// rejects every batch that contains one particular event. The batches shrink, the events before
// that event are delivered, and finally the event is retried alone, so that its owner can identify
// it. A time-out halves the batch too, because a slow handler could never finish it otherwise. That
// retry waits as usual, since the endpoint may also be down or still busy.
//
// The leader's network may be the cause as well. So a request that gets no answer, or the status
// 403, is retried from the next node. A node that succeeds keeps posting for `detourTime`.
//
// Standard  RFC 9110 §10.2.3 (Retry-After).

import History
import Networking
import Primitives
import QueueModel

/// When a webhook's next job may begin.
enum WebhookNextJob: Equatable {
    case atOnce
    case after(Duration)
    /// The next attempt follows a reload, a change of the webhook, a restart or an election.
    case afterReload
}

extension WebhookStream {
    /// An endpoint that takes this long to confirm counts as unhealthy.
    private static var slowAnswer: Duration { .seconds(5) }
    private static var refusalsToHalve: Int { 3 }
    /// After this time, the leader tries again to post the requests itself.
    private static var detourTime: Duration { .seconds(600) }
    /// The wait while this node cannot read events or sign them.
    private static var postponedWait: Duration { .seconds(1) }

    /// - Parameter hook: the webhook as it was when the job began.
    mutating func decide(after outcome: WebhookOutcome, of hook: AccountWebhook) -> WebhookNextJob {
        switch outcome {
        case .nothing: return .atOnce
        case .postponed: return .after(Self.postponedWait)
        case .hidden(let position):
            self.confirm(upTo: position)
            return .atOnce
        case .attempted(let page, let attempt, _) where attempt.isConfirmed:
            self.lane = attempt.duration < Self.slowAnswer ? .healthy : .unhealthy
            self.confirm(upTo: page.next)
            self.limit.noteConfirmed()
            if let detour, attempt.time - detour.since >= Self.detourTime { self.detour = nil }
            return .atOnce
        case .attempted(let page, let attempt, let random):
            // A changed webhook is tried again at once.
            guard self.hook == hook else { return .atOnce }
            return self.scheduleRetry(of: page, after: attempt, random: random)
        }
    }

    private mutating func scheduleRetry(
        of page: EventPage, after attempt: WebhookAttempt, random: UInt64
    )
        -> WebhookNextJob
    {
        if attempt.mayBlameNode { self.detour = ((self.detour?.count ?? 0) + 1, attempt.time) }
        if attempt.status == 413, self.halve(page) { return .atOnce }
        if attempt.mayBlameContent {
            let count = (self.refusals?.count ?? 0) + 1
            self.refusals = (count, page.next)
            if count >= Self.refusalsToHalve, self.halve(page) { return .atOnce }
        }
        self.lane = .unhealthy
        let isHalved = attempt.mayBlameSize && self.halve(page)
        if !isHalved {
            self.failedBatch = (page.next, page.isAtEnd, page.events.count + page.gaps.count)
        }
        self.progress.failingSince = self.progress.failingSince ?? attempt.time
        self.progress.failure = attempt.failure
        if attempt.status == 410, self.hook.isOperators {
            self.failedBatch = nil
            return .afterReload
        }
        let answeredAt = attempt.time + attempt.duration
        return .after(
            self.retry.wait(retryAfter: attempt.retryAfter, now: answeredAt, random: random))
    }

    /// Halves the batch, or returns false if the batch cannot be smaller.
    private mutating func halve(_ page: EventPage) -> Bool {
        let count = page.events.count + page.gaps.count
        guard count > 1 else { return false }
        self.limit.noteTooLarge(events: count)
        self.failedBatch = nil
        return true
    }
}
