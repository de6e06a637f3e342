// NodeChoiceTests.swift - the choice among the offers of a busy cluster's nodes.

import Testing

@testable import MailQueue

@Suite("The choice of a node") struct NodeChoiceTests {
    private func offers(of nodes: [UInt16]) -> [NodeOffer] {
        nodes.indices.map { NodeOffer(session: $0, node: nodes[$0]) }
    }

    @Test func `destinations keep their home nodes when a restart reorders the sessions`() {
        for key in UInt64(0)..<20 {
            let choice = NodeChoice(spreads: true, isBusy: true, homeKey: key)
            let before = choice.best(of: self.offers(of: [0, 1, 2, 3]))?.node
            let after = choice.best(of: self.offers(of: [1, 2, 3, 0]))?.node
            #expect(before != nil)
            #expect(before == after)
        }
    }

    @Test func `a retry leaves an overloaded node although another node is far busier`() {
        let choice = NodeChoice(spreads: true, isBusy: true)
        var offers = self.offers(of: [0, 1, 2])
        offers[0].load = 3000
        offers[1].affinity = .leasedLast
        #expect(choice.best(of: offers)?.node == 1)
        offers[1].load = 700
        #expect(choice.best(of: offers)?.node == 2)
    }
}
