// Intake.swift - message intake, from the first byte to the verdict.
//
// Takes     an envelope, the content in pieces, the head (Received and what else we add).
// Gives     one verdict per message, on the SMTP session's event loop.
// Durable   before `.accepted`: the body on R nodes' disks, the Enqueue committed and applied.
// See       NodeObstacle (when mail is refused).

package import NIOCore
package import Primitives
import Synchronization

/// The final result of receiving a message.
package enum IntakeVerdict: Equatable, Sendable {
    /// Durably accepted: answer `250 2.0.0 Ok id=<queueID.text>`. Delivery starts when the verdict
    /// callback returns, so write and flush the reply inside it.
    case accepted(QueueID)
    case refused(IntakeRefusal)
}

/// What the queue must know of a message that has passed filters.
package struct Filtered: Equatable, Sendable {
    /// From `Intake.reserve`.
    package var queueID: QueueID
    /// The message is queued on hold.
    package var holdReason: String?

    package init(queueID: QueueID, holdReason: String?) {
        self.queueID = queueID
        self.holdReason = holdReason
    }
}

/// The entry point for messages; one per node, used from any event loop.
package final class Intake: Sendable {
    let node: Node
    /// Scratch memory by event loop; filled once, then read only.
    private let lanes: [ObjectIdentifier: NIOLoopBoundBox<IntakeLane>]

    init(node: Node, loops: any EventLoopGroup) {
        self.node = node
        var lanes: [ObjectIdentifier: NIOLoopBoundBox<IntakeLane>] = [:]
        for loop in loops.makeIterator() {
            lanes[ObjectIdentifier(loop)] = .makeBoxSendingValue(IntakeLane(), eventLoop: loop)
        }
        self.lanes = lanes
    }

    /// Why a new SMTP session or transaction must be refused, or nil. Cheap enough for every
    /// command. For `.stopping`, `.unavailable` and `.noCopies`, answer 421 at connect and 451 to
    /// MAIL. For `.full` and `.overQuota`, answer 452 to MAIL.
    package var obstacle: IntakeRefusal? { self.node.obstacle }

    /// Adjusts the count of open SMTP sessions, used for status and draining. Callable from any
    /// loop.
    package func count(sessions change: Int) {
        self.node.shared.sessionsIn.add(change, ordering: .relaxed)
    }

    /// Draws a queue id ahead of its message; see Reservations. Pass it on in `Filtered`, or
    /// `release` it.
    ///
    /// - Parameter answer: called later on `loop`; with nil if the node takes no mail now.
    package func reserve(on loop: any EventLoop, answer: @escaping (QueueID?) -> Void) {
        let bound = NIOLoopBound(answer, eventLoop: loop)
        self.node.onLoop { node in
            node.reserve { queueID in loop.execute { bound.value(queueID) } }
        }
    }

    package func release(_ queueID: QueueID) {
        self.node.onLoop { $0.reservations.release(queueID) }
    }

    /// For the cluster's status. A nil `reason` says that the service works.
    package func note(_ service: ServiceFault.Service, reason: String?) {
        self.node.onLoop { $0.services.note(service, reason: reason) }
    }

    /// Starts receiving a message's content. Call on `loop`, the SMTP session's event loop.
    ///
    /// - Parameter resume: called on `loop` when reading may go on after `append` answered false.
    package func begin(
        on loop: any EventLoop, resume: @escaping () -> Void
    ) -> Result<IncomingBody, IntakeRefusal> {
        if let obstacle = self.node.obstacle { return .failure(obstacle) }
        guard let lane = self.lanes[ObjectIdentifier(loop)] else {
            unreachable("a session on an event loop that the node does not know")
        }
        return .success(
            IncomingBody(node: self.node, loop: loop, lane: lane.value, resume: resume))
    }
}
