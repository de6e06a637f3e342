import MailQueue
import Primitives
import QueueModel
import Spool
import TestSupport
import Testing

@testable import Replication

@Suite("Shares of a destination's connections")
struct ShareTests {
    private let start = Instant.zero + .seconds(1000)
    private let a = ConnectionQuotaAllocator.Participant(
        session: SessionID(raw: 1), disk: Self.disk("a"))
    private let b = ConnectionQuotaAllocator.Participant(
        session: SessionID(raw: 2), disk: Self.disk("b"))
    private let c = ConnectionQuotaAllocator.Participant(
        session: SessionID(raw: 3), disk: Self.disk("c"))

    private static func disk(_ name: String) -> Holder {
        Holder(node: NodeName(name), incarnation: Incarnation(raw: 1))
    }

    private static func disks(_ names: [String]) -> [Holder] { names.map { Self.disk($0) } }

    private func renewal(
        _ participant: ConnectionQuotaAllocator.Participant, _ number: Int, allocation: UInt64 = 0,
        base: UInt32 = 0,
        baseOpen: UInt32 = 0, shares: [HeldShare] = []
    ) -> Renewal {
        Renewal(
            session: participant.session, sentAt: self.start + .milliseconds(number), term: 5,
            allocation: allocation,
            base: base, baseOpen: baseOpen, shares: shares)
    }

    private func table(
        _ allocator: inout ConnectionQuotaAllocator,
        _ participant: ConnectionQuotaAllocator.Participant,
        _ after: Duration = .zero
    ) -> ConnectionQuotaTable? {
        allocator.allocate(to: participant.session, now: self.start + after)?.table
    }

    /// Three nodes, heard once, of which each holds its base.
    private func settled(limit: UInt32) -> ConnectionQuotaAllocator {
        var allocator = ConnectionQuotaAllocator()
        let participants = [self.a, self.b, self.c]
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b", "c"]), now: self.start)
        for participant in participants {
            allocator.receiveReport(self.renewal(participant, 1), now: self.start)
        }
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b", "c"]), now: self.start)
        allocator.plan(limit: limit, [], now: self.start)
        for participant in participants {
            guard let (number, table) = allocator.allocate(to: participant.session, now: self.start)
            else {
                continue
            }
            allocator.receiveReport(
                self.renewal(participant, 2, allocation: number, base: table.base), now: self.start)
        }
        return allocator
    }

    private func leases(_ counts: [(ConnectionQuotaAllocator.Participant, UInt32)]) -> [LeaseCount]
    {
        counts.map {
            LeaseCount(destination: "x.test", session: $0.0.session, leases: $0.1)
        }
    }

    @Test func `each has an even part of every destination before any mail is there`() {
        var allocator = ConnectionQuotaAllocator()
        let participants = [self.a, self.b, self.c]
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b", "c"]), now: self.start)
        for participant in participants {
            allocator.receiveReport(self.renewal(participant, 1), now: self.start)
        }
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b", "c"]), now: self.start)
        allocator.plan(limit: 20, [], now: self.start)
        for participant in participants {
            let allocated = self.table(&allocator, participant)
            #expect(allocated == ConnectionQuotaTable(base: 6))
        }
    }

    @Test func `a new leader raises nothing until all are heard, or their time is over`() {
        var allocator = ConnectionQuotaAllocator()
        let participants = [self.a, self.b]
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b", "c"]), now: self.start)
        for participant in participants {
            allocator.receiveReport(self.renewal(participant, 1, base: 6), now: self.start)
        }
        allocator.plan(limit: 20, [], now: self.start)
        // C closed under the leader before: it may have connections open.
        let dealt1 = self.table(&allocator, self.a)
        #expect(dealt1 == nil)
        let end = SessionTiming().leaderEnd
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b", "c"]), now: self.start + end)
        let dealt2 = self.table(&allocator, self.a, end)
        #expect(dealt2 == ConnectionQuotaTable(base: 10))
    }

    @Test func `a session that is open and was not heard may hold anything`() {
        var allocator = ConnectionQuotaAllocator()
        let participants = [self.a, self.b]
        allocator.updateParticipants(
            term: 5, participants, disks: Self.disks(["a", "b"]), now: self.start)
        allocator.receiveReport(self.renewal(self.a, 1, base: 1), now: self.start)
        allocator.plan(limit: 20, [], now: self.start)
        let dealt3 = self.table(&allocator, self.a, .seconds(60))
        #expect(dealt3 == nil)
    }

    @Test func `lowered first, raised elsewhere when no more is open`() {
        var allocator = self.settled(limit: 21)
        let wanted = self.leases([(self.a, 100), (self.b, 2)])
        allocator.plan(limit: 21, wanted, now: self.start)
        // A gets all but what B needs and C's one; nothing is left above the others' sevens yet.
        let first = self.table(&allocator, self.a)
        #expect(first?.share(of: "x.test") == 7 && first?.base == 7)
        let lowered = self.table(&allocator, self.c)
        #expect(lowered?.share(of: "x.test") == 1)
        allocator.receiveReport(self.renewal(self.a, 3, allocation: 2, base: 7), now: self.start)
        let dealt4 = self.table(&allocator, self.a)
        #expect(dealt4 == nil)
        // C has the table, and five connections still open.
        let open = HeldShare(destination: "x.test", share: 1, open: 5)
        allocator.receiveReport(
            self.renewal(self.c, 3, allocation: 2, base: 7, shares: [open]), now: self.start)
        let dealt5 = self.table(&allocator, self.a)
        #expect(dealt5?.share(of: "x.test") == 9)
        allocator.receiveReport(self.renewal(self.a, 4, allocation: 3, base: 7), now: self.start)
        allocator.receiveReport(self.renewal(self.c, 4, allocation: 2, base: 7), now: self.start)
        let dealt6 = self.table(&allocator, self.a)
        #expect(dealt6?.share(of: "x.test") == 13)
    }

    @Test(arguments: [(1, 0), (2, 1)])
    func `a node at its own limit lends the share that it cannot use`(limit: Int, kept: Int) {
        var allocator = self.settled(limit: 3)
        let wanted = self.leases([(self.a, 5), (self.b, 5), (self.c, 5)])
        allocator.plan(limit: 3, wanted, now: self.start)
        var counter = ConnectionQuotaCounter()
        counter.use(self.table(&allocator, self.a) ?? ConnectionQuotaTable())
        let isOpen = counter.acquire("other.test")
        #expect(isOpen)
        let rows = counter.report(isFull: false, nodeLimit: limit).rows
        let later = self.start + ShareTiming.quiet
        allocator.receiveReport(
            self.renewal(self.a, 3, allocation: 2, base: 1, baseOpen: 1, shares: rows), now: later)
        allocator.plan(limit: 3, wanted, now: later)
        if let next = self.table(&allocator, self.a, ShareTiming.quiet) { counter.use(next) }
        #expect(Int(counter.share(of: "x.test")) == kept)
    }

    @Test func `connections to a named provider count towards the limit of the node`() {
        var counter = ConnectionQuotaCounter()
        counter.restore(["@google|": 2, "x.test": 1])
        #expect(counter.total == 3)
    }

    @Test func `a table goes again until the node says that it holds`() {
        var allocator = self.settled(limit: 21)
        allocator.plan(limit: 21, self.leases([(self.a, 100)]), now: self.start)
        let first = allocator.allocate(to: self.b.session, now: self.start)
        allocator.receiveReport(self.renewal(self.b, 3, allocation: 1, base: 7), now: self.start)
        let again = allocator.allocate(to: self.b.session, now: self.start)
        #expect(first?.number == 2 && again?.number == 2 && first?.table == again?.table)
        // What it said before it had the table proves nothing, however late it comes.
        allocator.receiveReport(self.renewal(self.b, 2, allocation: 2, base: 7), now: self.start)
        let dealt7 = allocator.allocate(to: self.b.session, now: self.start)
        #expect(dealt7?.number == 2)
    }

    @Test func `with fewer connections than nodes, the first that asks has one at once`() {
        var allocator = self.settled(limit: 2)
        allocator.plan(limit: 2, self.leases([(self.b, 1)]), now: self.start)
        let dealt8 = self.table(&allocator, self.b)
        #expect(dealt8?.share(of: "x.test") == 1)
        let dealt9 = self.table(&allocator, self.a)
        #expect(dealt9?.share(of: "x.test") == 0)
    }

    @Test(arguments: [UInt32(2), 21])
    func `work that no lease names gets its connections by a request`(limit: UInt32) {
        var allocator = self.settled(limit: limit)
        var counter = ConnectionQuotaCounter()
        let base = limit / 3
        counter.use(ConnectionQuotaTable(base: base))
        counter.request(for: "new.test")
        // With a base of 0 no table was dealt yet.
        let allocation: UInt64 = base == 0 ? 0 : 1
        let report = counter.report(isFull: allocation == 0)
        #expect(report.rows == [HeldShare(destination: "new.test", share: base, open: 0)])
        allocator.receiveReport(
            self.renewal(self.b, 3, allocation: allocation, base: base, shares: report.rows),
            now: self.start)
        allocator.plan(limit: limit, [], now: self.start)
        // Of what the others hold nothing is given before they have let go of it.
        let lowered = [self.table(&allocator, self.a), self.table(&allocator, self.c)]
        #expect(lowered.map { $0?.share(of: "new.test") } == (base == 0 ? [0, 0] : [1, 1]))
        if base > 0 {
            for participant in [self.a, self.c] {
                allocator.receiveReport(
                    self.renewal(participant, 3, allocation: 2, base: base), now: self.start)
            }
        }
        let raised = self.table(&allocator, self.b)
        #expect(raised?.share(of: "new.test") == (base == 0 ? 2 : 19))
        let next = counter.report(isFull: false)
        #expect(next.rows.isEmpty, "a wish is said once")
    }

    @Test func `a request that is not repeated is forgotten`() {
        var allocator = self.settled(limit: 21)
        let request = HeldShare(destination: "new.test", share: 7, open: 7)
        allocator.receiveReport(
            self.renewal(self.b, 3, allocation: 1, base: 7, shares: [request]), now: self.start)
        allocator.plan(limit: 21, [], now: self.start)
        #expect(allocator.destinations == ["new.test"])
        for participant in [self.a, self.b, self.c] {
            guard let allocated = allocator.allocate(to: participant.session, now: self.start)
            else { continue }
            allocator.receiveReport(
                self.renewal(participant, 4, allocation: allocated.number, base: 7), now: self.start
            )
        }
        let quiet = self.start + ShareTiming.quiet
        allocator.plan(limit: 21, [], now: quiet)
        #expect(allocator.destinations == ["new.test"])
        // Everybody goes back to the base, then the row goes.
        for step in 1...3 {
            let now = quiet + ShareTiming.quiet * step
            allocator.plan(limit: 21, [], now: now)
            for participant in [self.a, self.b, self.c] {
                guard let allocated = allocator.allocate(to: participant.session, now: now) else {
                    continue
                }
                allocator.receiveReport(
                    self.renewal(participant, 4 + step, allocation: allocated.number, base: 7),
                    now: now)
            }
        }
        #expect(allocator.destinations.isEmpty)
    }

    @Test func `what a closed session had is free when nothing of it can be open`() {
        var allocator = self.settled(limit: 21)
        let participants = [self.a, self.b]
        let disks = Self.disks(["a", "b", "c"])
        allocator.updateParticipants(term: 5, participants, disks: disks, now: self.start)
        allocator.plan(limit: 21, [], now: self.start)
        let dealt10 = self.table(&allocator, self.a)
        #expect(dealt10 == nil)
        let end = SessionTiming().leaderEnd
        allocator.updateParticipants(
            term: 5, participants, disks: disks, now: self.start + end - .milliseconds(1))
        let dealt11 = self.table(&allocator, self.a, end)
        #expect(dealt11 == nil)
        allocator.updateParticipants(term: 5, participants, disks: disks, now: self.start + end)
        let dealt12 = self.table(&allocator, self.a, end)
        #expect(dealt12 == ConnectionQuotaTable(base: 10))
    }

    @Test func `a node that starts again has nothing open, and its part at once`() {
        var allocator = self.settled(limit: 21)
        let next = ConnectionQuotaAllocator.Participant(
            session: SessionID(raw: 9), disk: Self.disk("c"))
        allocator.updateParticipants(
            term: 5, [self.a, self.b, next], disks: Self.disks(["a", "b", "c"]), now: self.start)
        allocator.receiveReport(self.renewal(next, 5), now: self.start)
        allocator.plan(limit: 21, [], now: self.start)
        let dealt13 = self.table(&allocator, next)
        #expect(dealt13 == ConnectionQuotaTable(base: 7))
    }

    @Test func `a table of a leader before the one that was asked is not taken`() {
        var holder = ConnectionQuotaClient()
        var held = holder.ask(self.a.session, term: 5)
        #expect(held == 0)
        let answer = RenewalAnswer(
            session: self.a.session, sentAt: self.start, term: 5, allocation: 1, base: 7)
        var isTaken = holder.adopt(answer, SessionTiming(), now: self.start)
        #expect(isTaken && holder.table.base == 7)
        held = holder.ask(self.a.session, term: 5)
        #expect(held == 1)
        held = holder.ask(self.a.session, term: 6)
        #expect(held == 0)
        var late = answer
        late.allocation = 2
        late.base = 20
        isTaken = holder.adopt(late, SessionTiming(), now: self.start)
        #expect(!isTaken && holder.table.base == 7)
    }

    @Test func `a table that was asked for too long ago is not taken`() {
        var holder = ConnectionQuotaClient()
        _ = holder.ask(self.a.session, term: 5)
        let answer = RenewalAnswer(
            session: self.a.session, sentAt: self.start, term: 5, allocation: 1, base: 7)
        let timing = SessionTiming()
        let isTakenLate = holder.adopt(answer, timing, now: self.start + timing.holderTimeout)
        let isTaken = holder.adopt(answer, SessionTiming(), now: self.start + .milliseconds(3799))
        #expect(!isTakenLate && isTaken)
    }

    @Test func `rows out of their order are a peer's mistake`() {
        let rows = ["b", "a"].map { HeldShare(destination: $0, share: 1, open: 0) }
        var allocator = self.settled(limit: 21)
        allocator.receiveReport(
            self.renewal(self.a, 5, allocation: 1, shares: rows), now: self.start)
        allocator.receiveReport(self.renewal(self.a, 6, allocation: 99), now: self.start)
        #expect(allocator.refused == 2)
    }

    @Test func `what is dealt by leases sums up to the limit`() {
        #expect(ConnectionQuotaPlan.targets(limit: 20, leases: [100, 0, 0]) == [18, 1, 1])
        #expect(ConnectionQuotaPlan.targets(limit: 20, leases: [3, 2, 0]) == [3, 2, 1])
        #expect(ConnectionQuotaPlan.targets(limit: 20, leases: [100, 100, 100]) == [7, 7, 6])
        #expect(ConnectionQuotaPlan.targets(limit: 1, leases: [2, 5, 5]) == [0, 1, 0])
        var dice = Generator(seed: 3)
        for _ in 0..<Campaign.size(short: 2000, long: 20_000) {
            let count = 1 + dice.below(9)
            let limit = UInt32(1 + dice.below(40))
            let leases = (0..<count).map { _ in UInt32(dice.below(3) * dice.below(50)) }
            let targets = ConnectionQuotaPlan.targets(limit: limit, leases: leases)
            #expect(targets.reduce(0, +) <= limit)
            var shares = (0..<count).map { _ in UInt32(dice.below(10)) }
            for _ in 0..<4 {
                shares = ConnectionQuotaPlan.moved(limit: limit, leases: leases, shares: shares)
            }
            #expect(shares.reduce(0, +) <= limit)
            // Nobody with work is without, while there is one for each.
            if count <= limit { #expect(zip(shares, leases).allSatisfy { $0 > 0 || $1 == 0 }) }
        }
    }

    @Test func `steady sessions lend what they do not use, and only what is needed`() {
        func moved(_ leases: [UInt32], _ shares: [UInt32], steady: [Int]) -> [UInt32] {
            ConnectionQuotaPlan.moved(limit: 20, leases: leases, shares: shares, steady: steady)
        }
        #expect(moved([100, 0, 0], [18, 1, 1], steady: [2]) == [19, 1, 0])
        #expect(moved([18, 0, 0], [20, 0, 0], steady: [1, 2]) == [18, 1, 1])
        #expect(moved([11, 3], [10, 10], steady: []) == [10, 10])
        #expect(moved([11, 3], [10, 10], steady: [1]) == [11, 9])
        #expect(moved([55, 45], [10, 10], steady: [0, 1]) == [10, 10])
    }

    // MARK: The model.

    @Test func `the limit holds whatever is lost, late, killed or elected`() {
        var raised = 0
        let seeds = 120
        for seed in 0..<seeds {
            var dice = Generator(seed: UInt64(seed))
            var world = ShareWorld(
                2 + dice.below(4), limit: UInt32(1 + dice.below(24)), seed: UInt64(seed))
            world.elect(0)
            world.hasFaults = true
            world.run(.seconds(60))
            #expect(world.violations == 0, "seed \(seed)")
            if world.fullest == world.limit { raised += 1 }
            if world.violations > 0 { return }
        }
        // The limit was not kept by giving nothing.
        #expect(raised > seeds / 2)
    }

    @Test func `when all is quiet again, work has what the limit leaves`() {
        for seed in 0..<Campaign.size(short: 5, long: 20) {
            var world = ShareWorld(3, limit: 20, seed: UInt64(seed))
            world.limitMax = 20
            world.elect(0)
            world.hasFaults = true
            world.run(.seconds(20))
            world.hasFaults = false
            world.lossPermille = 0
            world.delayMax = 30
            for place in 0..<3 {
                world.members[place].isUp = true
                world.members[place].leases = place == 1 ? ["x.test": 100] : [:]
            }
            world.elect(2)
            world.run(.seconds(40))
            #expect(world.shares("x.test") == [0, 20, 0], "seed \(seed)")
            #expect(world.shares("other.test") == [6, 6, 6], "seed \(seed)")
            // A node that has lent its connection gets it back for its first message.
            world.members[0].leases = ["x.test": 1]
            world.run(.seconds(4))
            #expect(world.shares("x.test") == [1, 19, 0], "seed \(seed)")
            #expect(world.violations == 0)
            // Work that has ended leaves nothing behind.
            world.members[0].leases = [:]
            world.members[1].leases = [:]
            world.run(.seconds(15))
            #expect(world.members[0].holder.table == ConnectionQuotaTable(base: 6), "seed \(seed)")
        }
    }

    @Test func `a message of a destination that nobody has a part of waits for one renewal`() {
        var world = ShareWorld(3, limit: 2, seed: 1)
        world.elect(0)
        world.run(.seconds(12))
        #expect(world.shares("x.test") == [0, 0, 0])
        world.members[1].leases = ["x.test": 1]
        world.run(LeaseClock.renewal + .milliseconds(100))
        #expect(world.shares("x.test")[1] == 1)
    }
}
