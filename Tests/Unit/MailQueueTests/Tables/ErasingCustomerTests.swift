// ErasingCustomerTests.swift - the limits on the erasures of platforms and accounts.

import Primitives
import Testing

@testable import QueueModel

@Suite struct ErasingCustomerTests {
    private let mall = ErasingCustomer(platform: "mall", .platform("mall"))
    private let shop = AccountScope.Holder.account(.customer("shop", createdIndex: 7))

    /// Whether `customer` is refused after the platform has erased addresses in its shop.
    private func isRefused(_ customer: ErasingCustomer, requests: Int, of size: Int) -> Bool {
        let text = ErasingCustomer(platform: "mall", self.shop).text
        let person = Person("dana@example.org", account: text)
        var row = HistoryErasure(person, key: AddressKey(1, 2), searchKey: nil)
        var rows: [HistoryErasure] = []
        for number in 0..<requests * size {
            row.place = number % size
            rows.append(row)
        }
        return customer.excess(erasing: 1, unfinished: [], finished: rows, at: .zero) != nil
    }

    @Test func `each limit counts only the erasures that the customer has asked for`() {
        #expect(!self.isRefused(self.mall, requests: 119, of: 2))
        #expect(self.isRefused(self.mall, requests: 120, of: 2))
        #expect(!self.isRefused(self.mall, requests: 11, of: 909))
        #expect(self.isRefused(self.mall, requests: 10, of: 1000))
        #expect(!self.isRefused(ErasingCustomer(platform: nil, self.shop), requests: 120, of: 100))
    }

    @Test func `a crowded table still admits a small customer`() {
        #expect(!self.isRefused(ErasingCustomer(platform: nil, self.shop), requests: 50, of: 1000))
    }
}
