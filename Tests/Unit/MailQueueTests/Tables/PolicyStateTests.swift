// PolicyStateTests.swift - what the queue keeps for TLS: MTA-STS policies and waivers.

import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("State for TLS policies") struct PolicyStateTests {
    private func policy(_ domain: String, bytes: Int = 1, seconds: Int = 100) -> StoredSTSPolicy {
        StoredSTSPolicy(domain: domain, seconds: seconds, bytes: Array(repeating: 7, count: bytes))
    }

    @Test(arguments: [false, true], Rig.tableLevels)
    func `the latest policy of a domain outlives a restart`(hasKeys: Bool, level: UInt8) throws {
        let rig = Rig(level: level)
        let session = rig.open("a")
        if hasKeys { rig.send(session, .announceKeys([1])) }
        for (domain, bytes) in [("m", 1), ("z", 2), ("a", 3), ("m", 4)] {
            let action = rig.queue.records.loggedAction(storing: self.policy(domain, bytes: bytes))
            #expect(rig.send(session, action).isDone)
        }
        try rig.restoreQueue()
        #expect(
            ["a", "b", "m", "z"].map { rig.queue.records.policy(of: $0)?.count } == [3, nil, 4, 2])
    }

    @Test func `a full table evicts only what is large or has expired`() {
        var table = LegacyPolicies()
        #expect(table.store(self.policy("a"), at: .zero) == .done)
        let room = LegacyPolicies.bytesMax - 3
        #expect(table.store(self.policy("b", bytes: room + 1), at: .zero) != .done)
        #expect(table.store(self.policy("b", bytes: room), at: .zero) == .done)
        #expect(table.store(self.policy("c", bytes: 512), at: .zero) != .done)
        #expect(table.store(self.policy("c", bytes: 511), at: .zero + .seconds(99)) == .done)
        #expect(["a", "b", "c"].map { table[$0] != nil } == [true, false, true])
        #expect(table.store(self.policy("d"), at: .zero + .seconds(100)) == .done)
        #expect(["a", "c"].map { table[$0] != nil } == [false, true])
    }

    @Test func `only large policies may be evicted from the table`() {
        let rows = [511, 512].map { STSPolicyRow(policy: self.policy("a", bytes: $0)) }
        #expect(rows.map { $0.evictionOrder != nil } == [false, true])
    }

    @Test(arguments: [FeatureLevel.released, FeatureLevel.tlsPolicies])
    func `a waiver is written only at its level`(level: UInt8) throws {
        var message = Rig.message()
        message.envelope.waivesTLSPolicy = true
        var writer = ByteWriter()
        Command(.enqueue(message)).written(at: level).encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        message.envelope.waivesTLSPolicy = level == FeatureLevel.tlsPolicies
        #expect(try Command(from: &reader).action == .enqueue(message))
    }
}
