// Priority.swift - how soon and how fast an account's mail leaves.

/// Raw values are stored.
package enum Priority: UInt8, Sendable, CaseIterable {
    case low = 1
    case normal = 2
    case high = 3

    package var label: String {
        switch self {
        case .low: "low"
        case .normal: "normal"
        case .high: "high"
        }
    }
}

/// A number of recipients in a time, for the whole cluster.
package struct AccountRate: Hashable, Sendable {
    package var count: Int
    package var per: Duration

    package init(count: Int, per: Duration) {
        self.count = count
        self.per = per
    }
}
