import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

private struct Rules {
    let rig: Rig
    let session: SessionID
    static let hour = Duration.seconds(3600)

    init(_ level: UInt8) {
        self.rig = Rig(level: level)
        self.session = self.rig.open("a")
    }

    var rows: [RuleRow] { self.rig.queue.records.standingRules(at: self.rig.time) }

    @discardableResult
    func set(
        _ verb: QueueAction.Verb, _ filter: QueueFilter = QueueFilter(), for time: Duration = hour
    ) -> Bool {
        let rule = StandingRule(verb, filter, for: time, reason: "loops", by: "jo")
        return self.rig.send(self.session, self.rig.queue.records.loggedAction(setting: rule))
            .isDone
    }

    /// Each pending recipient with its state.
    func states(_ queueID: QueueID) -> [String: DeliveryState] {
        let deliveries = MailListing.view(queueID, in: self.rig.queue)?.deliveries ?? []
        return Dictionary(
            uniqueKeysWithValues: deliveries.flatMap { one in one.recipients.map { ($0, one.state) }
            }
        )
    }

    var hasLeased: Bool {
        self.rig.effects.contains { if case .leased = $0 { true } else { false } }
    }
}

@Suite("Standing rules") struct StandingRuleTests {
    @Test(arguments: Rig.tableLevels)
    func `matching mail is held without a lease, and other mail leaves`(level: UInt8) {
        let at = Rules(level)
        #expect(at.set(.hold, QueueFilter(from: "@here.example")))
        let caught = at.rig.enqueue(at.session, from: "App@here.example")
        #expect(!at.hasLeased && at.rig.dispatch().isEmpty)
        let delivery = MailListing.view(caught, in: at.rig.queue)?.deliveries.first
        #expect(delivery?.state == .held)
        #expect(delivery?.lastReply?.lines == ["Held by rule \(at.rows[0].id): loops"])
        #expect(at.rig.state(at.rig.enqueue(at.session, from: "a@there.example")) == .leased)
        #expect(at.rows.map { [$0.messages, $0.recipients] } == [[1, 1]])
    }

    @Test func `a rule ignores case in every script, by tables that never change`() {
        let at = Rules(FeatureLevel.newest)
        at.set(.hold, QueueFilter(to: "JÖRG.KÄSE@one.example"))
        let named = at.rig.enqueue(at.session, to: ["jörg.käse@one.example"])
        #expect(at.rig.state(named) == .held)
        // The Kelvin sign has a lower case, but is not one of a pair.
        let kelvin = "jörg.\u{212A}äse@one.example"
        #expect(at.rig.state(at.rig.enqueue(at.session, to: [kelvin])) == .leased)
        let earlier = Rules(FeatureLevel.stableCase - 1)
        earlier.set(.hold, QueueFilter(to: "jörg.käse@one.example"))
        #expect(earlier.rig.state(earlier.rig.enqueue(earlier.session, to: [kelvin])) == .held)
        // Unicode 16 gave the old letter U+0264 this capital.
        #expect(CaseFolding.stable.lower("\u{A7CB}Σ").unicodeScalars.first == "\u{A7CB}")
    }

    @Test(arguments: StandingRule.verbs, Rig.tableLevels)
    func `only the named recipient of a delivery is caught`(verb: QueueAction.Verb, level: UInt8) {
        let at = Rules(level)
        at.set(verb, QueueFilter(to: "b@one.example"))
        let queueID = at.rig.enqueue(
            at.session, to: ["a@one.example", "B@one.example", "c@two.example"])
        #expect(!at.hasLeased)
        let reported = at.rig.reports(queueID).flatMap(\.lines).map(\.recipient.address)
        #expect(reported == (verb == .bounce ? ["B@one.example"] : []))
        at.rig.dispatch()
        var expected: [String: DeliveryState] = [
            "a@one.example": .leased, "c@two.example": .leased,
        ]
        if verb == .hold { expected["B@one.example"] = .held }
        #expect(at.states(queueID) == expected)
        #expect(at.rig.queue.audit() == nil)
    }

    @Test func `a rule keeps all its conditions over a restart`() throws {
        let at = Rules(FeatureLevel.newest)
        var filter = QueueFilter()
        let fault = filter.read([
            (.from, "<>"), (.user, "app"), (.client, "::1"), (.provider, "Gmail"), (.pool, "a"),
            (.larger, "9"), (.stream, "bulk"), (.list, "News"), (.tag, "a=b"), (.incoming, "false"),
        ])
        #expect(fault == nil && filter.provider == "google")
        #expect(at.set(.hold, filter) && at.set(.hold, QueueFilter(from: "")))
        let restarted = try at.rig.afterRestart()
        let rules = restarted.records.standingRules(at: at.rig.time).map(\.rule)
        #expect(rules.map(\.filter) == [filter, QueueFilter(from: "")])
        #expect(rules.map(\.level) == [FeatureLevel.selectors, FeatureLevel.standingRules])
    }

    @Test func `catching mail does not index the rules again`() {
        let at = Rules(FeatureLevel.newest)
        at.set(.hold)
        let book = at.rig.queue.records.ruleBook
        _ = at.rig.enqueue(at.session)
        let later = at.rig.queue.records.ruleBook
        #expect(later === book && at.rows[0].messages == 1)
    }

    @Test func `a rule selects by next host and by account`() {
        let at = Rules(FeatureLevel.newest)
        var byAccount = QueueFilter()
        byAccount.account = "Shop"
        at.set(.hold, byAccount)
        at.set(.hold, QueueFilter(domain: "10.1.1.1:25"))
        let cases: [(String?, String, DeliveryState)] = [
            ("shop", "x.example", .held), ("bank", "x.example", .leased),
            (nil, "smtp:10.1.1.1:25;user=u", .held), (nil, "smtp:10.1.1.2:25", .leased),
        ]
        for (account, destination, state) in cases {
            var message = Rig.message()
            message.envelope.facts[text: .account] = account
            message.destinations = [destination]
            let origin = at.rig.origin(at.session)
            at.rig.apply(Command(origin, .enqueue(message)))
            #expect(
                at.rig.state(QueueID(session: at.session, sequence: origin.sequence)) == state)
        }
        #expect(MailListing.list(byAccount, limit: 0, in: at.rig.queue).total == 1)
    }

    @Test(arguments: Rig.tableLevels)
    func `a dropped message ends in its own entry, and the log names the rule`(level: UInt8) {
        let at = Rules(level)
        at.set(.drop)
        let queueID = at.rig.enqueue(at.session)
        #expect(at.rig.effects.last == .messageFinished(queueID) && !at.rig.contains(queueID))
        let by = at.rig.effects.compactMap {
            if case .ended(let one) = $0 { one.by } else { nil }
        }
        #expect(by == ["rule \(at.rows[0].id) of jo"])
        #expect(at.rig.queue.audit() == nil)
    }

    @Test(arguments: Rig.tableLevels)
    func `a rule that bounces all mail lets its own reports leave`(level: UInt8) {
        let at = Rules(level)
        at.set(.bounce)
        let queueID = at.rig.enqueue(at.session, to: ["b@one.example", "c@two.example"])
        #expect(at.rig.reports(queueID).map(\.lines.count) == [2])
        at.rig.dispatch()
        let report = at.rig.submit(ReportID(message: queueID, number: 0), by: at.session)
        #expect(at.rig.state(report) == .leased && at.rows[0].messages == 1)
    }

    @Test(arguments: Rig.tableLevels)
    func `rules act in their order, and the first that ends a recipient counts`(level: UInt8) {
        let at = Rules(level)
        for verb in [QueueAction.Verb.hold, .drop, .bounce] { at.set(verb) }
        #expect(!at.rig.contains(at.rig.enqueue(at.session)))
        #expect(at.rows.map(\.messages) == [1, 1, 0])
        #expect(at.rig.queue.audit() == nil)
    }

    @Test(arguments: Rig.tableLevels)
    func `a rule ends by queue time, and leaves its mail held`(level: UInt8) throws {
        let at = Rules(level)
        at.set(.hold)
        at.rig.wait(Rules.hour - .milliseconds(1))
        let last = at.rig.enqueue(at.session)
        at.rig.wait(.milliseconds(1))
        #expect(at.rows.isEmpty)
        #expect(at.rig.state(at.rig.enqueue(at.session)) == .leased)
        try at.rig.sweep(RuleRow.self)
        #expect(at.rig.state(last) == .held && at.rig.queue.encodeSections() == nil)
    }

    @Test(arguments: Rig.tableLevels)
    func `the same rule again is renewed, and can be cancelled once`(level: UInt8) throws {
        let at = Rules(level)
        at.set(.hold)
        let earlier = at.rig.enqueue(at.session)
        let id = at.rows[0].id
        at.set(.hold, for: .seconds(5))
        let row = try #require(at.rows.first)
        #expect(at.rows.count == 1 && row.id == id && row.messages == 1)
        #expect(row.until == at.rig.time + .seconds(5))
        _ = at.rig.enqueue(at.session)
        var before = QueueFilter()
        before.enqueuedBefore = row.setAt
        #expect(
            MailListing.list(before, limit: 9, in: at.rig.queue).messages.map(\.queueID) == [
                earlier
            ])
        let results = (0..<2).map { _ in
            at.rig.send(at.session, at.rig.queue.records.loggedAction(cancelling: row))
        }
        let counted = [1, 0].map { CommandResult.tables(.applied(changed: $0)) }
        #expect(
            results == (at.rig.queue.records.usesTables ? counted : [.done, .refused(.unknown)]))
        #expect(at.rig.state(at.rig.enqueue(at.session)) == .leased)
    }

    @Test(arguments: Rig.tableLevels)
    func `a restarted queue has the rules and goes on in the same way`(level: UInt8) throws {
        let at = Rules(level)
        at.set(.hold, QueueFilter(from: ""))
        at.set(.drop, QueueFilter(domain: "two.example"), for: .seconds(10))
        _ = at.rig.enqueue(at.session, from: "")
        var restarted = try at.rig.afterRestart()
        #expect(restarted.records.standingRules(at: at.rig.time) == at.rows && at.rows.count == 2)
        for _ in 0..<2 {
            let message = Rig.message("", ["b@one.example", "c@two.example"])
            let command = Command(at.rig.origin(at.session), .enqueue(message), level: level)
            at.rig.apply(command)
            var effects: [Effect] = []
            _ = restarted.apply(
                command, index: at.rig.index, stamp: at.rig.time, effects: &effects)
            #expect(effects == at.rig.effects)
            #expect(restarted.stateHash() == at.rig.hash())
            at.rig.wait(.seconds(10))
        }
        #expect(at.rig.counts.held == 4)
    }

    @Test(arguments: Rig.tableLevels)
    func `number, verbs, durations and texts are bounded`(level: UInt8) {
        let at = Rules(level)
        let range = StandingRule.durations
        #expect(!at.set(.retry) && !at.set(.release))
        #expect(!at.set(.hold, for: range.lowerBound - .milliseconds(1)))
        #expect(!at.set(.hold, for: range.upperBound + .milliseconds(1)))
        let long = String(repeating: "x", count: StandingRule.textBytesMax)
        #expect(!at.set(.hold, QueueFilter(to: long + "x")))
        #expect(at.set(.hold, QueueFilter(to: long), for: range.lowerBound))
        for number in 1..<StandingRule.countMax {
            #expect(at.set(.hold, QueueFilter(to: "\(number)@x"), for: range.upperBound))
        }
        #expect(!at.set(.drop) && at.set(.hold, QueueFilter(to: "1@x")))
        at.rig.wait(range.lowerBound)
        #expect(at.set(.drop))
    }
}
