import MailPolicy
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Replication
import Settings
import Tables
import Testing

@testable import Cluster
@testable import Operations

@Suite("Nodes and the cluster's newest settings", .timeLimit(.minutes(3)))
struct ManagedSettingsTests {
    private static func version(_ number: UInt64, bytes: Int = 0) -> SettingsVersion {
        SettingsVersion(
            number, time: WallTime(milliseconds: 0), by: "root", summary: "", text: "",
            hasFiles: false, rest: Sealed(dataKey: 1, bytes: [UInt8](repeating: 0, count: bytes)))
    }

    private func started() async throws -> ClusterRig {
        let rig = try ClusterRig()
        rig.sessionTime = .seconds(60)
        try await rig.start()
        for member in rig.members {
            member.running.access.followSettings(from: nil) {}
            await member.running.access.note(tried: nil, applied: nil)
        }
        return rig
    }

    @Test func `a starting node withholds mail until it has submitted its files`() async throws {
        let rig = try await self.started()
        try await rig.kill(2)
        try await rig.reopen(2)
        let starting = rig.members[2].running
        starting.access.followSettings(from: nil) {}
        try await starting.start()
        #expect(starting.intake.obstacle == .withheld)
        await starting.access.note(tried: nil, applied: nil)
        #expect(try await rig.on(2) { $0.context.withholdsMail } == false)
        try await rig.end()
    }

    @Test func `only a node that learns of a version late withholds mail`() async throws {
        let rig = try await self.started()
        let (first, second) = (Self.version(1), Self.version(2))
        try await rig.wait { try await rig.on(1) { $0.lease.clock.lapsesAt != nil } }
        try await rig.members[1].running.access.tables.put(first)
        #expect(try await rig.on(1) { $0.context.withholdsMail } == false)

        try await rig.kill(2)
        try await rig.reopen(2)
        let late = rig.members[2].running
        late.access.followSettings(from: nil) {}
        try await late.start()
        #expect(late.intake.obstacle == .withheld)
        // Having tried a version that is no longer the newest is not enough.
        try await late.access.tables.put(second)
        await late.access.note(tried: first, applied: first)
        #expect(late.intake.obstacle == .withheld)
        await late.access.note(tried: second, applied: first)
        #expect(try await rig.on(2) { $0.context.withholdsMail } == false)
        try await rig.end()
    }

    @Test func `mail that follows a version waits for a node that has tried it`() async throws {
        let rig = try await self.started()
        let version = Self.version(1)
        try await rig.wait { try await rig.on(0) { $0.lease.clock.lapsesAt != nil } }
        try await rig.members[0].running.access.tables.put(version)
        _ = try await rig.accepted(0, "for the new route")
        // Nothing else makes entries: the lease has been granted and given back several times.
        let accepted = try await rig.on(0) { $0.context.machine.queue.applied }
        try await rig.wait {
            try await rig.on(0) { $0.context.machine.queue.applied } > accepted + 6
                || rig.members.contains { !$0.taker.deliveries.isEmpty }
        }
        #expect(rig.members.allSatisfy { $0.taker.deliveries.isEmpty })
        for member in rig.members {
            await member.running.access.note(tried: version, applied: version)
        }
        try await rig.wait { rig.members.contains { $0.taker.deliveries.count == 1 } }
        try await rig.end()
    }

    @Test func `a leader without the newest version sets no values, and hands over`() async throws {
        let rig = try await self.started()
        let version = Self.version(1)
        for member in rig.members {
            try await member.running.access.tables.put(version)
            await member.running.access.note(tried: version, applied: nil)
        }
        func expire() async throws -> Duration {
            for member in rig.members { try await member.running.access.readBarrier() }
            return try await rig.on(0) { $0.context.machine.queue.settings.expire }
        }
        let before = try await expire()
        for (index, member) in rig.members.enumerated() {
            var settings = rig.settings(index)
            settings.delivery.expire = before * 2
            member.running.reload(settings)
        }
        #expect(try await expire() == before)
        let successor = (try await rig.leader() + 1) % 3
        await rig.members[successor].running.access.note(tried: version, applied: version)
        try await rig.wait { try await rig.leader() == successor }
        try await rig.wait {
            try await rig.on(0) { $0.context.machine.queue.settings.expire } > before
        }
        try await rig.end()
    }

    @Test func `the history is bounded by versions and by bytes`() {
        func deleted(_ count: UInt64, bytes: Int) -> [RowKey] {
            let earlier = (1..<count).map { Self.version($0, bytes: bytes) }
            return Self.version(count, bytes: bytes).batch(after: earlier).changes
                .filter { $0.value == nil }.map(\.key)
        }
        let (versions, bytes) = SettingsVersion.history
        #expect(deleted(UInt64(versions), bytes: 1) == [])
        #expect(deleted(UInt64(versions) + 1, bytes: 1) == [RowKey(number: 1)])
        #expect(deleted(16, bytes: bytes / 16) == [])
        #expect(deleted(16, bytes: bytes / 16 + 1) == [RowKey(number: 1)])
    }
}
