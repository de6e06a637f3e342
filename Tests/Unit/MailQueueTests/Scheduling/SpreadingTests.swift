import Primitives
import SMTP
import Spool
import Testing

@testable import MailQueue
@testable import QueueModel

/// Nodes n0, n1, … of which the first leads and the second accepts.
private final class Fleet {
    let rig = Rig()
    var sessions: [SessionID] = []
    var rules = DispatchRules()
    /// Recipients by node, and the nodes of each destination.
    var delivered: [Int] = []
    var senders: [String: Set<Int>] = [:]

    init(_ count: Int, hasPool: Bool = false, credit: UInt32 = 2000) {
        self.rules.spreading = Spreading()
        self.rules.spreading?.leader = "n0"
        self.add(count, hasPool: hasPool, credit: credit)
    }

    var leases: [Int] { self.sessions.map { self.rig.leases($0).count } }

    func add(_ count: Int, hasPool: Bool = false, credit: UInt32 = 2000) {
        for node in self.sessions.count..<self.sessions.count + count {
            self.sessions.append(self.rig.open("n\(node)", credit: credit))
            self.delivered.append(0)
            self.rules.spreading?.versions["n\(node)"] = 1
            if hasPool { self.announce(["192.0.2.\(node)"], of: node) }
        }
    }

    func announce(_ addresses: [String], of node: Int) {
        let list = SourceList(pools: [.init(name: "default", addresses: addresses)])
        self.rig.send(self.sessions[node], .announceSources(list))
    }

    func planned(_ destinations: [String], at node: Int = 1) -> Enqueue {
        let holder = Holder(node: "n\(node)", incarnation: Incarnation(raw: 1))
        let recipients = destinations.indices.map { "r\($0)@there.example" }
        var message = Rig.message("a@here.example", recipients, .default, [holder])
        message.destinations = destinations
        message.plan = self.rig.scheduler.planLeases(
            for: message, by: self.sessions[node], partRecipients: 100, rules: self.rules,
            now: self.rig.time, in: self.rig.queue)
        return message
    }

    func accept(_ count: Int = 1, to destinations: [String] = ["big.example"], at node: Int = 1) {
        for _ in 0..<count {
            self.rig.send(self.sessions[node], .enqueue(self.planned(destinations, at: node)))
        }
    }

    func deliver() {
        for (node, session) in self.sessions.enumerated() {
            for lease in self.rig.queue.leases(of: session) {
                guard let work = self.rig.queue.work(lease) else { continue }
                self.delivered[node] += work.recipients.count
                self.senders[work.destination, default: []].insert(node)
                self.rig.settle(
                    session, lease.message, .delivered, delivery: lease.index,
                    recipients: work.recipients.map(\.index))
            }
        }
    }

    func stream(_ count: Int, to destination: String = "big.example", everyMs: Int = 5) {
        for _ in 0..<count {
            self.accept(to: [destination])
            self.deliver()
            self.rig.wait(.milliseconds(everyMs))
        }
    }

    /// One message is greylisted at this node.
    func bind(to node: Int, _ destination: String = "big.example") {
        let session = self.sessions[node]
        var message = self.planned([destination], at: node)
        message.plan = nil
        self.rig.send(session, .enqueue(message))
        var verdict = Verdict(.deferred, Reply(450, EnhancedCode(4, 7, 0), "later"))
        verdict.facts[number: .replyClass] = UInt64(ReplyClass.greylisted.rawValue)
        let lines = [Outcome.Line(recipient: 0, verdict: verdict)]
        for lease in self.rig.queue.leases(of: session) {
            let outcome = Outcome(delivery: lease, attempt: 1, lines: lines, endsLease: true)
            self.rig.send(session, .outcome(outcome))
        }
    }

    /// Grants now, and whenever the leader would wake within `time`.
    func dispatch(for time: Duration = .milliseconds(10)) {
        let end = self.rig.time + time
        for _ in 0..<100 {
            self.rig.dispatch(rules: self.rules)
            guard let wake = self.rig.nextWake, wake <= end else { return }
            self.rig.time = max(wake, self.rig.time)
        }
        Issue.record("the leader never rests")
    }

    /// - Returns: how many leases were given back.
    func move() -> Int {
        var count = 0
        for session in self.sessions {
            let moves = self.rig.scheduler.leasesToMove(
                from: session, rules: self.rules, now: self.rig.time, in: self.rig.queue
            ) { _ in true }
            self.rig.send(session, .giveBack(deliveries: moves, reports: []))
            self.rig.dispatch(rules: self.rules)
            count += moves.count
        }
        return count
    }
}

@Suite("Leases go where the mail can leave soonest")
struct SpreadingTests {
    @Test func `at a low rate the accepting node delivers`() {
        let fleet = Fleet(3, hasPool: true)
        fleet.stream(300, everyMs: 200)
        #expect(fleet.delivered == [0, 300, 0])
    }

    @Test func `one node's mail leaves from all but the leader of a large cluster`() {
        let fleet = Fleet(9)
        fleet.stream(1000)
        #expect(fleet.delivered[0] == 0)
        #expect(fleet.delivered.dropFirst().allSatisfy { (80...160).contains($0) })
    }

    @Test func `under even load large destinations stay, and small ones have a home`() {
        let fleet = Fleet(3)
        for number in 0..<1200 {
            if number == 300 { fleet.senders = [:] }
            let node = number % 3
            let name = number % 4 == 0 ? "small\(number / 4 % 100)" : "large\(node)"
            fleet.accept(to: [name], at: node)
            fleet.deliver()
        }
        #expect(fleet.senders.count == 103)
        #expect(fleet.senders.values.allSatisfy { $0.count == 1 })
        #expect((0..<3).allSatisfy { fleet.senders["large\($0)"] == [$0] })
    }

    @Test func `the recipients of one message are divided in whole transactions`() throws {
        let fleet = Fleet(5)
        #expect(fleet.planned(Array(repeating: "big.example", count: 100)).plan == nil)
        #expect(
            fleet.planned(Array(repeating: "big.example", count: 101)).plan?.sessions.count == 2)
        fleet.accept(to: Array(repeating: "big.example", count: 1000))
        try fleet.rig.expectSound()
        #expect(fleet.rig.counts.leased == 10)
        fleet.deliver()
        #expect(fleet.delivered.allSatisfy { [100, 200, 300].contains($0) })
        #expect(fleet.rig.counts.messages == 0)
    }

    @Test func `added nodes take their part of a backlog`() {
        let fleet = Fleet(3)
        for node in 0..<3 { fleet.accept(600, at: node) }
        fleet.add(6)
        for _ in 0..<20 {
            fleet.deliver()
            fleet.rig.dispatch(rules: fleet.rules)
        }
        #expect(fleet.rig.counts.messages == 0)
        #expect(fleet.delivered[3...].allSatisfy { $0 >= 180 })
    }

    @Test func `waiting leases move to an idle address, and then stay`() throws {
        let fleet = Fleet(2, hasPool: true)
        fleet.accept(40)
        fleet.rig.assign(fleet.sessions[1], "big.example", to: "site")
        fleet.add(1, hasPool: true)
        #expect(fleet.move() == 8)
        #expect(fleet.leases[2] == 8)
        #expect(fleet.move() == 0)
        try fleet.rig.expectSound()
    }

    @Test(arguments: [(UInt32(2000), [0, 10]), (UInt32(12), [4, 6])])
    func `under shared limits leases leave only a node that lacks connections`(
        credit: UInt32, leases: [Int]
    ) {
        let fleet = Fleet(2, credit: credit)
        fleet.rules.spreading?.versions["n0"] = nil
        fleet.accept(10)
        fleet.rules.spreading?.versions["n0"] = 1
        #expect(fleet.move() == leases[0])
        #expect(fleet.leases == leases)
    }

    @Test(arguments: [1, 150])
    func `any amount of mail that waits for full nodes holds up no other`(domains: Int) throws {
        let fleet = Fleet(3, credit: 10)
        for number in 0..<600 { fleet.bind(to: number % 2, "d\(number / 2 % domains)") }
        for number in 0..<domains { fleet.rig.assign(fleet.sessions[0], "d\(number)", to: "site") }
        fleet.rig.wait(.seconds(1800))
        for _ in 0..<5 { fleet.bind(to: 2, "d0") }
        fleet.rig.wait(.seconds(1800))
        fleet.dispatch()
        #expect(fleet.leases == [10, 10, 5])
        try fleet.rig.expectSound()
        for _ in 0..<40 {
            fleet.deliver()
            fleet.dispatch(for: .seconds(1))
        }
        #expect(fleet.delivered == [300, 300, 5])
        let runs = fleet.rig.queue.core.turns.runEnds
        #expect(runs.isEmpty)
    }

    @Test(arguments: [(true, [80, 30]), (false, [160, 0])])
    func `bound mail leaves other addresses their part of the window`(
        hasPool: Bool, leases: [Int]
    ) throws {
        let fleet = Fleet(2, hasPool: hasPool)
        for _ in 0..<400 { fleet.bind(to: 0) }
        fleet.rig.wait(.seconds(1800))
        for _ in 0..<30 { fleet.bind(to: 1) }
        fleet.rig.wait(.seconds(1800))
        fleet.dispatch()
        #expect(fleet.leases == leases)
        try fleet.rig.expectSound()
    }

    @Test func `leases leave a node whose connections a reload has lowered`() {
        let fleet = Fleet(2)
        fleet.accept(10)
        fleet.rules.spreading?.nodeConnections = ["n0": 6, "n1": 6]
        #expect(fleet.move() == 4)
        #expect(fleet.leases == [4, 6])
    }

    @Test func `among nodes with many leases, one with unused connections takes more`() {
        let fleet = Fleet(2)
        fleet.rules.spreading?.nodeConnections = ["n0": 3, "n1": 3]
        fleet.accept(10)
        #expect(fleet.move() == 0)
        fleet.rules.spreading?.underused = ["n0"]
        #expect(fleet.move() == 4)
        #expect(fleet.leases == [7, 3])
        #expect(fleet.move() == 0)
    }

    @Test func `new mail goes to the node that holds a provider's only connection`() {
        let fleet = Fleet(2)
        fleet.rules.spreading?.connections["big.example"] = 1
        fleet.rules.spreading?.versions["n1"] = nil
        fleet.accept(3)
        fleet.rules.spreading?.versions["n1"] = 1
        fleet.accept(1)
        #expect(fleet.leases == [4, 0])
    }

    @Test func `a provider with one connection does not wait for a node that has none free`() {
        let fleet = Fleet(3, credit: 12)
        fleet.rules.spreading?.connections["big.example"] = 1
        fleet.accept(10)
        #expect(fleet.leases.sorted() == [0, 4, 6])
    }

    @Test(arguments: ["maildir:/srv/mail", "lmtp:unix:/run/lmtp"])
    func `mail for mailboxes stays on its node`(destination: String) {
        let fleet = Fleet(3)
        fleet.stream(300, to: destination)
        #expect(fleet.delivered == [0, 300, 0])
    }

    @Test func `a node that is unfit, or would send the mail another way, gets none`() {
        let fleet = Fleet(8, hasPool: true)
        fleet.add(1)
        fleet.rules.spreading?.leader = nil
        fleet.rules.spreading?.versions["n2"] = nil
        fleet.rules.spreading?.versions["n3"] = 2
        fleet.announce([], of: 4)
        fleet.announce(["2001:db8::1"], of: 5)
        fleet.rig.apply(Command(.drain(node: "n6", draining: true)))
        fleet.rig.pause(fleet.sessions[7], "big.example", from: "192.0.2.7", for: .seconds(60))
        fleet.stream(400)
        #expect(fleet.senders["big.example"] == [0, 1])
    }

    @Test func `a provider's mail goes to no more nodes than it allows connections`() {
        let fleet = Fleet(5)
        fleet.rules.spreading?.connections["big.example"] = 2
        fleet.stream(200)
        fleet.senders = [:]
        fleet.stream(800)
        #expect(fleet.senders["big.example"]?.count == 2)
    }

    @Test func `a plan survives the log, and the leader replaces a session that has closed`() throws
    {
        let fleet = Fleet(3)
        var message = fleet.planned(["one.example", "two.example"])
        message.plan = LeasePlan(
            partRecipients: 100, sessions: [fleet.sessions[0], fleet.sessions[2]])
        var writer = ByteWriter()
        message.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        let read = try Enqueue(at: FeatureLevel.placement, from: &reader)
        #expect(read == message)
        fleet.rig.send(fleet.sessions[2], .closeSession)
        fleet.rig.send(fleet.sessions[1], .enqueue(read))
        #expect(fleet.leases == [1, 0, 0])
        fleet.rig.dispatch(rules: fleet.rules)
        #expect(fleet.leases == [1, 1, 0])
    }
}
