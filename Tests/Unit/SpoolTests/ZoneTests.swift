// ZoneTests.swift - placement and repair over zones. A node's zone is the first letter of its name.

import Primitives
import Spool
import Testing

private func holder(_ node: String) -> Holder {
    Holder(node: node, incarnation: Incarnation(raw: 1))
}
private let (a1, a2, b1, b2) = (holder("a1"), holder("a2"), holder("b1"), holder("b2"))
private let (c1, c2) = (holder("c1"), holder("c2"))
private let all = [a1, a2, b1, b2, c1, c2]
private let zones = ZoneMap(
    Dictionary(uniqueKeysWithValues: all.map { ($0.node, String($0.node.prefix(1))) }))
private func at(_ milliseconds: Int) -> Instant { .zero + .milliseconds(milliseconds) }

private func streams(_ holders: Holder...) -> [BodyPlacement.Action] {
    holders.map { .stream(to: $0, from: 0) }
}

@Suite("Placement over zones (14)")
struct ZonePlacementTests {
    /// A whole body on a1, which has synced it, and the first actions.
    private func begin(
        _ copies: Int, _ candidates: [Holder], lastResorts: [Holder] = []
    ) -> (BodyPlacement, [BodyPlacement.Action]) {
        var body = BodyPlacement(
            copies: copies, own: a1, candidates: candidates, zones: zones, lastResorts: lastResorts)
        let actions = body.start(now: at(0)) + body.ended(now: at(0)) + body.confirmed(a1)
        return (body, actions)
    }

    @Test func `each copy goes to a zone of its own while there is one`() {
        #expect(self.begin(2, [a2, b1, c1]).1 == streams(b1))
        #expect(self.begin(3, [a2, b1, b2, c1]).1 == streams(b1, c1))
        #expect(self.begin(3, [a2, b1, b2]).1 == streams(b1, a2))
        #expect(self.begin(2, [a2]).1 == streams(a2))
    }

    @Test func `one zone is no zone, and a node without one shares none`() {
        #expect(ZoneMap(["a1": "a", "a2": "a"]).isEmpty)
        #expect(zones.span([a1, a2, holder("x"), holder("y")], atMost: 9) == 3)
        #expect(self.begin(2, [a2, holder("x"), b1]).1 == streams(holder("x")))
    }

    @Test func `a slow peer is joined from a third zone, then from its own`() {
        var (body, _) = self.begin(2, [a2, b1, b2, c1])
        #expect(body.tick(now: at(500)) == streams(c1))
        #expect(body.tick(now: at(1000)) == streams(b2))
        #expect(body.confirmed(b2) == [.abandon(b1), .abandon(c1), .placed([a1, b2])])
    }

    @Test func `two copies in one zone wait for a slow zone, and one of them is left out`() {
        var (body, _) = self.begin(2, [a2, b1])
        #expect(body.tick(now: at(500)) == streams(a2))
        #expect(body.confirmed(a2) == [])
        #expect(body.confirmed(b1) == [.placed([a1, b1])])
    }

    @Test func `a silent zone is given up after 3 s, and not sooner`() {
        var (body, _) = self.begin(2, [a2, b1])
        _ = body.tick(now: at(500)) + body.confirmed(a2)
        #expect(body.wake == at(3000) && body.tick(now: at(2999)) == [])
        #expect(body.tick(now: at(3000)) == [.abandon(b1), .placed([a1, a2])])
        #expect(body.silent == [b1])
    }

    @Test func `a zone that is down or refuses is not waited for, but a full link is`() {
        var (down, _) = self.begin(2, [a2, b1])
        _ = down.tick(now: at(500)) + down.confirmed(a2)
        #expect(down.lost(b1, .link, now: at(600)) == [.placed([a1, a2])])
        var (full, _) = self.begin(2, [a2, b1])
        var busy = full
        #expect(full.refused(b1, now: at(1)) == streams(a2))
        #expect(full.confirmed(a2) == [.placed([a1, a2])])
        #expect(busy.refused(b1, isBusy: true, now: at(1)) == streams(a2))
        #expect(busy.confirmed(a2) == [] && busy.joined(b1, now: at(2)) == streams(b1))
        #expect(busy.confirmed(b1) == [.placed([a1, b1])])
    }

    @Test func `a last resort gets no copy for the sake of its zone`() {
        var (body, first) = self.begin(2, [a2, b1], lastResorts: [b1])
        #expect(first == streams(a2) && body.confirmed(a2) == [.placed([a1, a2])])
        #expect(self.begin(2, [b1], lastResorts: [b1]).1 == streams(b1))
    }
}

@Suite("Repair over zones (14)")
struct ZoneRepairTests {
    private func planner(_ own: Holder) -> RepairPlanner {
        var planner = RepairPlanner(own: own)
        planner.zones = zones
        return planner
    }

    private func members(down: [Holder] = []) -> [BodyPeer] {
        all.map { BodyPeer(holder: $0, isUp: !down.contains($0)) }
    }

    private func short(_ number: Int, _ holders: [Holder], bytes: UInt64 = 100) -> BodyShortage {
        let id = Primitives.QueueID(session: SessionID(raw: 4), sequence: UInt64(number))
        return BodyShortage(message: id, storedBytes: bytes, holders: holders)
    }

    private func repairers(
        of shortage: BodyShortage, copies: Int, down: [Holder] = []
    ) -> [String] {
        all.filter { own in
            var planner = self.planner(own)
            return !planner.plan(
                [shortage], members: self.members(down: down), absent: down, copies: copies,
                isLeader: false, now: .zero
            ).isEmpty
        }.map { zones[$0.node] ?? "" }
    }

    private func spreaders(_ holders: [Holder], copies: Int = 2, down: [Holder] = []) -> [String] {
        all.filter {
            self.planner($0)
                .spreads(holders, members: self.members(down: down), absent: [], copies: copies)
        }.map { zones[$0.node] ?? "" }
    }

    @Test func `a missing copy is made in a new zone if one is up`() {
        for number in 1...50 {
            #expect(self.repairers(of: self.short(number, [a1]), copies: 3) == ["b", "c"])
            let half = self.short(number, [a1, b1])
            #expect(self.repairers(of: half, copies: 2, down: [b1, b2]) == ["c"])
            #expect(self.repairers(of: half, copies: 2, down: [b1, b2, c1, c2]) == ["a"])
        }
    }

    @Test func `one node adds a zone, if that is needed and possible`() {
        #expect(self.spreaders([a1, a2], down: [b1, b2]) == ["c"])
        #expect(self.spreaders([a1, a2, b1], copies: 3) == ["c"])
        #expect(self.spreaders([a1, a2]).count == 1)
        #expect(self.spreaders([a1, b1]) == [])
        #expect(self.spreaders([a1], copies: 1) == [])
        #expect(self.spreaders([a1, a2], down: [a1, a2]) == [])
        #expect(self.spreaders([a1, a2], down: [b1, b2, c1, c2]) == [])
    }

    @Test(arguments: [(UInt64(100), 250), (1 << 20, 8)])
    func `spreading keeps its rate, and leaves room for repairs`(bytes: UInt64, perSecond: Int) {
        var planner = self.planner(b1)
        let narrow = (1...20).map { self.short($0, [a1, a2], bytes: bytes) }
        func copied(at now: Instant) -> Int {
            (0..<100).reduce(0) { count, _ in
                let started = planner.spread(narrow, members: self.members(), now: now).count
                #expect(started <= RepairPlanner.copiesInFlightMax / 2)
                for message in planner.underWay { planner.settled(message) }
                return count + started
            }
        }
        #expect(copied(at: at(60_000)) == perSecond)
        #expect(copied(at: at(60_500)) == perSecond / 2)
    }
}
