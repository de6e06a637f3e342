// KeptLeaseTests.swift - the leases of a node that is only silent.

import Primitives
import Spool
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("A silent node keeps its leases, Docs/Internals/Consensus.md#silent-nodes")
struct KeptLeaseTests {
    private let rig = Rig { $0.connectionsPerDestination = 1 }
    private let a: SessionID
    private let b: SessionID
    private let holdDown = SessionTiming().holdDown

    init() {
        self.a = self.rig.open("a")
        self.b = self.rig.open("b")
    }

    private func expire(level: UInt8 = FeatureLevel.newest) {
        let command = Command(.expireSession(self.a, keeping: SessionTiming.silence))
        self.rig.apply(command.logged(at: level))
    }

    private func holder(of message: QueueID, after time: Duration) -> SessionID? {
        self.rig.wait(time)
        self.rig.dispatch()
        self.rig.dispatch()
        return self.rig.queue.holder(of: id(message))
    }

    private func resume(awaiting awaited: [QueueID]) {
        var open = OpenSession(
            node: "a", incarnation: Incarnation(raw: 1), boot: 2, nonce: 2, credit: 100,
            replayed: false, delivers: false)
        open.resumption = .init(session: self.a, awaited: awaited.map { id($0) })
        self.rig.apply(Command(.openSession(open)))
    }

    @Test(arguments: [true, false])
    func `the leases move after the extra time, also across a restart`(restarts: Bool) throws {
        let message = self.rig.enqueue(self.a)
        self.expire()
        if restarts { try self.rig.restoreQueue() }
        #expect(self.rig.nextWake == self.rig.time + SessionTiming.silence)
        #expect(self.holder(of: message, after: SessionTiming.silence - .milliseconds(1)) == self.a)
        #expect(self.holder(of: message, after: .milliseconds(1)) == self.b)
        #expect(self.rig.queue.totals.takeoverDuplicates == 1)
    }

    @Test func `an entry of level 6 has no extra time`() {
        let message = self.rig.enqueue(self.a)
        self.expire(level: FeatureLevel.keptLeases - 1)
        #expect(self.holder(of: message, after: self.holdDown) == self.b)
    }

    @Test func `news of the node's end shortens the wait, but only to the hold-down`() {
        let message = self.rig.enqueue(self.a)
        self.expire()
        #expect(self.rig.queue.roster.keepingSessions == [self.a])
        self.rig.apply(Command(.expireSession(self.a)))
        #expect(self.rig.queue.roster.keepingSessions.isEmpty)
        #expect(self.holder(of: message, after: self.holdDown - .milliseconds(1)) == self.a)
        #expect(self.holder(of: message, after: .milliseconds(1)) == self.b)
    }

    @Test func `the end of another node's session does not shorten the wait`() {
        let message = self.rig.enqueue(self.a)
        let other = self.rig.open("c")
        self.expire()
        self.rig.apply(Command(.expireSession(other)))
        #expect(self.holder(of: message, after: SessionTiming.silence - .milliseconds(1)) == self.a)
        #expect(self.rig.queue.totals.takeoverDuplicates == 0)
        #expect(self.holder(of: message, after: .milliseconds(1)) == self.b)
    }

    @Test func `a new process frees the leases at once`() {
        let message = self.rig.enqueue(self.a)
        self.expire()
        _ = self.rig.open("a", boot: 2, delivers: false)
        #expect(self.holder(of: message, after: .zero) == self.b)
        #expect(self.rig.queue.totals.takeoverDuplicates == 1)
    }

    @Test func `a node that returns frees all leases but those that await an answer`() {
        let (untried, awaited) = (self.rig.enqueue(self.a), self.rig.enqueue(self.a))
        self.expire()
        self.resume(awaiting: [awaited])
        #expect(self.holder(of: untried, after: .zero) == self.b)
        #expect(self.rig.queue.totals.possibleDuplicates == 0)
        #expect(self.holder(of: awaited, after: .seconds(600) - .milliseconds(1)) == self.a)
        #expect(self.holder(of: awaited, after: .milliseconds(1)) == self.b)
        #expect(self.rig.queue.totals.takeoverDuplicates == 1)
    }

    @Test func `the end of an awaited attempt frees its lease, and no later one`() {
        let awaited = self.rig.enqueue(self.a)
        self.expire()
        self.resume(awaiting: [awaited])
        let end = Outcome(delivery: id(awaited), attempt: 1, lines: [], endsLease: true)
        for sequence: UInt64 in [1 << 48, 1 << 49] {
            self.rig.apply(Command(Origin(session: self.a, sequence: sequence), .outcome(end)))
            #expect(self.holder(of: awaited, after: .zero) == self.b)
            #expect(self.rig.queue.totals.takeoverDuplicates == 1)
        }
    }

    @Test func `a node that is silent again loses its awaited leases in the usual time`() throws {
        let awaited = self.rig.enqueue(self.a)
        self.expire()
        self.resume(awaiting: [awaited])
        #expect(self.rig.queue.awaitedNodes(for: ["there.example"]).isEmpty)
        let second = try #require(self.rig.queue.roster.session(of: "a"))
        self.rig.apply(Command(.expireSession(second, keeping: SessionTiming.silence)))
        let node = AwaitedNode(
            name: "a", deliveries: 1, until: self.rig.time + SessionTiming.silence)
        #expect(self.rig.queue.awaitedNodes(for: ["there.example"]) == [node])
        #expect(self.rig.queue.awaitedNodes(for: ["other.example"]).isEmpty)
        #expect(self.holder(of: awaited, after: SessionTiming.silence) == self.b)
    }

    @Test(arguments: [true, false])
    func `kept leases leave the provider's window to the other nodes`(restarts: Bool) throws {
        let window = Int(self.rig.queue.settings.leasesPerDestination)
        for _ in 0..<2 * window { _ = self.rig.enqueue(self.a) }
        #expect(self.rig.queue.leases(of: self.a).count == window)
        self.expire()
        if restarts { try self.rig.restoreQueue() }
        self.rig.dispatch()
        #expect(self.rig.queue.leases(of: self.b).count == window)
        self.resume(awaiting: [])
        self.rig.dispatch()
        #expect(self.rig.queue.core.counts.leased == window)
    }

    @Test func `a node that drains is not waited for`() {
        #expect(self.rig.queue.roster.workingDisk(of: self.a) == Rig.holder)
        self.rig.send(self.b, .drain(node: "a", draining: true))
        #expect(self.rig.queue.roster.workingDisk(of: self.a) == nil)
    }
}
