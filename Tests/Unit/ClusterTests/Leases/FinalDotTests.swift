// FinalDotTests.swift - the conditions under which a node may send a delivery's final dot.

import NIOCore
import Networking
import Primitives
import QueueModel
import Testing

@testable import Cluster
@testable import NodeAPI
@testable import Replication

@Suite("The final dot, invariants 6 and 15", .timeLimit(.minutes(1)))
struct FinalDotTests {
    /// No pause of the test machine can make a lease of this length lapse.
    private static let longLease = SessionTiming(timeout: .seconds(3600), holdDown: .seconds(1))

    /// Runs the check on the node's loop, so that no real renewal can intervene.
    private func withValidLease(
        _ check: @escaping @Sendable (RunningNode, LeasedDelivery) -> Void
    ) async throws {
        let rig = try Rig()
        let (running, taker) = try await rig.open()
        _ = try await rig.send(running, on: rig.loop(0), content: Array("x\r\n".utf8))
        await taker.wait { taker.deliveries.count == 1 }
        let delivery = try #require(taker.deliveries.first)
        try await running.node.loop.submit {
            running.node.lease.begin(Self.longLease)
            running.node.lease.renewed(sentAt: SystemClock.bootTime(), hasOthers: true)
            #expect(running.deliveryLeases.mayFinish(delivery))
            check(running, delivery)
        }.get()
        await running.stop()
        try await rig.end()
    }

    @Test func `a renewal does not cover the leases of another session`() async throws {
        try await self.withValidLease { running, delivery in
            let earlier = LeasedDelivery(
                delivery.work, session: SessionID(raw: delivery.session.raw - 1),
                body: delivery.body, origin: delivery.origin, feedback: delivery.feedback,
                logIndex: delivery.logIndex)
            #expect(!running.deliveryLeases.mayFinish(earlier))
            #expect(running.deliveryLeases.leaseTime(of: earlier) == .zero)
            #expect(running.deliveryLeases.leaseTime(of: delivery) > .seconds(3000))
        }
    }

    @Test func `no dot is sent after the sender's time limit`() async throws {
        try await self.withValidLease { running, delivery in
            let timely = delivery.with { $0.limit = SystemClock.wallTime() + .seconds(3600) }
            #expect(running.deliveryLeases.mayFinish(timely))
            let late = delivery.with { $0.limit = delivery.acceptedAt }
            #expect(!running.deliveryLeases.mayFinish(late))
        }
    }

    @Test func `a late answer renews the lease only from the time of the request`() async throws {
        try await self.withValidLease { running, delivery in
            let node = running.node
            let timing = SessionTiming()
            // Only half of the guard time remains when the answer arrives.
            let delay = timing.holderTimeout - LeaseClock.guardTime / 2
            let sentAt = Instant.zero + (SystemClock.bootTime() - Instant.zero - delay)
            let term = node.context.machine.term
            node.lease.begin(timing)
            node.renewed(RenewalAnswer(session: delivery.session, sentAt: sentAt, term: term))
            #expect(node.lease.clock.lapsesAt == sentAt + timing.holderTimeout)
            #expect(!running.deliveryLeases.mayFinish(delivery))
        }
    }
}
