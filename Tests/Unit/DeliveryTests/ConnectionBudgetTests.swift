// ConnectionBudgetTests.swift - how the loops of a node share its connections.

import Testing

@testable import Delivery

@Suite("The budget of connections") struct ConnectionBudgetTests {
    private typealias Demand = ConnectionBudget.Demand
    private let shop: UInt64 = 2
    private let bank: UInt64 = 4

    private func fill(_ budget: ConnectionBudget, for party: UInt64) -> Int {
        (0..<2000).count { _ in budget.take(for: [party]) != nil }
    }

    @Test(arguments: [1, 7]) func `the number of loops changes no limit`(loops: Int) {
        let budget = ConnectionBudget(limit: 20, loops: loops)
        #expect(self.fill(budget, for: self.shop) == 19)
        #expect(budget.firstAdmitted(of: [self.shop, self.shop, self.bank]) == self.bank)
        #expect(self.fill(budget, for: self.bank) == 1)
        #expect(budget.take(for: [6]) == nil)
    }

    @Test func `a free slot is reserved for the starved destination of another loop`() {
        let budget = ConnectionBudget(limit: 2, loops: 3)
        let starved = Demand(starvedParty: self.bank, isWaiting: true)
        #expect(self.fill(budget, for: self.shop) == 2)
        #expect(!budget.isStarving)
        #expect(budget.nextTurn(after: starved, of: 2) == nil)
        #expect(budget.isStarving)
        budget.giveBack(of: self.shop)
        #expect(budget.nextTurn(after: Demand(isWaiting: true), of: 1) == .starved(place: 2))
        #expect(budget.take(for: [self.shop]) == nil)
        #expect(budget.take(for: [self.bank], isReserved: true) == self.bank)
        #expect(budget.nextTurn(after: Demand(), of: 2) == nil)
        #expect(!budget.isStarving)
    }

    @Test func `a loop gets a slot that was freed before it reported its demand`() {
        let budget = ConnectionBudget(limit: 1, loops: 2)
        #expect(self.fill(budget, for: self.shop) == 1)
        budget.giveBack(of: self.shop)
        #expect(budget.nextTurn(after: Demand(), of: 0) == nil)
        #expect(budget.nextTurn(after: Demand(isWaiting: true), of: 1) == .waiting(place: 1))
    }

    @Test func `starved loops take turns, also with an unused reservation`() {
        let budget = ConnectionBudget(limit: 1, loops: 3)
        let starved = Demand(starvedParty: self.bank, isWaiting: true)
        #expect(self.fill(budget, for: self.shop) == 1)
        for place in 0..<3 { #expect(budget.nextTurn(after: starved, of: place) == nil) }
        budget.giveBack(of: self.shop)
        for place in [1, 2, 0, 1] {
            #expect(budget.nextTurn(after: starved, of: 0) == .starved(place: place))
            budget.cancelReservation()
        }
    }

    @Test func `the reserve is not offered to the largest owner`() {
        let budget = ConnectionBudget(limit: 20, loops: 3)
        #expect(self.fill(budget, for: self.shop) == 19)
        let large = Demand(starvedParty: self.shop, isWaiting: true)
        let small = Demand(starvedParty: self.bank, isWaiting: true)
        #expect(budget.nextTurn(after: large, of: 1) == nil)
        #expect(budget.nextTurn(after: small, of: 2) == .starved(place: 2))
    }

    @Test func `a new limit counts the open connections`() {
        let budget = ConnectionBudget(limit: 3, loops: 2)
        #expect(self.fill(budget, for: self.shop) == 3)
        budget.use(limit: 2)
        budget.giveBack(of: self.shop)
        #expect(budget.take(for: [self.bank]) == nil)
        budget.use(limit: 5)
        #expect(self.fill(budget, for: self.shop) == 3)
    }
}
