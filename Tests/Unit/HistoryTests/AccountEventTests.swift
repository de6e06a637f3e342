// AccountEventTests.swift - whose events a filter passes, for an account and for an operator.

import Primitives
import QueueModel
import Testing

@testable import History

@Suite("Events of an account") struct AccountEventTests {
    private static let shop = AccountID.customer("shop", createdIndex: 9)
    private static let namesakes: [AccountID] = [
        .own("shop"), .customer("shop", createdIndex: 4), Self.shop,
    ]
    private static let others: [AccountID] = [.noAccount, .customer("club", createdIndex: 9)]

    /// The accounts whose events match.
    private func found(for account: AccountID, isConfined: Bool) -> [AccountID] {
        var filter = EventFilter()
        filter.select(account, isConfined: isConfined)
        return (Self.namesakes + Self.others).filter { sender in
            var message = MessageDetails()
            message.account = sender
            let event = Event(
                cluster: ClusterID(raw: 1), index: 10, kind: .delivered,
                time: WallTime(milliseconds: 1), node: "", id: .init(session: .none, sequence: 1),
                messageID: "", sender: "", address: "jo@far.example", message: message,
                details: EventDetails())
            return filter.matches(event)
        }
    }

    @Test func `an account sees no event of an earlier account of its name`() {
        #expect(self.found(for: Self.shop, isConfined: true) == [Self.shop])
    }

    @Test func `an operator sees the events of every account that has had the name`() {
        #expect(self.found(for: Self.shop, isConfined: false) == Self.namesakes)
        #expect(self.found(for: .own("shop"), isConfined: false) == Self.namesakes)
    }

    @Test func `a confined reader sees only the events of its own kind of account`() {
        #expect(self.found(for: .noAccount, isConfined: true).isEmpty)
        #expect(self.found(for: .own("shop"), isConfined: true) == [.own("shop")])
    }
}
