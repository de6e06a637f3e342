// LeaseSource.swift - how Delivery and the node exchange leases and outcomes.
//
// Durable   an outcome is first noted in the local journal (written, not synced), then committed.
// See       Cluster's DeliveryLeases; Delivery/Settlement, which lists when a lease is given back.

package import MailPolicy
package import NIOCore
package import Primitives
package import QueueModel
package import SMTP

/// What the node calls on Delivery, on its event loop; each call must return at once.
package protocol LeaseConsumer: AnyObject, Sendable {
    func deliver(_ work: [LeasedWork])

    /// Recalls deliveries for an operator action. Those not yet started are given back. Running
    /// transactions continue, but no new ones start.
    func recall(_ deliveries: [DeliveryID])

    /// Another node could send these sooner. Those that only wait for their turn are given back.
    func shed(_ deliveries: [DeliveryID])

    /// Discards cached name lookups, because an operator asked for an immediate retry.
    func flushHostCache()
    /// Answers once, on any thread, with the providers of the domains whose lookups succeed.
    func findProviders(
        of domains: [String], _ answer: @escaping @Sendable ([String: String]) -> Void)
    /// Tests a path without mail. The result goes to `LeaseSource.report`.
    func run(_ probe: PathProbe)

    /// `LeaseSource.share(of:)` or the throttle of a provider has changed. Waiting work may now get
    /// a connection. Excess connections close; busy ones finish their transaction first.
    func sharesChanged()

    /// The leases have lapsed: every connection ends at once.
    ///
    /// - Parameter sparesVerdicts: keep connections that await the reply to a final dot.
    func cutConnections(sparesVerdicts: Bool)

    /// Answers once, on any thread, with the deliveries that have an attempt under way. The
    /// outcomes of all earlier attempts have been passed to `LeaseSource.settle` by then.
    func findRunning(_ answer: @escaping @Sendable ([DeliveryID]) -> Void)
}

extension LeaseConsumer {
    package func shed(_ deliveries: [DeliveryID]) { self.recall(deliveries) }
    package func findProviders(
        of domains: [String], _ answer: @escaping @Sendable ([String: String]) -> Void
    ) { answer([:]) }
}

/// Whether a node session's leases are currently valid.
package enum LeaseValidity: Sendable {
    case holds
    /// No transaction may begin. The leases become valid again if a renewal succeeds.
    case lapsed
    /// This node has opened a newer session, so the leases are already void.
    case ended
}

/// What Delivery calls on the node, from any event loop.
package protocol LeaseSource: AnyObject, ProblemSink {
    /// Settles (part of) a lease: noted in the journal and committed.
    func settle(_ outcome: DeliveryOutcome)

    /// Gives leases back unattempted. `Settlement` says when.
    func giveBack(_ deliveries: [LeasedDelivery])
    /// Gives back leases for which a connection has failed before it could carry mail.
    func giveBack(_ deliveries: [LeasedDelivery], after facts: Facts<AttemptFact>)

    /// Holds a recipient after its attempt until an operator decides, so that it does not expire.
    func hold(_ recipient: UInt16, of delivery: DeliveryID)

    /// Gives leased reports back unattempted.
    func giveBackReports(_ reports: [ReportID])

    /// Suspends a destination after connections to all its hosts failed; `reply` says why. The
    /// suspension doubles from 1 min to 15 min and counts no attempt. Leases are kept, so call
    /// `giveBack` afterwards for those not started.
    func suspend(destination: String, reply: Reply)

    /// A connection to the destination worked: the next suspension starts at 1 min again. Cheap
    /// when it is not suspended.
    func clearSuspension(destination: String)
    /// Tells the cluster of a failure or success that it compares with other nodes' results.
    func report(_ report: ReachReport)

    /// Whether `table` routes all mail queued under `group` to `destination`. Scans that mail in
    /// slices and answers on `loop`.
    func routesEntirely(
        _ group: String, to destination: String, by table: RouteTable, on loop: any EventLoop,
        _ answer: @escaping @Sendable (Bool) -> Void)

    /// Delivery uses these routes from now on, so waiting mail may belong to other groups.
    func reroute(by routes: RouteTable)
    /// Gives an untried lease back, and moves some of its recipients to other groups.
    func giveBack(_ delivery: LeasedDelivery, moving moves: [Reroute])

    /// This node's current share of the cluster's connection limit for `destination`. More
    /// connections may be open if the share was just lowered.
    func share(of destination: String) -> Int

    /// Reserves a connection to `destination`. On success it counts as open until
    /// `returnConnection`. A single node keeps no count; the caller must stay within `share`.
    func takeConnection(to destination: String) -> Bool

    /// Reports that a connection reserved by `takeConnection` has closed.
    func returnConnection(to destination: String)

    /// Asks the leader for a larger share. The leader allocates by the queue's destination names,
    /// so it cannot see demand from leases that are queued under another name.
    func requestConnections(to destination: String)

    /// Whether a transaction for this delivery may begin now.
    func validity(of delivery: LeasedDelivery) -> LeaseValidity

    /// Whether this delivery's final dot may be sent now. Its lease must belong to the open node
    /// session, with at least the guard time (G) left.
    func mayFinish(_ delivery: LeasedDelivery) -> Bool

    /// The guard time (G). Nil while this is the only node, since no other node can take over the
    /// lease (Docs/Internals/Consensus.md#final-dot).
    var dotGuard: Duration? { get }

    /// How long this delivery's lease holds without another renewal; zero if it has lapsed.
    func leaseTime(of delivery: LeasedDelivery) -> Duration

    /// The node session timeout (T): how long a lease may wait for a connection share.
    var sessionTimeout: Duration { get }

    /// Reads a whole body from the journal or another holder; answers on `loop`. For small bodies.
    func readBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<MessageBody, BodyReadError>) -> Void)

    /// The body, to be read piece by piece; answered on `loop`.
    func openBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<BodySource, BodyReadError>) -> Void)

    /// Stores a composed report and proposes `.report(of:message:)`. That command atomically
    /// creates the message and clears the owed report. If it fails, the report is leased again
    /// later. `content` is the whole message with its header. `envelope.sender` is "".
    func submitReport(
        _ report: ReportID, envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (QueueID) -> ByteBuffer)

    /// Clears an owed report without sending it, because no one may be notified (RFC 5321 §6.1).
    func waiveReport(_ report: ReportID)

    /// The recorder is nil if there is no node, as in the trial of a route.
    var transcripts: TranscriptRecorder? { get }
    /// Connections that Delivery has open, for `cluster status`.
    func note(connections: Int, idle: Int)

    /// Records a fault that blocks a destination and that an operator can fix; nil clears it.
    func note(_ fault: StatusReason?, of destination: String)

    /// Clears faults and suspensions after a settings reload. Remaining faults are detected again.
    func forgetFaults()
}

extension LeaseConsumer {
    package func run(_ probe: PathProbe) {}
}

extension LeaseSource {
    package var transcripts: TranscriptRecorder? { nil }
    package func report(_ report: ReachReport) {}
    package func note(_ fault: StatusReason?, of destination: String) {}
    package func report(symptoms: [StatusReason], from source: String) {}
    package func reroute(by routes: RouteTable) {}
    package func giveBack(_ delivery: LeasedDelivery, moving moves: [Reroute]) {
        self.giveBack([delivery])
    }
    package func giveBack(_ deliveries: [LeasedDelivery], after facts: Facts<AttemptFact>) {
        self.giveBack(deliveries)
    }
    package func forgetFaults() {}
}
