// DeliveryLeases.swift - the node's interface to Delivery: hands out leases, takes outcomes.
//
// See       LeaseSource, which documents the functions.

package import MailPolicy
import MailQueue
package import NIOCore
import Networking
package import NodeAPI
package import Primitives
package import QueueModel
import Replication
package import SMTP

/// One per node, used from any event loop.
package final class DeliveryLeases: LeaseSource {
    private let node: Node

    init(node: Node) { self.node = node }

    /// Sets the consumer. Call once, before the node starts.
    package func attach(_ consumer: any LeaseConsumer) {
        self.node.onLoop { $0.context.consumer = consumer }
    }

    package func settle(_ outcome: DeliveryOutcome) {
        self.node.onLoop { $0.settle(outcome) }
    }

    package func giveBack(_ deliveries: [LeasedDelivery]) {
        self.node.onLoop { $0.giveBack(deliveries) }
    }

    package func giveBack(_ deliveries: [LeasedDelivery], after facts: Facts<AttemptFact>) {
        self.node.onLoop { $0.giveBack(deliveries, after: facts) }
    }

    /// If a grant comes between the two commands, the next holder of the lease repeats them.
    package func giveBack(_ delivery: LeasedDelivery, moving moves: [Reroute]) {
        self.node.onLoop {
            $0.giveBack([delivery])
            $0.propose(.reroute(moves), .nothing)
        }
    }

    package func hold(_ recipient: UInt16, of delivery: DeliveryID) {
        self.node.onLoop { $0.hold([recipient], of: delivery) }
    }

    package func reroute(by routes: RouteTable) { self.node.onLoop { $0.reroute(by: routes) } }

    package func giveBackReports(_ reports: [ReportID]) {
        self.node.onLoop { $0.propose(.giveBack(deliveries: [], reports: reports), .nothing) }
    }

    package func suspend(destination: String, reply: Reply) {
        self.node.onLoop {
            $0.propose(.suspend(destination: destination, reply: reply), .nothing)
        }
    }

    package func report(_ report: ReachReport) { self.node.onLoop { $0.outliers.propose(report) } }

    package func clearSuspension(destination: String) {
        self.node.onLoop { $0.clearSuspension(of: destination) }
    }

    package func routesEntirely(
        _ group: String, to destination: String, by table: RouteTable, on loop: any EventLoop,
        _ answer: @escaping @Sendable (Bool) -> Void
    ) {
        self.node.onLoop {
            $0.routesEntirely(group, to: destination, by: table) { isWhole in
                loop.execute { answer(isWhole) }
            }
        }
    }

    package func share(of destination: String) -> Int {
        self.node.connectionQuota.share(of: destination)
    }

    package func takeConnection(to destination: String) -> Bool {
        self.node.connectionQuota.acquire(to: destination)
    }

    package func requestConnections(to destination: String) {
        self.node.connectionQuota.request(to: destination)
    }

    package func returnConnection(to destination: String) {
        self.node.connectionQuota.giveBack(to: destination)
    }

    package var transcripts: TranscriptRecorder? { self.node.history.transcripts }

    package var sessionTimeout: Duration { self.node.lease.timeout }

    package func validity(of delivery: LeasedDelivery) -> LeaseValidity {
        self.node.lease.validity(of: delivery.session)
    }

    package func mayFinish(_ delivery: LeasedDelivery) -> Bool {
        self.node.lease.mayFinish(of: delivery.session)
            && !delivery.isPastLimit(at: SystemClock.wallTime())
    }

    package var dotGuard: Duration? { self.node.lease.dotGuard }

    package func leaseTime(of delivery: LeasedDelivery) -> Duration {
        self.node.lease.timeLeft(of: delivery.session)
    }

    package func readBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<MessageBody, BodyReadError>) -> Void
    ) { self.node.readBody(of: message, on: loop, endsLost: true, answer) }

    package func openBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<BodySource, BodyReadError>) -> Void
    ) { self.node.openBody(of: message, on: loop, answer) }

    package func submitReport(
        _ report: ReportID, envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (QueueID) -> ByteBuffer
    ) {
        self.node.onLoop {
            $0.submitReport(
                report, envelope: envelope, destinations: destinations, content: content,
                head: head)
        }
    }

    package func waiveReport(_ report: ReportID) {
        self.node.onLoop { $0.propose(.waiveReport(report), .nothing) }
    }

    package func note(connections: Int, idle: Int) {
        self.node.note(connectionsOut: connections, idle: idle)
    }

    package func note(_ fault: StatusReason?, of destination: String) {
        self.node.onLoop { node in
            let source = "to \(destination)"
            let vitals = node.context.vitals
            if var fault {
                fault.destinations = [destination]
                if fault.life == .unlimited { fault.life = .whileMailWaits }
                return vitals.set([fault], from: source)
            }
            let isRefusal = vitals.problems.rows[source]?.problems[0].life == .whileMailIsRefused
            if isRefusal, node.context.machine.queue.core.isDeferring(destination) { return }
            vitals.set([], from: source)
        }
    }

    package func report(symptoms: [StatusReason], from source: String) {
        self.node.onLoop { $0.context.vitals.set(symptoms, from: source) }
    }

    package func forgetFaults() {
        self.node.onLoop {
            $0.context.vitals.problems.forgetDestinations()
            $0.endRests()
        }
    }
}
