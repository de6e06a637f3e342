import API
import ControlPlane
import Primitives
import SMTP
import Settings
import Testing

@testable import Charges
@testable import Cluster
@testable import MailQueue
@testable import NodeAPI
@testable import Operations
@testable import QueueModel

@Suite("Warnings and losses", .timeLimit(.minutes(3))) struct WarningTests {
    @Test func `warnings come before other notes`() {
        let notes =
            (0..<40).map { _ in StatusReason(.noHistory, "x") } + [
                StatusReason(.providerPaused, "x", remedy: "y")
            ]
        #expect(
            StatusReason.limited(notes).first?.label == .providerPaused)
    }

    @Test func `the paused providers with most mail are named, and a retry hears of any pause`() {
        var facts = ThrottleSnapshot(settings: ThrottleSettings(Settings()))
        for number in 0...7 {
            var record = ThrottleRecord(ThrottleKey(provider: "\(number).example", source: "IPv4"))
            record.pausedUntil = QueueTime(milliseconds: 60_000)
            (record.forgetAt, record.reason) = (record.pausedUntil, Reply(421, nil, "slower"))
            _ = facts.table.set(record, index: UInt64(number + 1), now: .zero)
        }
        let waiting = Dictionary(uniqueKeysWithValues: (0...7).map { ("\($0).example", $0) })
        let notes = facts.notes(waiting: waiting)
        #expect(notes.map(\.label) == Array(repeating: .providerPaused, count: 6))
        #expect(
            notes[0].sentence.hasPrefix("7 deliveries wait: ") && notes[5].sentence.hasSuffix(": 2")
        )
        let stop = DeliveryStop.unsure(provider: "7.example")
        #expect(
            facts.note(on: stop, deliveries: 1)?.remedy.hasSuffix("provider resume 7.example")
                == true)
        facts.now = QueueTime(milliseconds: 60_000)
        #expect(facts.notes(waiting: waiting) == [] && facts.note(on: stop, deliveries: 1) == nil)
    }

    @Test func `a removal loses only what no remaining node has`() {
        func pools(_ main: [String], _ bulk: [String]) -> SourceList {
            SourceList(pools: [
                .init(name: "main", addresses: main), .init(name: "bulk", addresses: bulk),
            ])
        }
        let own = SoleAssets.Holdings(
            hasAuthority: true,
            sources: pools(["192.0.2.1"], ["192.0.2.2"]))
        let other = SoleAssets.Holdings(
            sources: pools(["192.0.2.3"], []))
        #expect(
            SoleAssets(of: "a", own, remaining: [other]).losses.map { $0.prefix { $0 != ":" } } == [
                "only a has the authority's key",
                "only a has an address of pool bulk",
            ])
        #expect(SoleAssets(of: "a", own, remaining: [other, own]).refusal == nil)
    }

    @Test func `every node knows what the others have, and a removal heeds it`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        let leader = try await rig.leader()
        let (other, third) = ((leader + 1) % 3, (leader + 2) % 3)
        var settings = rig.settings(other)
        settings.delivery.helo = "out.test"
        rig.members[other].running.reload(settings)
        let pool = SourceList(pools: [.init(name: "bulk", addresses: ["192.0.2.1"])])
        try await rig.on(other) { $0.throttle.sources = pool }
        for place in 0..<3 {
            try await rig.wait {
                let status = await rig.status(place)
                return status.nodes[other].sending?.helo == "out.test" && status.health == .healthy
            }
        }
        var removal = ClusterChange(.remove, node: ClusterRig.names[other], isDryRun: true)
        try await rig.wait {
            try await rig.change(removal, at: third).soleAssets.count == 1
        }
        removal.isDryRun = false
        do {
            _ = try await rig.change(removal, at: third)
            Issue.record("the removal is not refused")
        } catch {
            #expect("\(error)".contains("an address of pool bulk"))
        }
        removal.givesUpAssets = true
        #expect(try await rig.change(removal, at: third, wait: .seconds(60)).isDone)
        try await rig.end()
    }
}
