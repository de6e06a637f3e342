// WebhookBatchLimit.swift - how many events one request to a webhook may have.
//
// Rule      a 413, a time-out or a lasting refusal halves the limit. A run of confirmed requests
//           doubles it.

struct WebhookBatchLimit {
    /// An endpoint whose limit lasts refuses one request after each such run.
    static let confirmationsToGrow = 8

    private let eventsMax: Int
    private(set) var events: Int
    private var confirmations = 0

    init(eventsMax: Int) {
        self.eventsMax = eventsMax
        self.events = eventsMax
    }

    mutating func noteTooLarge(events count: Int) {
        self.events = max(1, count / 2)
        self.confirmations = 0
    }

    mutating func noteConfirmed() {
        self.confirmations += 1
        guard self.confirmations == Self.confirmationsToGrow else { return }
        self.events = min(self.eventsMax, 2 * self.events)
        self.confirmations = 0
    }
}
