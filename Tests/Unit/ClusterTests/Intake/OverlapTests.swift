// OverlapTests.swift - real nodes whose Enqueues commit before their copies exist.

import API
import MailQueue
import NIOCore
import Primitives
import QueueModel
import SMTP
import Spool
import Testing

@testable import Cluster
@testable import NodeAPI
@testable import Replication

@Suite("Copies beside the commit", .serialized, .timeLimit(.minutes(2)))
struct OverlapTests {
    @Test func `an accepted message is on its holders' disks, and is confirmed later`() async throws
    {
        let rig = try ClusterRig()
        try await rig.start()
        let content = ClusterRig.content(20_000)
        let queueID = try await rig.accepted(0, content)
        let holders = try await rig.holders(queueID, by: 0)
        #expect(holders.count == 2)
        for holder in holders { #expect(await rig.storedBody(queueID, holder) == content) }
        try await rig.wait {
            try await rig.on(0) { !$0.context.machine.queue.isUnconfirmed(queueID) }
        }
        try await rig.end()
    }

    @Test func `a message survives if its node dies right after the 250`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        let place = (try await rig.leader() + 1) % 3
        let content = ClusterRig.content(20_000)
        let queueID = try await rig.accepted(place, content)
        try await rig.kill(place)
        let holders = try await rig.holders(queueID, by: place)
        let survivor = try #require(holders.first { $0 != place })
        try await rig.catchUp(survivor, with: place)
        try await rig.wait {
            try await rig.on(survivor) {
                !$0.context.machine.queue.isUnchecked(queueID, on: $0.ownHolder)
            }
        }
        #expect(try await rig.ownCopy(queueID, survivor) == content)
        try await rig.end()
    }

    @Test func `a message whose node dies before any copy is cancelled without an alarm`()
        async throws
    {
        let rig = try ClusterRig()
        // If the lease were granted again before the check, it would count as a possible duplicate.
        rig.holdDown = .seconds(20)
        try await rig.start()
        let leader = try await rig.leader()
        let place = (leader + 1) % 3
        let named = try await rig.on(leader) { $0.ownHolder }
        let queueID = try await rig.on(place) { node in
            let drawn = node.context.machine.allocateQueueID()
            let queueID = try #require(drawn)
            let recipient = Recipient(address: "b@sink.test")
            let holders = [node.ownHolder, named].sorted()
            var message = Enqueue(
                envelope: Envelope(sender: "a@client.test", recipients: [recipient]),
                destinations: ["sink.test"],
                receipt: BodyReceipt(
                    originalBytes: 5, storedBytes: 5, digest: .zero, holders: holders),
                acceptedAt: node.wallClock(), receivedFrom: "[127.0.0.1]")
            message.isUnconfirmed = true
            node.propose(queueID, .enqueue(message), .nothing)
            return queueID
        }
        try await rig.wait {
            try await rig.on(leader) { $0.context.machine.queue.holdsBack(queueID) }
        }
        try await rig.kill(place)
        try await rig.wait {
            try await rig.on(leader) { !$0.context.machine.queue.core.contains(queueID) }
        }
        let totals = try await rig.on(leader) { $0.context.machine.queue.totals }
        #expect(totals.failed == 0 && totals.possibleDuplicates == 0)
        #expect(try await rig.on(leader) { !$0.context.has(.bodyLost) })
        try await rig.end()
    }
}
