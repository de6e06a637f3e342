// RepeatTests.swift - which second copy of a message the queue drops, and which it delivers.

import Primitives
import SMTP
import Spool
import Testing

@testable import MailQueue
@testable import QueueModel

/// Three members, each with a session.
private struct Scene {
    let rig: Rig
    let a: SessionID, b: SessionID, c: SessionID

    init(copies: UInt32 = 2, level: UInt8 = FeatureLevel.newest) {
        let rig = Rig(level: level) { $0.copies = copies }
        self.rig = rig
        (self.a, self.b, self.c) = (rig.open("a"), rig.open("b"), rig.open("c"))
    }

    func send(
        _ session: SessionID, on nodes: [String] = ["a", "b"], print: UInt64 = 1,
        isFresh: Bool = true, isUnconfirmed: Bool = false, to: [String] = ["r@there.example"]
    ) -> QueueID {
        let holders = nodes.map { Holder(node: $0, incarnation: Incarnation(raw: 1)) }
        var message = Rig.message("s@here.example", to, .never, holders)
        message.fingerprint = Fingerprint(high: print, low: 0, isFresh: isFresh)
        message.isUnconfirmed = isUnconfirmed
        let origin = self.rig.origin(session)
        let result = self.rig.apply(Command(origin, .enqueue(message)))
        #expect(result == .enqueued(recipients: UInt32(to.count)))
        return QueueID(session: session, sequence: origin.sequence)
    }

    func expire(_ session: SessionID) { self.rig.apply(Command(.expireSession(session))) }

    func report(answered: [QueueID] = [], unanswered: [QueueID] = []) {
        let report = ReplyReport(answered: answered, unanswered: unanswered)
        #expect(self.rig.send(self.a, .replies(report)) == .done)
    }

    /// Goes on from a checkpoint, which must have the same state.
    func restart() throws {
        #expect(self.rig.queue.audit() == nil)
        let hash = self.rig.hash()
        try self.rig.restoreQueue()
        #expect(self.rig.hash() == hash)
    }
}

@Suite("A client's retry")
struct RepeatTests {
    @Test(arguments: [false, true])
    func `waits until the first node is known to be dead, and only one is dropped`(
        isDelivered: Bool
    ) throws {
        let scene = Scene()
        let first = scene.send(scene.a)
        if isDelivered { scene.rig.settle(scene.a, first, .delivered) }
        let retry = scene.send(scene.b)
        #expect(scene.rig.state(retry) == .deferred)
        try scene.restart()
        scene.rig.send(
            scene.c, .admin(QueueAction(verb: .retry, deliveries: [id(retry)], reason: "")))
        #expect(scene.rig.state(retry) == .deferred)
        scene.expire(scene.a)
        #expect(!scene.rig.contains(retry) && scene.rig.contains(first) != isDelivered)
        #expect(scene.rig.queue.totals.failed == 0)
        #expect(scene.rig.state(scene.send(scene.c)) == .leased)
        try scene.restart()
    }

    @Test func `is delivered if the first copy was answered`() {
        let scene = Scene()
        let (first, second, third) = (scene.send(scene.a), scene.send(scene.b), scene.send(scene.a))
        scene.report(answered: [first])
        #expect(scene.rig.state(second) == .queued && scene.rig.state(third) == .deferred)
        scene.report(answered: [second, third])
        #expect(scene.rig.state(third) == .queued)
        scene.expire(scene.a)
        #expect(scene.rig.contains(scene.send(scene.b)))
    }

    @Test func `is delivered if the same node took it, or if the node stopped in order`() {
        let scene = Scene()
        let (_, second) = (scene.send(scene.a), scene.send(scene.a))
        scene.expire(scene.a)
        #expect(scene.rig.state(second) == .queued)
        let (_, other) = (scene.send(scene.b, print: 2), scene.send(scene.c, print: 2))
        scene.rig.send(scene.b, .closeSession)
        #expect(scene.rig.state(other) == .queued)
    }

    @Test func `is delivered if a node that seemed dead reports the reply`() {
        let scene = Scene()
        let first = scene.send(scene.a)
        scene.expire(scene.a)
        scene.report(answered: [first])
        #expect(scene.rig.state(scene.send(scene.b)) == .leased)
    }

    @Test(arguments: [(4 * 3600, false), (5 * 3600, true)])
    func `is recognized for four hours`(seconds: Int, isKept: Bool) throws {
        let scene = Scene()
        let first = scene.send(scene.a)
        scene.rig.settle(scene.a, first, .delivered)
        scene.report(unanswered: [first])
        try scene.restart()
        scene.rig.wait(.seconds(seconds))
        #expect(scene.rig.contains(scene.send(scene.a, print: 2)))
        #expect(scene.rig.contains(scene.send(scene.a, isFresh: false)) == isKept)
    }

    @Test func `a message with an old date absorbs nothing`() {
        let scene = Scene()
        _ = scene.send(scene.a, isFresh: false)
        scene.expire(scene.a)
        #expect(scene.rig.state(scene.send(scene.b)) == .leased)
    }

    @Test(arguments: [[0], [0, 1]] as [[UInt16]])
    func `a first copy that has bounced absorbs nothing`(failed: [UInt16]) {
        let (scene, to) = (Scene(), ["r@there.example", "s@there.example"])
        let (first, retry) = (scene.send(scene.a, to: to), scene.send(scene.b, to: to))
        scene.rig.settle(scene.a, first, .failed, recipients: failed, endsLease: false)
        scene.expire(scene.a)
        #expect(scene.rig.state(retry) == .queued)
    }

    @Test func `a first copy that an operator is dropping absorbs nothing`() {
        let scene = Scene()
        let (first, retry) = (scene.send(scene.a), scene.send(scene.b))
        let drop = QueueAction(verb: .drop, deliveries: [id(first)], reason: "")
        #expect(scene.rig.send(scene.b, .admin(drop)) == .changed(deliveries: 0, inFlight: 1))
        scene.expire(scene.a)
        #expect(scene.rig.state(retry) == .queued)
    }

    @Test(arguments: [CopyFinding.present, .absent])
    func `an unconfirmed first copy absorbs only once it is delivered`(
        finding: CopyFinding
    ) throws {
        let scene = Scene()
        let (first, retry) = (scene.send(scene.a, isUnconfirmed: true), scene.send(scene.c))
        scene.expire(scene.a)
        try scene.restart()
        scene.rig.send(scene.b, .copies(of: first, .check(finding)))
        #expect(scene.rig.state(retry) == (finding == .present ? .deferred : .queued))
        scene.rig.settle(scene.a, first, .delivered)
        #expect(scene.rig.contains(retry) == (finding == .absent))
    }

    @Test func `a first copy on a dead node's disk absorbs only when the node is back`() {
        let scene = Scene(copies: 1)
        let (_, retry) = (scene.send(scene.a, on: ["a"]), scene.send(scene.b, on: ["b"]))
        scene.expire(scene.a)
        #expect(scene.rig.state(retry) == .deferred)
        _ = scene.rig.open("a", boot: 2)
        #expect(!scene.rig.contains(retry))
    }

    @Test func `leaves by itself if nothing is decided`() {
        let scene = Scene()
        let (_, retry) = (scene.send(scene.a), scene.send(scene.b))
        scene.rig.dispatch()
        #expect(scene.rig.state(retry) == .deferred)
        scene.rig.wait(MailQueue.repeatWait)
        scene.rig.dispatch()
        scene.expire(scene.a)
        #expect(scene.rig.state(retry) == .leased)
    }

    @Test func `a late Cancel cannot withdraw the copy that has absorbed it`() throws {
        let scene = Scene()
        let (first, retry) = (scene.send(scene.a), scene.send(scene.b))
        scene.expire(scene.a)
        try scene.restart()
        scene.rig.wait(.seconds(5 * 3600))
        scene.rig.send(scene.a, .cancel(first))
        #expect(scene.rig.contains(first) && !scene.rig.contains(retry))
    }

    @Test(arguments: [false, true])
    func `after a Cancel, it is dropped only if the Cancel came too late`(isLate: Bool) {
        let scene = Scene()
        let first = scene.send(scene.a)
        if isLate { scene.rig.settle(scene.a, first, .delivered) }
        scene.rig.send(scene.a, .cancel(first))
        #expect(scene.rig.contains(scene.send(scene.b)) != isLate)
    }

    @Test func `is delivered below the level, and after a gap in the log`() {
        let old = Scene(level: FeatureLevel.repeats - 1)
        _ = old.send(old.a)
        #expect(old.rig.state(old.send(old.b)) == .leased)
        let scene = Scene()
        let (_, retry) = (scene.send(scene.a), scene.send(scene.b))
        scene.rig.queue.applyAfterLoss(
            Command(.expireSession(scene.a)), index: 100, stamp: scene.rig.time, wall: nil)
        #expect(scene.rig.state(retry) == .queued)
    }

    @Test func `old doubts give way, so new messages are still listed`() {
        var copies = FirstCopies()
        let ids = (1...UInt64(FirstCopies.entriesMax + 1)).map {
            QueueID(session: SessionID(raw: 1), sequence: $0)
        }
        for id in ids {
            _ = copies.arrive(id, Fingerprint(high: id.sequence, low: 0, isFresh: true))
        }
        #expect(ids.count { copies[$0] != nil } == FirstCopies.entriesMax)
        copies.close(SessionID(raw: 1), isSudden: true, at: .zero)
        #expect(ids.count { copies[$0] != nil } == FirstCopies.doubtsMax && copies[ids[0]] == nil)
    }
}
