import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Operators' verbs on some recipients of a delivery")
struct RecipientVerbTests {
    static let three = ["a@x.example", "b@x.example", "c@x.example"]

    private func admin(
        _ rig: Rig, _ session: SessionID, _ verb: QueueAction.Verb, _ queueID: QueueID,
        _ recipients: [UInt16],
        delivery: UInt16 = 0
    ) -> CommandResult {
        let part = QueueAction.Part(index: 0, recipients: recipients)
        return rig.send(
            session,
            .admin(
                QueueAction(
                    verb: verb, deliveries: [id(queueID, delivery)], reason: "spam", by: "root",
                    parts: [part])))
    }

    /// Pending recipients and states, by delivery.
    private func states(_ rig: Rig, _ queueID: QueueID) -> [String] {
        (MailListing.view(queueID, in: rig.queue)?.deliveries ?? []).map {
            "\($0.recipients.map { $0.prefix(1) }.joined()) \($0.state)"
        }
    }

    /// Lists and sums are right, and a checkpoint gives the same state.
    private func checkSound(_ rig: Rig) throws {
        #expect(rig.queue.audit() == nil)
        let again = try rig.afterRestart()
        #expect(again.audit() == nil)
        #expect(
            Array(again.core.deferredActions.values) == Array(rig.queue.core.deferredActions.values)
        )
        let isSame =
            MailListing.list(QueueFilter(), limit: 9, in: again).messages
            == MailListing.list(QueueFilter(), limit: 9, in: rig.queue).messages
        #expect(isSame)
    }

    @Test(arguments: [QueueAction.Verb.bounce, .drop])
    func `what waits ends at once, and nobody else does`(_ verb: QueueAction.Verb) throws {
        let rig = Rig()
        let a = rig.open("a", delivers: false)
        let queueID = rig.enqueue(a, to: Self.three)
        #expect(self.admin(rig, a, verb, queueID, [1]) == .changed(deliveries: 1, inFlight: 0))
        #expect(self.states(rig, queueID) == ["ac queued"])
        let ended = rig.effects.compactMap { effect in
            if case .ended(let ended) = effect { ended } else { nil }
        }
        #expect(ended.map(\.recipients).first?.map(\.address) == ["b@x.example"])
        #expect(ended.first?.by == "root")
        #expect(ended.first?.cause == (verb == .drop ? .dropped : .returned))
        let told = rig.reports(queueID).flatMap { $0.lines.map(\.recipient.address) }
        #expect(told == (verb == .drop ? [] : ["b@x.example"]))
        try self.checkSound(rig)
        // Named again: not there any more.
        #expect(self.admin(rig, a, verb, queueID, [1]) == .changed(deliveries: 0, inFlight: 0))
        #expect(self.admin(rig, a, verb, queueID, [0, 2]) == .changed(deliveries: 1, inFlight: 0))
        #expect(rig.counts.recipients == 0)
    }

    @Test func `a recipient is held, retried and released by itself`() throws {
        let rig = Rig()
        let a = rig.open("a")
        let queueID = rig.enqueue(a, to: Self.three)
        rig.settle(a, queueID, .deferred, recipients: [0, 1, 2])
        #expect(self.admin(rig, a, .hold, queueID, [0]) == .changed(deliveries: 1, inFlight: 0))
        #expect(self.states(rig, queueID) == ["bc deferred", "a held"])
        #expect(MailListing.view(queueID, in: rig.queue)?.deliveries.map(\.attempts) == [1, 1])
        #expect(self.admin(rig, a, .retry, queueID, [2]) == .changed(deliveries: 1, inFlight: 0))
        #expect(self.states(rig, queueID) == ["b deferred", "a held", "c queued"])
        try self.checkSound(rig)
        rig.dispatch()
        #expect(rig.queue.work(id(queueID, 2))?.recipients.map(\.index) == [2])
        rig.settle(a, queueID, .delivered, delivery: 2, recipients: [2], attempt: 2)
        // All that is left of a delivery is no part of it.
        #expect(
            self.admin(rig, a, .release, queueID, [0], delivery: 1)
                == .changed(deliveries: 1, inFlight: 0))
        #expect(self.states(rig, queueID) == ["b deferred", "a queued"])
        try self.checkSound(rig)
    }

    @Test func `in flight, the last verb for each recipient counts when the lease ends`() throws {
        let rig = Rig()
        let a = rig.open("a")
        let queueID = rig.enqueue(a, to: Self.three + ["d@x.example"])
        #expect(self.admin(rig, a, .drop, queueID, [0, 1]) == .changed(deliveries: 0, inFlight: 1))
        #expect(rig.effects == [.recalled(id(queueID), a)])
        _ = self.admin(rig, a, .hold, queueID, [1, 2])
        _ = self.admin(rig, a, .release, queueID, [0, 2])
        #expect(rig.queue.recalledLeases(of: a) == [id(queueID)])
        try self.checkSound(rig)
        rig.send(a, .giveBack(deliveries: [id(queueID)], reports: []))
        #expect(rig.effects.contains(.deferredActionApplied(id(queueID))))
        #expect(self.states(rig, queueID) == ["cd queued", "b held"])
        #expect(rig.queue.core.deferredActions.isEmpty)
        let hasDeferredAction = rig.queue.hasDeferredAction(id(queueID))
        #expect(!hasDeferredAction)
        try self.checkSound(rig)
    }

    @Test func `a verb for all replaces those for some`() throws {
        let rig = Rig()
        let a = rig.open("a")
        let queueID = rig.enqueue(a, to: Self.three)
        _ = self.admin(rig, a, .hold, queueID, [1])
        _ = self.admin(rig, a, .bounce, queueID, [0, 1, 2])
        rig.settle(a, queueID, .delivered, recipients: [0], endsLease: false)
        rig.settle(a, queueID, .deferred, recipients: [1, 2])
        #expect(self.states(rig, queueID) == [])
        #expect(rig.reports(queueID).map { $0.lines.count } == [2])
        #expect(rig.reports(queueID).first?.lines.first?.verdict.reply.lines == ["spam"])
        #expect(rig.queue.audit() == nil)
    }

    /// The holder fell silent behind its final dot, and an operator held one recipient meanwhile.
    @Test func `what was delivered counts in whichever delivery the recipient is`() throws {
        let rig = Rig()
        let a = rig.open("a")
        let b = rig.open("b", delivers: false)
        let queueID = rig.enqueue(a, to: Self.three)
        rig.apply(Command(.expireSession(a)))
        rig.wait(.seconds(10))
        rig.dispatch()
        #expect(self.admin(rig, b, .hold, queueID, [1]) == .changed(deliveries: 1, inFlight: 0))
        #expect(rig.settle(a, queueID, .delivered, recipients: [0, 1, 2]) == .done)
        #expect(rig.effects == [.messageFinished(queueID)])
        #expect(rig.queue.totals.delivered == 3)
        #expect(rig.counts == QueueCounts())
    }

    @Test func `parts are ascending, each once, and bounded`() {
        func isRefused(_ parts: [QueueAction.Part], deliveries: Int = 2) -> Bool {
            let rig = Rig()
            let a = rig.open("a", delivers: false)
            let ids = (0..<deliveries).map { _ in id(rig.enqueue(a, to: Self.three)) }
            let admin = QueueAction(verb: .hold, deliveries: ids, reason: "", parts: parts)
            return rig.send(a, .admin(admin)) == .refused(.malformed)
        }
        let first = QueueAction.Part(index: 0, recipients: [0, 2])
        #expect(!isRefused([first, QueueAction.Part(index: 1, recipients: [1])]))
        #expect(isRefused([first, first]))
        #expect(isRefused([QueueAction.Part(index: 2, recipients: [0])]))
        #expect(isRefused([QueueAction.Part(index: 0, recipients: [2, 0])]))
        let most = (0..<UInt16(QueueAction.partRecipientsMax)).map { $0 }
        #expect(!isRefused([QueueAction.Part(index: 0, recipients: most)]))
        #expect(isRefused([QueueAction.Part(index: 0, recipients: most), first.moved(to: 1)]))
    }

    @Test func `a filter names recipients, not all that share a next host`() {
        let rig = Rig()
        let a = rig.open("a", delivers: false)
        var message = Rig.message(
            "s@x", ["a@One.example", "b@two.example", "c@xn--bcher-kva.example"])
        message.destinations = ["smtp:10.1.1.1:25", "smtp:10.1.1.1:25", "smtp:10.1.1.1:25"]
        rig.send(a, .enqueue(message))
        func match(_ filter: QueueFilter) -> [String] {
            var cursor = QueueCursor()
            let found = MailListing.match(
                filter, cursor: &cursor, steps: 9, limit: 9, in: rig.queue)
            return found.flatMap { view in
                view.recipients.map { $0.prefix(1) + (view.isWhole ? " whole" : "") }
            }
        }
        #expect(match(QueueFilter(domain: "one.example")) == ["a"])
        #expect(match(QueueFilter(domain: "xn--bcher-kva.example")) == ["c"])
        #expect(match(QueueFilter(to: "B@two.example")) == ["b"])
        #expect(match(QueueFilter(to: "B@two.example", domain: "one.example")) == [])
        #expect(
            match(QueueFilter(domain: "smtp:10.1.1.1:25")) == ["a whole", "b whole", "c whole"])
        #expect(match(QueueFilter(domain: "example")) == [])
        #expect(match(QueueFilter(state: .queued)).count == 3)
    }

    @Test func `addresses of a filter are read as those of mail`() {
        let read = { QueueFilter.address($0, isSender: false) }
        #expect(read("<Ann@Bücher.example>") == "Ann@xn--bcher-kva.example")
        #expect(read("ann@x.example.") == "ann@x.example")
        #expect(read("ann x") == nil && read("<>") == nil)
        #expect(read("x.example") == nil && read("Postmaster") != nil)
        #expect(QueueFilter.domain("@Bücher.example.") == "xn--bcher-kva.example")
        #expect(QueueFilter.domain("[192.0.2.1]") == "[192.0.2.1]")
        for hop in ["smtp:h.example:25", "h.example:25"] {
            #expect(QueueFilter.names("smtp:H.example:25;user=x", hop))
            var mail = MailTraits()
            mail.group = "smtp:h.example:25;user=x"
            let dialect = MailSelector.Dialect(folding: .runtime, ignoresHopOptions: false)
            let earlier = QueueFilter(domain: hop).selector(in: dialect).matches(mail)
            #expect(earlier == (hop == "h.example:25"))
            #expect(QueueFilter.names("smtp:h.example:25", hop))
            #expect(QueueFilter.names("smtp:h.example:25;site=big", hop))
            #expect(!QueueFilter.names("smtp:h.example:26", hop) && !QueueFilter.names("25", hop))
        }
        let literal = QueueFilter(domain: QueueFilter.domain("[IPv6:2001:DB8::1]"))
        #expect(literal.choosesRecipients && literal.domain?.hasPrefix("[") == true)
        #expect(QueueFilter.domain("SMTP:h.example:25") == "smtp:h.example:25")
        #expect(QueueFilter.domain("*.x.example") == nil && QueueFilter.domain("") == nil)
        #expect(QueueFilter.address("<>", isSender: true)?.isEmpty == true)
        #expect(QueueFilter.address("@Bücher.example", isSender: true) == "@xn--bcher-kva.example")
    }
}

extension QueueAction.Part {
    fileprivate func moved(to place: UInt16) -> QueueAction.Part {
        QueueAction.Part(index: place, recipients: self.recipients)
    }
}
