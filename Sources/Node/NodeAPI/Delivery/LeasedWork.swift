// LeasedWork.swift - what the node leases to Delivery, and what comes back.

package import Feedback
package import Primitives
public import QueueModel
package import SMTP

/// A delivery that this node may attempt now. It passes through many queues and closures, so it is
/// one immutable reference. The members of `work` can be read directly, as in `delivery.id`.
@dynamicMemberLookup @usableFromInline
package final class LeasedDelivery: Sendable {
    @usableFromInline package let work: DeliveryWork
    /// The node session that holds the lease; must be returned in the outcome. During the attempt,
    /// the process may open another session and even lease the same delivery again.
    package let session: SessionID
    /// The body if this node still has it in memory (head first); else read it by `readBody`.
    package let body: MessageBody?
    package let origin: MailOrigin
    /// Nil: it leaves without token and link.
    package let feedback: FeedbackInputs?
    /// For transcripts: the log index at which `work` was read.
    package let logIndex: UInt64

    package init(
        _ work: DeliveryWork, session: SessionID, body: MessageBody?, origin: MailOrigin,
        feedback: FeedbackInputs? = nil, logIndex: UInt64 = 0
    ) {
        self.work = work
        self.session = session
        self.body = body
        self.origin = origin
        self.feedback = feedback
        self.logIndex = logIndex
    }

    // Inlining turns the key path into a plain load. That copies the whole member, so the code on
    // each message's path reads a field of a large member through `work`.
    @inlinable @inline(__always)
    package subscript<Value>(dynamicMember member: KeyPath<DeliveryWork, Value>) -> Value {
        self.work[keyPath: member]
    }

    package var sender: String { self.work.envelope.sender }

    /// Returns a changed copy.
    package func with(_ change: (inout DeliveryWork) -> Void) -> LeasedDelivery {
        var work = self.work
        change(&work)
        return LeasedDelivery(
            work, session: self.session, body: self.body, origin: self.origin,
            feedback: self.feedback, logIndex: self.logIndex)
    }

    /// If so, no transaction may begin and no final dot be sent (invariant 15). The leader ends
    /// such mail only while it is not leased.
    package func isPastLimit(at wall: @autoclosure () -> WallTime) -> Bool {
        self.limit.map { $0 <= wall() } ?? false
    }

    /// For mail that `isPastLimit`. A deferral, since the leader's clock decides when it expires.
    package static let pastLimit = Verdict(
        .deferred, Reply(451, EnhancedCode(4, 4, 7), "the sender's time limit has passed"))

    /// The name under which the leader counts this lease when it divides connections.
    package var quotaName: String {
        self.throttling.provider.isEmpty ? self.destination : self.throttling.provider
    }
}

/// What the tokens and links of a message are made from.
package struct FeedbackInputs: Sendable {
    package let rules: FeedbackRules
    package let facts: Facts<MessageFact>

    package init(rules: FeedbackRules, facts: Facts<MessageFact>) {
        (self.rules, self.facts) = (rules, facts)
    }
}

package enum LeasedWork: Sendable {
    case delivery(LeasedDelivery)
    indirect case report(ReportWork)
}

/// How one transaction ended.
package struct DeliveryOutcome: Sendable {
    package var delivery: DeliveryID
    /// The node session from the `LeasedDelivery`.
    package var session: SessionID
    package var attempt: UInt32
    /// For each recipient of the transaction.
    package var verdicts: [(index: UInt16, verdict: Verdict)]
    /// This is the lease's last outcome. Recipients without a verdict are given back unattempted.
    package var endsLease: Bool
    package var facts = Facts<AttemptFact>()
    package init(
        delivery: DeliveryID, session: SessionID, attempt: UInt32,
        verdicts: [(index: UInt16, verdict: Verdict)], endsLease: Bool
    ) {
        self.delivery = delivery
        self.session = session
        self.attempt = attempt
        self.verdicts = verdicts
        self.endsLease = endsLease
    }
}
