import Primitives
import SMTP
import Spool
import Testing

@testable import MailQueue
@testable import QueueModel

/// Each message has a recipient, and an archive copy at the same host.
private struct Archive {
    let rig: Rig
    let session: SessionID

    init(level: UInt8 = FeatureLevel.newest) {
        self.rig = Rig(level: level)
        self.session = self.rig.open("a")
    }

    func enqueue(storedBytes: UInt64 = 3000) -> QueueID {
        var message = Rig.message("a@here.example", ["b@there.example", "archive@there.example"])
        message.envelope.recipients[1].notify = [.explicit, .never]
        message.envelope.facts[bytes: .recipientRoles] = RecipientRoles([.given, .copy]).bytes
        message.receipt.storedBytes = storedBytes
        let origin = self.rig.origin(self.session)
        self.rig.apply(Command(origin, .enqueue(message)))
        return QueueID(session: self.session, sequence: origin.sequence)
    }

    /// Settles both recipients as a node does.
    func settle(_ id: QueueID, _ kind: Verdict.Kind) {
        let reply = kind == .failed ? Rig.unknown : Rig.busy
        let lines = [0, 1].map {
            Outcome.Line(recipient: $0, verdict: Verdict(kind, reply, remoteHost: "mx.example"))
        }
        var outcome = Outcome(
            delivery: DeliveryID(message: id, index: 0), attempt: 1, lines: lines, endsLease: true)
        if let hold = self.rig.queue.spareCopies(in: &outcome, at: self.rig.time) {
            self.rig.send(self.session, .admin(hold))
        }
        self.rig.send(self.session, .outcome(outcome))
    }

    func states(_ id: QueueID) -> [String] {
        (MailListing.view(id, in: self.rig.queue)?.deliveries ?? []).flatMap { delivery in
            delivery.recipients.map { "\($0.prefix { $0 != "@" }) \(delivery.state)" }
        }
    }

    var count: Int { self.rig.queue.core.heldCopies.count }
}

@Suite("Held archive copies") struct HeldCopyTests {
    @Test(arguments: [FeatureLevel.holdCauses - 1, FeatureLevel.newest])
    func `a refused copy is held and counted until it is released`(level: UInt8) throws {
        let at = Archive(level: level)
        let id = at.enqueue()
        at.settle(id, .failed)
        #expect(at.states(id) == ["archive held"])
        try at.rig.restoreQueue()
        #expect(at.count == 1)
        let delivery = DeliveryID(message: id, index: 0)
        for (verb, count) in [(QueueAction.Verb.hold, 1), (.release, 0)] {
            let action = QueueAction(verb: verb, deliveries: [delivery], reason: "", by: "jo")
            at.rig.send(at.session, .admin(action))
            #expect(MailListing.view(id, in: at.rig.queue)?.deliveries.count == 1)
            #expect(at.count == count)
        }
    }

    @Test func `a deferred copy is held only after its last attempt`() {
        let at = Archive()
        let (early, last) = (at.enqueue(), at.enqueue())
        at.settle(early, .deferred)
        #expect(at.states(early) == ["b deferred", "archive deferred"])
        at.rig.wait(at.rig.queue.settings.expire)
        at.settle(last, .deferred)
        #expect(at.states(last) == ["archive held"])
        #expect(at.count == 1)
    }

    @Test func `a copy for a dead host is held instead of expiring`() {
        let at = Archive()
        let id = at.enqueue()
        at.settle(id, .deferred)
        at.rig.wait(at.rig.queue.settings.expire)
        // The loop ends in the middle of a suspension.
        for _ in 0..<125 {
            at.rig.send(at.session, .suspend(destination: "there.example", reply: Rig.busy))
            at.rig.wait(.seconds(60))
        }
        at.rig.dispatch()
        #expect(at.states(id) == ["archive held"])
        #expect(at.count == 1)
    }

    @Test func `beyond the limit, a refused copy is retried`() {
        let at = Archive()
        let ids = [HeldReports.bytesMax - 1, 1, 1].map { at.enqueue(storedBytes: $0) }
        for id in ids { at.settle(id, .failed) }
        #expect(ids.map(at.states) == [["archive held"], ["archive held"], ["archive deferred"]])
    }

    @Test func `a copy that an operator has dropped is not held`() {
        let at = Archive()
        let id = at.enqueue()
        let delivery = DeliveryID(message: id, index: 0)
        at.rig.send(
            at.session, .admin(QueueAction(verb: .drop, deliveries: [delivery], reason: "")))
        at.settle(id, .failed)
        #expect(at.states(id).isEmpty)
    }
}
