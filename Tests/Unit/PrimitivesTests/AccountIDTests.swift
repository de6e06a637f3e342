// AccountIDTests.swift - which ids are the same account, and how an id is stored.

import Primitives
import Testing

@Suite("Account ids") struct AccountIDTests {
    private static let kinds: [AccountID] = [
        .noAccount, .own("shop"), .customer("shop", createdIndex: 1),
    ]

    @Test func `an account differs from every other one of its name`() {
        let shop = AccountID(name: "shop", createdIndex: 7)
        #expect(shop == .customer("shop", createdIndex: 7))
        #expect(shop != .customer("shop", createdIndex: 8))
        #expect(shop != .own("shop"))
    }

    @Test func `accounts that one log entry has created differ`() {
        #expect(AccountID(name: "shop", createdIndex: 7) != .customer("club", createdIndex: 7))
    }

    @Test func `only a customer has an index and a customer name`() {
        #expect(Self.kinds.map(\.isCustomer) == [false, false, true])
        #expect(Self.kinds.map(\.createdIndex) == [nil, nil, 1])
        #expect(Self.kinds.map(\.customerName) == [nil, nil, "shop"])
    }

    @Test func `a missing name is stored as empty, and a missing index as 0`() {
        #expect(Self.kinds.map(\.name) == ["", "shop", "shop"])
        #expect(Self.kinds.map(\.storedIndex) == [0, 0, 1])
    }

    @Test func `each kind is read back from its parts`() {
        for id in Self.kinds {
            #expect(AccountID(name: id.name, createdIndex: id.createdIndex) == id)
            #expect(AccountID(name: id.name, storedIndex: id.storedIndex) == id)
        }
    }

    @Test func `damaged parts do not turn a customer into another kind`() {
        #expect(AccountID(name: "", storedIndex: 7) == .customer("", createdIndex: 7))
        #expect(AccountID(name: "shop", createdIndex: 0) == .customer("shop", createdIndex: 0))
    }
}
