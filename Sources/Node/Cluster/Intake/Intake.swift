// Intake.swift - the node's side of MessageIntake, which documents the functions.
//
// See       NodeObstacle (when mail is refused).

package import MailPolicy
package import NIOCore
package import NodeAPI
package import Primitives
package import SMTP
import Storage
import Synchronization

/// One per node, used from any event loop.
package final class Intake: MessageIntake {
    let node: Node
    /// Scratch memory by event loop; filled once, then read only.
    private let lanes: [ObjectIdentifier: NIOLoopBoundBox<IntakeLane>]

    init(node: Node, loops: any EventLoopGroup) {
        self.node = node
        var lanes: [ObjectIdentifier: NIOLoopBoundBox<IntakeLane>] = [:]
        for loop in Array(loops.makeIterator()) + [node.loop] {
            lanes[ObjectIdentifier(loop)] = .makeBoxSendingValue(IntakeLane(), eventLoop: loop)
        }
        self.lanes = lanes
    }

    package var obstacle: IntakeRefusal? { self.node.obstacle }

    package var transcripts: TranscriptRecorder? { self.node.history.transcripts }

    package var refusesOwners: Bool { self.node.shared.refusesOwners.load(ordering: .relaxed) }

    package func checkShare(
        of envelope: Envelope, receivedFrom: String, on loop: any EventLoop,
        answer: @escaping (IntakeRefusal?) -> Void
    ) {
        self.node.reply(to: answer, on: loop) { node in
            node.owners.refusal(of: envelope, receivedFrom: receivedFrom)
        }
    }

    package func noteSessionShortage(largestOwners: String?) {
        self.node.onLoop { node in
            let name = node.identity.node
            let reason = largestOwners.map {
                StatusReason(
                    .sessionsShort, on: name,
                    "\(name) is short of SMTP sessions, and refuses their largest owners: \($0)")
            }
            node.context.vitals.set(reason.asArray, from: "sessions")
        }
    }

    package func noteShortage(of resource: String, largestOwners: () -> String) {
        self.node.shared.busyIntake.note(resource, largestOwners: largestOwners)
    }

    package func count(sessions change: Int) {
        self.node.shared.sessionsIn.add(change, ordering: .relaxed)
    }

    package func reserve(on loop: any EventLoop, answer: @escaping (QueueID?) -> Void) {
        let bound = NIOLoopBound(answer, eventLoop: loop)
        self.node.onLoop { node in
            node.reserve { queueID in loop.execute { bound.value(queueID) } }
        }
    }

    package func release(_ queueID: QueueID) {
        self.node.onLoop { $0.reservations.release(queueID) }
    }

    package func noteUnanswered(_ queueID: QueueID) {
        self.node.onLoop { $0.replies.noteUnanswered(queueID) }
    }

    package func report(symptoms: [StatusReason], from source: String) {
        self.node.onLoop { $0.context.vitals.set(symptoms, from: source) }
    }

    package func open(
        on loop: any EventLoop, resume: @escaping () -> Void
    ) -> Result<any MessageSink, IntakeRefusal> {
        self.begin(on: loop, resume: resume).map { $0 }
    }

    /// `open`, with the concrete type.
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
