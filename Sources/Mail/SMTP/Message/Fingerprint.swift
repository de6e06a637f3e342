// Fingerprint.swift - the digest by which the queue recognizes a message that a client sends again.
//
// See       Admission's RepeatMarks (what it covers), MailQueue's Repeats.swift (the rules).

package struct Fingerprint: Hashable, Sendable {
    package struct Digest: Hashable, Sendable {
        package var high: UInt64
        package var low: UInt64

        package init(high: UInt64, low: UInt64) { (self.high, self.low) = (high, low) }
    }

    package var digest: Digest
    /// The message was written just now. Only then may it absorb a repeat.
    package var isFresh: Bool

    package init(high: UInt64, low: UInt64, isFresh: Bool) {
        self.digest = Digest(high: high, low: low)
        self.isFresh = isFresh
    }
}
