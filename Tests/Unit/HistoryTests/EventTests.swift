import API
import MailQueue
import Primitives
import QueueModel
import SMTP
import Tables
import Testing

@testable import History

// EventTests.swift - which commands make which events.

@Suite("Events of the queue") struct EventTests {
    private let log = Log()

    private func story() throws -> [String] {
        try self.log.events().map {
            "\($0.address.prefix(1))\($0.details.sequence) \($0.kind.label)"
        }
    }

    private func act(_ verb: QueueAction.Verb, _ id: Primitives.QueueID) {
        let deliveries = [DeliveryID(message: id, index: 0)]
        self.log.send(
            .admin(QueueAction(verb: verb, deliveries: deliveries, reason: "why", by: "jo")))
    }

    @Test func `each recipient's result is an event, and so is the report about it`() throws {
        let id = self.log.accept("a@x.example", "b@x.example", "c@x.example")
        self.log.settle(id, .relayed, .failed, .deferred)
        self.log.time = self.log.time + .seconds(6)
        self.log.dispatch()
        let report = self.log.send(
            .report(
                of: ReportID(message: id, number: 0),
                message: self.log.message(to: ["s@shop.example"], from: "")))
        #expect(
            try self.story() == [
                "a1 accepted", "b1 accepted", "c1 accepted", "a2 delivered", "b2 returned",
                "c2 deferred", "s1 accepted", "b3 report_sent",
            ])
        let events = try self.log.events()
        #expect(events[5].nextAttempt.map { $0 - events[5].time >= .seconds(54) } == true)
        #expect(events[6].message.isReport && events[7].details.related == report.text)
    }

    @Test(arguments: [FeatureLevel.attemptEvents - 1, FeatureLevel.attemptEvents])
    func `an unreachable host and a pause defer mail with an event`(level: UInt8) throws {
        self.log.level = level
        let ids = ["a@x.example", "b@y.example", "c@z.example"].map { self.log.accept($0) }
        self.log.send(.suspend(destination: "x.example", reply: Reply(451, nil, "refused")))
        var pause = ThrottleRecord(ThrottleKey(provider: "y.example", source: ""))
        pause.pausedUntil = QueueTime(milliseconds: 5000)
        pause.reason = Reply(421, nil, "too much mail for other@y.example")
        self.log.send(.setThrottle(pause))
        self.log.send(
            .giveBack(deliveries: ids.map { DeliveryID(message: $0, index: 0) }, reports: []))
        let events = try self.log.events().filter { $0.kind == .deferred }
        guard level >= FeatureLevel.attemptEvents else {
            #expect(events.isEmpty && self.log.queue.totals.deferred == 0)
            return
        }
        #expect(events.map(\.address) == ["a@x.example", "b@y.example"])
        #expect(
            events.map(\.details.verdict?.reply.lines) == [
                ["refused"], ["mail to this site is paused after a reply with code 421"],
            ])
        #expect(events.map(\.nextAttempt) == [Log.start + .seconds(60), Log.start + .seconds(5)])
        #expect(self.log.queue.totals.deferred == 2)
    }

    @Test(arguments: [FeatureLevel.attemptEvents - 1, FeatureLevel.attemptEvents])
    func `an unanswered final dot is a possible duplicate`(level: UInt8) throws {
        self.log.level = level
        let delivery = DeliveryID(message: self.log.accept("a@x.example", "b@x.example"), index: 0)
        let refused = Verdict(.deferred, Reply(451, nil, "later"))
        var lost = refused
        lost.facts[number: .unanswered] = 1
        let lines = [
            Outcome.Line(recipient: 0, verdict: lost), Outcome.Line(recipient: 1, verdict: refused),
        ]
        // The second one is late, and counts nothing.
        for _ in 0..<2 {
            self.log.send(
                .outcome(Outcome(delivery: delivery, attempt: 1, lines: lines, endsLease: true)))
        }
        let counted = level >= FeatureLevel.attemptEvents ? ["a3 possible_duplicate"] : []
        #expect(Array(try self.story().dropFirst(2)) == ["a2 deferred"] + counted + ["b2 deferred"])
        #expect(self.log.queue.totals.possibleDuplicates == UInt64(counted.count))
        #expect(try self.log.events()[2].nextAttempt != nil)
    }

    @Test func `an event's id and members never change`() throws {
        var message = self.log.message(to: ["a@x.example"])
        message.envelope.facts[text: .meta] = #"{"order":7}"#
        (message.envelope.user, message.envelope.envid) = ("shop", "e")
        self.log.settle(self.log.send(.enqueue(message)), .delivered)
        let json = EventDocument(try #require(try self.log.events().last)).json
        #expect(json["event_id"] == "2D.3.1-1.0.delivered")
        #expect(json["message_id"] == "<m1@shop.example>" && json["meta"] == ["order": 7])
        #expect(
            json["client"] == [
                "ip": "2001:db8::7", "user": "shop", "way_in": "smtp", "local_user": .null,
            ])
        #expect(json["smtp"] == ["code": 250, "enhanced": .null, "text": "as 1-1"])
        #expect(json["final"] == true && json["seq"] == 2 && json["to"] == "a@x.example")
    }

    @Test func `operators' actions name them, also those that wait for an attempt`() throws {
        let id = self.log.accept("a@x.example")
        self.act(.hold, id)
        self.log.settle(id, .deferred)
        self.act(.release, id)
        self.act(.drop, id)
        #expect(
            try self.story() == [
                "a1 accepted", "a2 deferred", "a3 held", "a4 released", "a5 dropped",
            ])
        #expect(try self.log.events().map(\.details.by) == ["", "", "jo", "jo", "jo"])
        #expect(try self.log.events().last?.details.reason == "why")
    }

    @Test func `a takeover is a possible duplicate, and a repeated outcome is no event`() throws {
        let id = self.log.accept("a@x.example")
        self.log.open()
        self.log.dispatch()
        self.log.settle(id, .delivered)
        self.log.settle(id, .delivered)
        #expect(try self.story() == ["a1 accepted", "a2 possible_duplicate", "a3 delivered"])
    }

    @Test func `a cancel drops the message, or comes too late`() throws {
        self.log.send(.cancel(self.log.accept("a@x.example")))
        let late = self.log.accept("b@x.example")
        self.log.settle(late, .delivered)
        self.log.send(.cancel(late))
        #expect(
            try self.story() == [
                "a1 accepted", "a2 dropped", "b1 accepted", "b2 delivered", "0 possible_duplicate",
            ])
    }

    @Test func `expiry keeps the last reply`() throws {
        let id = self.log.accept("a@x.example")
        self.log.time = self.log.time + .seconds(6 * 86_400)
        self.log.settle(id, .deferred)
        #expect(try self.story() == ["a1 accepted", "a2 deferred", "a3 expired"])
        #expect(try self.log.events().last?.details.verdict?.reply.code == 451)
    }

    @Test func `mail from before the upgrade has events without numbers`() throws {
        self.log.level = FeatureLevel.released
        let id = self.log.accept("a@x.example")
        self.log.level = FeatureLevel.newest
        self.log.settle(id, .delivered)
        #expect(try self.story() == ["a0 accepted", "a0 delivered"])
    }

    @Test func `a node without history has the same state`() {
        let other = Log()
        other.queue.events.isOn = false
        for log in [self.log, other] { log.settle(log.accept("a@x.example"), .deferred) }
        let hashes = [self.log.queue.stateHash(), other.queue.stateHash()]
        #expect(hashes[0] == hashes[1] && other.entries.allSatisfy(\.isEmpty))
    }

    @Test func `a webhook's position only moves forward`() {
        for index: UInt64 in [5, 9, 7] {
            let position = EventPosition(index: index)
            var batch = TableBatch()
            batch.move(WebhookPosition(name: "shop", position: position))
            self.log.send(.change(batch))
        }
        let position = self.log.queue.records.position(ofWebhook: "shop")
        #expect(position == EventPosition(index: 9))
    }
}
