// RetryTests.swift - from which address deferred mail returns.

import Primitives
import SMTP
import Spool
import Testing

@testable import Charges
@testable import MailQueue
@testable import QueueModel

/// Nodes n0, n1, … with the given pool addresses. A node without addresses has no pool.
private final class Senders {
    let rig = Rig { $0.connectionsPerDestination = 3 }
    var sessions: [SessionID] = []
    private var addresses: [[String]] = []
    private var rules = DispatchRules()

    init(_ addresses: [[String]]) {
        self.rules.spreading = Spreading()
        for own in addresses { self.add(own) }
    }

    func add(_ own: [String]) {
        let name = "n\(self.sessions.count)"
        let session = self.rig.open(name, credit: 2000)
        self.sessions.append(session)
        self.addresses.append(own)
        self.rules.spreading?.versions[name] = 1
        guard !own.isEmpty else { return }
        let list = SourceList(pools: [.init(name: "default", addresses: own)])
        self.rig.send(session, .announceSources(list))
    }

    func enqueue(at node: Int) -> QueueID {
        let holder = Holder(node: "n\(node)", incarnation: Incarnation(raw: 1))
        return self.rig.enqueue(self.sessions[node], holders: [holder])
    }

    func plannedNode(at node: Int) -> Int? {
        let own = self.sessions[node]
        let plan = self.rig.scheduler.planLeases(
            for: Rig.message(), by: own, partRecipients: 100, rules: self.rules, now: self.rig.time,
            in: self.rig.queue)
        return self.sessions.firstIndex(of: plan?.sessions.first ?? own)
    }

    func dispatch() { self.rig.dispatch(rules: self.rules) }

    /// Lets all deferred mail become due, and leases it.
    func retry() {
        self.rig.wait(.seconds(1200))
        self.dispatch()
    }

    /// Ends an attempt as Delivery would, and returns its source. Without a class, it is accepted.
    @discardableResult
    func attempt(_ message: QueueID, _ kind: ReplyClass?, from preferred: String? = nil) throws
        -> String
    {
        let leased = self.rig.scheduler.work(id(message), in: self.rig.queue)
        let work = try #require(leased)
        let holder = self.rig.queue.holder(of: id(message))
        let node = try #require(self.sessions.firstIndex { $0 == holder })
        let earlier = work.throttling.earlier
        let pooled = earlier[text: .source] ?? preferred ?? self.addresses[node].first
        let source = pooled ?? ThrottleKey.source(ofNode: "n\(node)")
        var verdict = Verdict(.delivered, Reply(250, EnhancedCode(2, 0, 0), "ok"))
        if let kind {
            verdict = Verdict(.deferred, Rig.busy)
            verdict.facts[number: .replyClass] = UInt64(kind.rawValue)
            verdict.facts[text: .deferredFrom] = source
            let hasMoved = earlier.has(.hasMoved) || earlier.has(.moveReason)
            verdict.facts[number: .hasMoved] = hasMoved ? 1 : nil
        }
        var outcome = Outcome(
            delivery: id(message), attempt: work.attempt,
            lines: [Outcome.Line(recipient: 0, verdict: verdict)], endsLease: true)
        outcome.facts[text: .source] = pooled
        self.rig.send(self.sessions[node], .outcome(outcome))
        return source
    }

    func deferThree(_ kind: ReplyClass = .temporary, at node: Int = 0) throws -> [QueueID] {
        let messages = (0..<3).map { _ in self.enqueue(at: node) }
        for message in messages { try self.attempt(message, kind) }
        return messages
    }

    /// Ends every open lease once, and returns the sources.
    func attemptAll(_ answer: (_ node: Int) -> ReplyClass?) throws -> [String] {
        var sources: [String] = []
        for (node, session) in self.sessions.enumerated() {
            for lease in self.rig.queue.leases(of: session) {
                sources.append(try self.attempt(lease.message, answer(node)))
            }
        }
        return sources
    }
}

@Suite("Deferred mail returns from the same address") struct RetryTests {
    private static let pooled = [["192.0.2.1"], ["192.0.2.2"], ["192.0.2.3"]]

    @Test(
        arguments: [
            [[], [], []], [[], [], [], [], []], Self.pooled,
            [["192.0.2.1", "192.0.2.2", "2001:db8::1"]],
        ] as [[[String]]])
    func `mail stays while the provider defers every first attempt`(addresses: [[String]]) throws {
        let senders = Senders(addresses)
        var first: [QueueID: String] = [:]
        for (node, own) in addresses.enumerated() {
            for address in own.isEmpty ? [nil] : own.map(Optional.init) {
                for _ in 0..<3 {
                    let message = senders.enqueue(at: node)
                    first[message] = try senders.attempt(message, .temporary, from: address)
                }
            }
        }
        for _ in 0..<6 {
            senders.rig.wait(.seconds(5 * 3600))
            senders.dispatch()
            for (message, source) in first {
                #expect(try senders.attempt(message, .temporary) == source)
            }
        }
    }

    @Test(arguments: [[[], [], []], Self.pooled] as [[[String]]])
    func `mail leaves a shut address once, after another first attempt`(addresses: [[String]])
        throws
    {
        let senders = Senders(addresses)
        let messages = try senders.deferThree()
        #expect(senders.plannedNode(at: 0) != 0)
        let open = try senders.attempt(senders.enqueue(at: 1), nil)
        #expect(senders.plannedNode(at: 0) == 0)
        senders.retry()
        for message in messages { #expect(try senders.attempt(message, .temporary) == open) }
        try senders.attempt(senders.enqueue(at: 2), nil)
        senders.retry()
        for message in messages { #expect(try senders.attempt(message, nil) == open) }
    }

    @Test func `mail moves between the addresses of one node`() throws {
        let senders = Senders([["192.0.2.1", "192.0.2.2", "2001:db8::1"]])
        let messages = try senders.deferThree()
        try senders.attempt(senders.enqueue(at: 0), nil, from: "2001:db8::1")
        senders.retry()
        for message in messages { #expect(try senders.attempt(message, nil) == "2001:db8::1") }
    }

    @Test func `mail stays after an outage that has met all addresses`() throws {
        let senders = Senders(Self.pooled)
        let messages = try senders.deferThree()
        _ = try senders.deferThree(at: 1)
        try senders.attempt(senders.enqueue(at: 1), nil)
        senders.retry()
        for message in messages { #expect(try senders.attempt(message, nil) == "192.0.2.1") }
    }

    @Test func `an accepted retry is no reason to move other mail`() throws {
        let senders = Senders(Self.pooled)
        let other = senders.enqueue(at: 1)
        try senders.attempt(other, .temporary)
        let messages = try senders.deferThree()
        senders.retry()
        try senders.attempt(other, nil)
        for message in messages { try senders.attempt(message, .temporary) }
        senders.retry()
        for message in messages { #expect(try senders.attempt(message, nil) == "192.0.2.1") }
    }

    @Test(arguments: [ReplyClass.rateLimited, .greylisted, .spamContent, .mailboxFull])
    func `a reply with a reason keeps its mail at a shut address`(kind: ReplyClass) throws {
        let senders = Senders(Self.pooled)
        let messages = try senders.deferThree(kind)
        _ = try senders.deferThree()
        try senders.attempt(senders.enqueue(at: 1), nil)
        senders.retry()
        for message in messages { #expect(try senders.attempt(message, nil) == "192.0.2.1") }
    }

    @Test func `mail whose address is gone moves, and keeps its one move`() throws {
        let senders = Senders(Self.pooled)
        let message = senders.enqueue(at: 0)
        try senders.attempt(message, .rateLimited)
        senders.rig.send(senders.sessions[0], .closeSession)
        senders.retry()
        let work = senders.rig.scheduler.work(id(message), in: senders.rig.queue)
        #expect(work?.throttling.earlier.has(.moveReason) == false)
        #expect(try senders.attempt(message, nil) != "192.0.2.1")
    }

    @Test(arguments: [Self.pooled, [["192.0.2.1", "192.0.2.2"]]])
    func `without other mail, one stuck message finds a way for the rest`(addresses: [[String]])
        throws
    {
        let senders = Senders(addresses)
        let messages = try senders.deferThree()
        for _ in 1..<Threshold.Retry.stuckAttempts {
            senders.rig.wait(.seconds(5 * 3600))
            senders.dispatch()
            #expect(try Set(senders.attemptAll { _ in .temporary }) == ["192.0.2.1"])
        }
        senders.rig.wait(.seconds(5 * 3600))
        senders.dispatch()
        let moved = messages.filter {
            senders.rig.scheduler.work(id($0), in: senders.rig.queue)?.throttling.opinion.isBound
                != true
        }
        #expect(moved.count == 1)
    }

    @Test(arguments: [true, false])
    func `an added node shares a backlog only if its scout is accepted`(isOpen: Bool) throws {
        let senders = Senders([["192.0.2.1"], ["192.0.2.2"]])
        for number in 0..<400 { try senders.attempt(senders.enqueue(at: number % 2), .temporary) }
        senders.add(["192.0.2.3"])
        senders.rig.wait(.seconds(120))
        var sources: [String] = []
        for _ in 0..<100 {
            // The scheduler briefly parks a flow in which it has skipped much mail.
            senders.rig.wait(.milliseconds(600))
            senders.dispatch()
            sources += try senders.attemptAll { $0 == 2 && !isOpen ? .temporary : nil }
        }
        let added = sources.count { $0 == "192.0.2.3" }
        #expect(sources.count == 400)
        #expect(isOpen ? added >= 40 : added == 1, "\(added)")
    }
}
