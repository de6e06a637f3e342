// DeliveryWork.swift - a leased delivery or report, as the node that holds it needs it.

package import Primitives
package import SMTP
package import Spool

/// A delivery as its holder needs it.
@usableFromInline
package struct DeliveryWork: Sendable {
    package var id: DeliveryID
    /// Counts from 1; must come back in the outcome.
    package var attempt: UInt32
    package var destination: String
    package var group: QueueGroup
    /// Without recipients.
    package var envelope: Envelope
    /// The pending recipients, each with its envelope index.
    package var recipients: [Entry]
    package var originalBytes: UInt64
    /// For scheduled mail, its sender's time.
    package var acceptedAt: WallTime
    package var holders: [Holder]
    package var throttling = Throttling()
    package var client = RouteClient.stranger
    /// See `Timing.end`.
    package var limit: WallTime?
    package var receivedFrom = ""
    /// This relay has written the message.
    package var isReport = false
    /// It is a report, and if it fails, the queue tells the postmaster or holds it.
    package var survivesFailure = false

    package typealias Entry = (index: UInt16, recipient: Recipient)

    package init(
        id: DeliveryID, attempt: UInt32, destination: String, group: QueueGroup? = nil,
        envelope: Envelope, recipients: [Entry], originalBytes: UInt64, acceptedAt: WallTime,
        holders: [Holder]
    ) {
        self.id = id
        self.attempt = attempt
        self.destination = destination
        self.group = group ?? QueueGroup(destination)
        self.envelope = envelope
        self.recipients = recipients
        self.originalBytes = originalBytes
        self.acceptedAt = acceptedAt
        self.holders = holders
    }
}

extension DeliveryWork {
    /// The first attempt for a message that is not in the queue.
    package init(
        unqueued id: QueueID, _ envelope: Envelope, to destination: String, bytes: Int,
        at wall: WallTime
    ) {
        self.init(
            id: DeliveryID(message: id, index: 0), attempt: 1, destination: destination,
            envelope: envelope, recipients: zip(0..., envelope.recipients).map { ($0, $1) },
            originalBytes: UInt64(bytes), acceptedAt: wall, holders: [])
    }
}

/// What decides when, and from which address, a leased delivery goes.
package struct Throttling: Equatable, Sendable {
    /// The provider under which the queue counts the lease.
    package var provider = ""
    /// The pool of its group or account, or that pool's overflow. Empty: the default pool.
    package var pool = ""
    /// The facts of the last deferral.
    package var earlier = Facts<VerdictFact>()
    /// The leases that the provider may have.
    package var window: UInt32 = 0
    /// Tells senders apart. All streams of a sender have the same.
    package var sender: UInt32 = 0
    /// Tells platforms apart. It is zero if the sender belongs to no platform.
    package var platform: UInt32 = 0
    package var isBulk = false
    /// See `Sender.weight`.
    package var weight: UInt32 = 1
    package var opinion = SecondOpinion()
    /// The nodes that have lately failed to reach the destination, as `Attribute.node`.
    package var unsoundNodes: [String] = []
    /// Mail for one of these providers returns untried; see ProviderRules.swift.
    package var ruledProviders: [String] = []

    package init() {}
}

/// An owed report as its holder needs it.
package struct ReportWork: Equatable, Sendable {
    package var id: ReportID
    package var content: OwedReport
    package var original: Envelope
    package var originalBytes: UInt64
    package var acceptedAt: WallTime
    /// When the original expires, by the clock of `acceptedAt`.
    package var expiresAt: WallTime
    package var holders: [Holder]
    /// Who has handed in the original.
    package var client = RouteClient.stranger
    /// For a bounce about suppressed mail, the number of messages whose lines `content` has.
    package var suppressedMessages: Int?

    package init(
        id: ReportID, content: OwedReport, original: Envelope, originalBytes: UInt64,
        acceptedAt: WallTime, expiresAt: WallTime, holders: [Holder]
    ) {
        self.id = id
        self.content = content
        self.original = original
        self.originalBytes = originalBytes
        self.acceptedAt = acceptedAt
        self.expiresAt = expiresAt
        self.holders = holders
    }
}

/// The holder of a lease needs these facts to judge its own failure.
package struct SecondOpinion: Equatable, Sendable {
    /// No other node may send this mail.
    package var isAlone = true
    /// Another node should try after a failure here, or after a refusal.
    package var isWanted = false
    package var isWantedForRefusal = false
    package var hasStalledElsewhere = false
    /// Another node has found the domain missing. It has been so for this many seconds.
    package var missingSeconds: UInt32?
    /// A success must be reported.
    package var awaitsSuccess = false
    /// The mail tests whether the host still refuses this node.
    package var isProbe = false
    /// This node states its source address, and a node with another one is not blocked.
    package var hasOtherAddress = false
    /// The mail was deferred from an address of this node, and returns from that address.
    package var isBound = false
    /// See `PathRecord.openingSeconds`.
    package var openingSeconds: UInt8 = 0
    package var isProvenSick = false

    package init() {}

    /// Whether this node's word is enough for a bounce. The sound nodes may only be restarting.
    package var judgesAlone: Bool { self.isAlone && !self.isProvenSick }
}

/// Why deferred mail leaves an address that still works. `VerdictFact.moveReason` has the value.
package enum MoveReason: UInt64, Sendable {
    case backlog = 1
    /// The provider defers all mail from that address.
    case shutAddress
}

/// The raw values are part of the HTTP interface.
package enum WaitCause: String, Sendable {
    case sending, scheduled, held, retry, unreachable, throttled, turn, limited
    case accountPaused = "account_paused"
    case accountRate = "account_rate"
    case providerPaused = "provider_paused"
    case noSource = "no_source"
    case sourcePaused = "source_paused"
    case domainLimited = "domain_limited"
    case dkimRecordLost = "dkim_record_lost"

}
