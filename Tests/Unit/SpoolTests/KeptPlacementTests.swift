import Primitives
import Spool
import Testing

@Suite struct KeptPlacementTests {
    private let all = ["a", "b", "c"].map { Holder(node: $0, incarnation: Incarnation(raw: 1)) }

    private func takers(_ placement: KeptPlacement, _ holders: [Int], roomy: Int = 3) -> [String] {
        placement.takers(
            of: QueueID(session: SessionID(raw: 1), sequence: 1),
            holders: holders.map { self.all[$0] }, roomy: Array(self.all.prefix(roomy))
        ).map(\.node)
    }

    @Test func `a copy needs a shortage, a source and room`() {
        let placement = KeptPlacement(copies: 2)
        #expect(self.takers(placement, [0, 1]).isEmpty)
        #expect(self.takers(placement, []).isEmpty)
        #expect(self.takers(placement, [0], roomy: 1).isEmpty)
        #expect(self.takers(placement, [0]).count == 1)
    }

    @Test func `a leaving member's copy does not count`() {
        #expect(self.takers(KeptPlacement(copies: 2, leaving: [self.all[1]]), [0, 1]) == ["c"])
    }

    @Test(arguments: ["b", "c"]) func `another zone is preferred`(far: String) {
        var zones = ["a": "east", "b": "east", "c": "east"]
        zones[far] = "west"
        #expect(self.takers(KeptPlacement(copies: 2, zones: ZoneMap(zones)), [0]) == [far])
    }
}
