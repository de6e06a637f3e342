// ConnectionReserveTests.swift - who gets a node's last connections.

import Primitives
import Testing

@testable import Delivery

@Suite("The reserve of connections") struct ConnectionReserveTests {
    @Test func `stalled bulk mail leaves connections for its own sender and for others`() {
        var reserve = ConnectionReserve()
        let (shop, bank): (UInt64, UInt64) = (2, 4)
        var used = 0
        var taken: [Int] = []
        for party in [shop | ConnectionReserve.bulkBit, shop, bank] {
            let before = used
            for _ in 0..<1000 {
                let share = ConnectionReserve.share(of: 1000, used: used)
                guard share.admits(1, to: reserve.holding(of: party)) else { break }
                reserve.add(1, to: party)
                used += 1
            }
            taken.append(used - before)
        }
        #expect(taken[0] >= 900)
        #expect(taken[1] >= 10)
        #expect(taken[2] >= 30)
    }

    @Test func `the accounts of a platform leave connections for another account`() {
        var reserve = ConnectionReserve()
        var used = 0
        func fill(_ party: UInt64) -> Int {
            let before = used
            for _ in 0..<1000 {
                let share = ConnectionReserve.share(of: 1000, used: used)
                guard share.admits(1, to: reserve.holding(of: party)) else { break }
                reserve.add(1, to: party)
                used += 1
            }
            return used - before
        }
        let platform: UInt64 = 7 << ConnectionReserve.platformShift
        var taken: [Int] = []
        for number in UInt64(1)...200 { taken.append(fill(platform | number << 1)) }
        let bank = fill(2)
        #expect(taken[0] >= 900)
        #expect(taken[1] >= 10)
        #expect(bank >= 15)
    }
}
