// CountedEvent.swift - what the statistics and the brake need of an event.

package import Primitives
package import SMTP

package struct CountedEvent {
    package let measure: Measure
    package var owner = AccountID.noAccount
    package var provider = ""
    package var isTest = false
    package var isIncoming = false
    package var stream = MailStream.transactional
    /// This is false for a late event whose message the history does not have.
    package var isStreamKnown = true
    /// A next host has given the verdict.
    package var isAnswer = false
    package var isBadMailbox = false
    package var isSpamRefusal = false
    /// Whether the provider of a delivery or a complaint is one of
    /// `BrakePolicy.reportingProviders`.
    package var isReporting = false
    /// When a delivered message was accepted or became due. For a late event, when the message
    /// left.
    package var since: WallTime?
    /// Identifies the reader behind a late event; see `BrakeRecord.Reporter`.
    package var reporter: UInt32 = 0

    package var isLate: Bool { self.measure == .bounced || self.measure == .complained }

    package init?(
        _ kind: EventKind, _ verdict: borrowing Verdict?, _ attempt: borrowing Facts<AttemptFact>
    ) {
        guard let measure = Measure(kind) else { return nil }
        (self.measure, self.provider) = (measure, attempt[text: .provider] ?? "")
        self.isAnswer = measure == .delivered
        guard measure == .returned || measure == .bounced, let failure = copy verdict else {
            return
        }
        self.isAnswer = measure == .returned && failure.remoteHost != nil
        self.isBadMailbox = failure.saysNoSuchMailbox
        self.isSpamRefusal = self.isAnswer && failure.replyClass == .spamContent
    }
}

extension Tally {
    package mutating func add(_ event: CountedEvent, at now: WallTime) {
        self[event.measure] += 1
        guard !event.isTest else {
            if event.measure == .accepted { self[.test] += 1 }
            return
        }
        if event.isAnswer { self[.answered] += 1 }
        if event.isBadMailbox { self[.badMailboxes] += 1 }
        if event.isReporting {
            self[event.measure == .delivered ? .reportable : .reportedComplaints] += 1
        }
        guard event.measure == .delivered, let since = event.since else { return }
        self.addDelivery(
            afterMilliseconds: UInt64(clamping: now.milliseconds &- since.milliseconds))
    }
}
