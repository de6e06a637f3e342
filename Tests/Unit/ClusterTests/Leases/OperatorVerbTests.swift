import API
import ControlPlane
import MailQueue
import NIOCore
import Networking
import Primitives
import QueueModel
import SMTP
import Synchronization
import Testing

@testable import Cluster
@testable import NodeAPI
@testable import Operations
@testable import Replication

@Suite("Operators' verbs on mail that is leased", .timeLimit(.minutes(2)))
struct OperatorVerbTests {
    /// Gives back what was asked back, but for some.
    private func giveBack(_ member: ClusterRig.Member, except kept: [Primitives.QueueID]) -> Bool {
        let recalled = member.taker.recalled.withLock { $0 }
        let back = member.taker.deliveries.filter {
            recalled.contains($0.id) && !kept.contains($0.id.message)
        }
        guard !back.isEmpty else { return false }
        member.running.deliveryLeases.giveBack(back)
        return true
    }

    @Test func `any node drops what others hold and have not begun`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        var queueIDs: [Primitives.QueueID] = []
        for _ in 0..<3 { queueIDs.append(try await rig.accepted(0, "x\r\n")) }
        let holder = rig.members[0]
        await holder.taker.wait { holder.taker.deliveries.count == 3 }
        let begun = queueIDs[0]
        let view = rig.members[1].running.services
        let answer = Task { () -> Result<ActionDocument, NodeError> in
            do throws(NodeError) {
                return .success(
                    try await view.queue.act(
                        .drop, QueueFilter(to: "b@sink.test"), dryRun: false, reason: "", by: "x"))
            } catch { return .failure(error) }
        }
        try await rig.wait { self.giveBack(holder, except: [begun]) }
        let result = try await answer.value.get()
        #expect(result.matched == 3 && result.recipients == 3 && result.messages == 3)
        #expect(result.changed == 2 && result.inFlight == 1)
        try await rig.wait {
            try await rig.on(2) { $0.context.machine.queue.core.counts.messages == 1 }
        }
        // The one that had begun ends with its attempt, undelivered: dropped too.
        let last = try #require(holder.taker.deliveries.first { $0.id.message == begun })
        let later = Verdict(.deferred, Reply(451, nil, "later"))
        holder.running.deliveryLeases.settle(
            DeliveryOutcome(
                delivery: last.id, session: last.session, attempt: last.attempt,
                verdicts: [(0, later)], endsLease: true))
        try await rig.wait {
            try await rig.on(2) { $0.context.machine.queue.core.counts.messages == 0 }
        }
        try await rig.end()
    }
}
