// WebhookRetry.swift - whether and when a request to a webhook of either kind is retried.
//
// Rule      a batch is repeated until the endpoint confirms it. No number of failures ends that.
// Standard  RFC 9110 §10.2.3 (Retry-After).

import History
import MailQueue
import Primitives

/// When a webhook's next job may begin.
enum WebhookNextJob: Equatable {
    case atOnce
    case after(Duration)
    /// Only a new engine tries again: after a reload, a restart or an election.
    case afterReload
}

extension WebhookStream {
    /// An endpoint that takes this long to confirm counts as unhealthy.
    private static var slowAnswer: Duration { .seconds(5) }

    /// - Parameter hook: the webhook as it was when the job began.
    mutating func decide(after outcome: WebhookOutcome, of hook: Hook) -> WebhookNextJob {
        self.delay = .zero
        switch outcome {
        case .nothing: return .atOnce
        case .postponed: return .after(Hook.policy.postponedWait)
        case .hidden(let position):
            self.confirm(upTo: position)
            return .atOnce
        case .attempted(let page, let attempt, _) where attempt.isConfirmed:
            self.lane = attempt.duration < Self.slowAnswer ? .healthy : .unhealthy
            self.confirm(upTo: page.next)
            self.limit.noteConfirmed()
            if page.isAtEnd { self.delay = Hook.policy.gatherDelay }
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
        if attempt.status == 413, self.halve(page) { return .atOnce }
        self.lane = .unhealthy
        self.failedBatch = (page.next, page.isAtEnd, page.events.count + page.gaps.count)
        self.progress.failingSince = self.progress.failingSince ?? attempt.time
        self.progress.failure = attempt.failure
        if attempt.status == 410, Hook.policy.suspendsWhenGone { return .afterReload }
        let answeredAt = attempt.time + attempt.duration
        return .after(
            self.retry.wait(retryAfter: attempt.retryAfter, now: answeredAt, random: random))
    }

    /// False if the batch cannot be smaller.
    private mutating func halve(_ page: EventPage) -> Bool {
        // The limit of a page does not count its gaps.
        let count = page.events.count + (Self.postsWholePages ? 0 : page.gaps.count)
        guard count > 1 else { return false }
        self.limit.noteTooLarge(events: count)
        self.failedBatch = nil
        if Self.postsWholePages {
            self.dropBuffer()
            self.retry = WebhookRetry()
        }
        return true
    }
}

/// The waits between the attempts for one batch.
struct WebhookRetry {
    static let waitMax = Duration.seconds(600)
    static let askedWaitMax = Duration.seconds(3600)
    private let waitMax: Duration
    private var failures = 0

    init(waitMax: Duration = Self.waitMax) { self.waitMax = waitMax }

    /// One second at first, then twice as long each time, ± 10 %; longer if the endpoint asks.
    mutating func wait(retryAfter: String?, now: WallTime, random: UInt64) -> Duration {
        let usual = min(Duration.seconds(1 << min(self.failures, 20)), self.waitMax)
        self.failures += 1
        let asked = retryAfter.flatMap { Self.asked($0, now: now) } ?? .zero
        return max(usual * (900 + Int(random % 201)) / 1000, min(asked, Self.askedWaitMax))
    }

    /// Seconds, or `Sun, 06 Nov 1994 08:49:37 GMT`.
    private static func asked(_ text: String, now: WallTime) -> Duration? {
        if let seconds = UInt32(text) { return .seconds(seconds) }
        let words = text.split { $0 == " " || $0 == ":" }
        guard words.count == 8, let day = Int(words[1]) else { return nil }
        let clock = words[4...6].compactMap { UInt8($0) }
        guard clock.count == 3 else { return nil }
        let ofDay = Duration.seconds(clock.reduce(0) { 60 * $0 + Int($1) })
        // Only today and tomorrow can be within `askedWaitMax`.
        let midnight = WallTime(milliseconds: now.milliseconds / 86_400_000 * 86_400_000)
        let date = "\(day) \(words[2]) \(words[3]) "
        return [midnight, midnight + .seconds(86_400)]
            .first { $0.rfc5322.dropFirst(5).hasPrefix(date) }.map { $0 + ofDay - now }
    }
}
