// ErasingCustomer.swift - a platform or an account that erases addresses in its own data.
//
// An operator's erasure "for the account shop" covers all that has ever had this name, and also
// cleans what the accounts share. A customer's erasure must be narrower. It covers only the
// `AccountScope` of the customer's key, and there only the recipients that the customer can see.
//
// For example, the operator copies all mail to archive@example.com. If `shop` erases that address,
// the answer is that nothing was found, and the copies are still delivered.
//
// The leader or a history may continue an erasure long after its request. So the rows of the
// erasure store the customer, in the place where an operator's rows store the name of an account.
// No account's name has a slash, so code that only compares names lets such a row cover nothing.
//
// Format    `PLATFORM/ACCOUNT/CREATED_INDEX`: `mall//0` for all accounts of a platform,
//           `mall/shop/120` for one of them, and `/shop/120` for the account's own key.
// See       Docs/Internals/Storage.md#erasing-an-address.

package import Primitives
import Tables

package struct ErasingCustomer: Equatable, Sendable {
    /// Each erasure makes all nodes rewrite files of the history, and leaves rows in their memory.
    package enum Limit {
        package static let unfinishedRequests = 4
        package static let requestsPerHour = 120
        /// The most addresses within `rowLifetime`.
        package static let addresses = 10_000
        /// This lower limit applies while customers fill half of the table, since a full table
        /// evicts the operator's older rows.
        static let addressesIfCrowded = 100
        /// So many listed messages count as one address.
        static let messagesPerAddress = 25
        static let rowLifetime = Duration.seconds(30 * 86_400)
    }

    private let platform: String
    private let account: AccountID

    /// - Parameter platform: the platform whose key asks, or nil for an account's key.
    package init(platform: String?, _ holder: AccountScope.Holder) {
        self.platform = platform ?? ""
        if case .account(let id) = holder { self.account = id } else { self.account = .noAccount }
    }

    /// Returns nil for the name of an account.
    package init?(text: String) {
        guard Self.isText(text) else { return nil }
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 3, let index = UInt64(parts[2]) else { return nil }
        self.platform = String(parts[0])
        self.account = AccountID(name: String(parts[1]), storedIndex: index)
    }

    static func isText(_ text: String) -> Bool { text.utf8.contains(UInt8(ascii: "/")) }

    package var text: String { "\(self.platform)/\(self.account.name)/\(self.account.storedIndex)" }

    package var holder: AccountScope.Holder {
        self.account.isCustomer ? .account(self.account) : .platform(self.platform)
    }

    /// The name to which the customer's rows are charged.
    var owner: String { self.account.customerName ?? Platform.owner(self.platform) }

    /// Whether this customer has asked for the erasure that stores this text.
    package func hasAsked(for text: String?) -> Bool {
        guard let other = Self(text: text ?? ""), other.platform == self.platform else {
            return false
        }
        return !self.platform.isEmpty || other.account == self.account
    }

    /// Returns the limit that a request for `count` addresses would exceed, and the time to wait.
    ///
    /// - Parameter finished: the rows of all erasures, the oldest first.
    package func excess(
        erasing count: Int, unfinished: [ErasureRequest], finished: [HistoryErasure],
        at now: QueueTime
    ) -> (limit: String, wait: Duration)? {
        let open = unfinished.filter { self.hasAsked(for: $0.person.account) }
        if Set(open.map(\.index)).count >= Limit.unfinishedRequests {
            return ("\(Limit.unfinishedRequests) unfinished erasures", .seconds(10))
        }
        func weight(_ rows: [HistoryErasure]) -> Int {
            rows.reduce(rows.count) { $0 + $1.messages.count / Limit.messagesPerAddress }
        }
        let all = finished.filter(\.isByCustomer)
        let own = all.filter { self.hasAsked(for: $0.account) }
        let isCrowded = weight(all) >= HistoryErasure.table.rowsMax / 2
        let most = isCrowded ? Limit.addressesIfCrowded : Limit.addresses
        let over = weight(own) + open.count + count - most
        if over > 0, let last = own.prefix(over).last ?? all.first {
            let age: Duration = now - last.madeAt
            return ("\(most) erased addresses in 30 days", Limit.rowLifetime - age)
        }
        let hour = Duration.seconds(3600)
        let ages: [Duration] = own.filter { $0.place == 0 && !$0.isOnlyMessages }.map {
            now - $0.madeAt
        }
        let recent = ages.filter { $0 < hour }
        guard recent.count >= Limit.requestsPerHour else { return nil }
        return ("\(Limit.requestsPerHour) erasures in an hour", hour - recent[0])
    }
}
