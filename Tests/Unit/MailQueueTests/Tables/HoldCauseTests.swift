import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import QueueModel

private struct Holds {
    let rig: Rig
    let session: SessionID

    init(level: UInt8 = FeatureLevel.newest) {
        self.rig = Rig(level: level)
        self.session = self.rig.open("a")
    }

    func setRule(_ filter: QueueFilter = QueueFilter()) throws -> RuleRow {
        let rule = StandingRule(.hold, filter, for: .seconds(3600), by: "jo")
        self.rig.send(self.session, self.rig.queue.records.action(setting: rule))
        return try #require(self.rig.queue.records.standingRules(at: self.rig.time).last)
    }

    func deferred(from sender: String = "a@here.example") -> QueueID {
        let id = self.rig.enqueue(self.session, from: sender)
        self.rig.settle(self.session, id, .deferred)
        return id
    }

    func act(_ verb: QueueAction.Verb, _ id: QueueID, by agent: String = "jo") {
        let delivery = DeliveryID(message: id, index: 0)
        let action = QueueAction(verb: verb, deliveries: [delivery], reason: "", by: agent)
        self.rig.send(self.session, .admin(action))
    }

    func held(by rule: RuleRow, sparesRules: Bool = false) -> [QueueID] {
        var filter = QueueFilter()
        filter.heldBy = .rule(rule.id)
        filter.sparesRules = sparesRules
        return MailListing.list(filter, limit: 100, in: self.rig.queue).messages.map(\.queueID)
    }

    func lastReply(_ id: QueueID) -> Reply? {
        MailListing.view(id, in: self.rig.queue)?.deliveries.first?.lastReply
    }
}

@Suite("Causes of holds") struct HoldCauseTests {
    @Test func `a rule holds queued, leased and new mail, but not mail that was held`() throws {
        let at = Holds()
        let (waiting, earlier) = (at.deferred(), at.deferred())
        let (leased, earlierLeased) = (at.rig.enqueue(at.session), at.rig.enqueue(at.session))
        for id in [earlier, earlierLeased] { at.act(.hold, id) }
        let rule = try at.setRule()
        for id in [waiting, earlier, leased, earlierLeased] { at.act(.hold, id, by: rule.agent) }
        let new = at.rig.enqueue(at.session)
        #expect(at.held(by: rule) == [waiting, leased, new])
        for id in [leased, earlierLeased] { at.rig.settle(at.session, id, .deferred) }
        try at.rig.restoreQueue()
        #expect(at.rig.queue.core.counts.held == 5)
        #expect(at.held(by: rule) == [waiting, leased, new])
        #expect(at.lastReply(waiting) == Rig.busy)
    }

    @Test func `an operator's hold takes mail from a rule`() throws {
        let at = Holds()
        let (waiting, leased) = (at.deferred(), at.rig.enqueue(at.session))
        let rule = try at.setRule()
        for id in [waiting, leased] { at.act(.hold, id, by: rule.agent) }
        let new = at.rig.enqueue(at.session)
        for id in [waiting, leased, new] { at.act(.hold, id) }
        at.rig.settle(at.session, leased, .deferred)
        #expect(at.rig.queue.core.counts.held == 3)
        #expect(at.held(by: rule).isEmpty)
    }

    @Test func `released mail does not keep its cause for the next hold`() throws {
        let at = Holds()
        let waiting = at.deferred()
        let rule = try at.setRule()
        at.act(.hold, waiting, by: rule.agent)
        let new = at.rig.enqueue(at.session)
        for id in [waiting, new] { at.act(.release, id) }
        #expect(at.lastReply(new) == nil)
        #expect(at.lastReply(waiting) == Rig.busy)
        for id in [waiting, new] { at.act(.hold, id) }
        #expect(at.held(by: rule).isEmpty)
    }

    @Test(arguments: [true, false])
    func `a pause leaves new mail to a narrower rule`(isPauseFirst: Bool) throws {
        let at = Holds()
        if isPauseFirst { _ = try at.setRule() }
        let rule = try at.setRule(QueueFilter(from: "cron@here.example"))
        if !isPauseFirst { _ = try at.setRule() }
        _ = at.rig.enqueue(at.session)
        let loop = at.rig.enqueue(at.session, from: "cron@here.example")
        #expect(at.held(by: rule) == [loop])
    }

    @Test func `a release spares the mail that another rule in force selects`() throws {
        let at = Holds(level: FeatureLevel.holdCauses - 1)
        let pause = try at.setRule()
        _ = try at.setRule(QueueFilter(from: "cron@here.example"))
        let usual = at.rig.enqueue(at.session)
        let loop = at.rig.enqueue(at.session, from: "cron@here.example")
        #expect(at.held(by: pause) == [usual, loop])
        #expect(at.held(by: pause, sparesRules: true) == [usual])
    }

    @Test func `below the level, only new mail has a cause`() throws {
        let at = Holds(level: FeatureLevel.holdCauses - 1)
        let waiting = at.deferred()
        let rule = try at.setRule()
        at.act(.hold, waiting, by: rule.agent)
        let new = at.rig.enqueue(at.session)
        #expect(at.held(by: rule) == [new])
    }

    @Test func `a host cannot state a cause`() {
        let reply = HoldCause.rule(32).reply(reason: "maintenance")
        #expect(Verdict(.deferred, reply).holdCause == .rule(32))
        #expect(Verdict(.deferred, reply, remoteHost: "mx.example").holdCause == nil)
    }

    @Test(arguments: [HoldCause.rule(1), .rule(1 << 50), .recovery, .archive])
    func `each form of a cause reads back`(cause: HoldCause) {
        var verdict = Verdict(.deferred, Rig.busy)
        verdict.holdCause = cause
        #expect(verdict.holdCause == cause)
        #expect(HoldCause(text: cause.text) == cause)
        #expect(HoldCause(agent: cause.agent) == cause)
    }
}
