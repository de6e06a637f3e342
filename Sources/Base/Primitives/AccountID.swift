// AccountID.swift - identifies the account that owns a message, an event or a statistic.
//
// An account is a customer or one of the operator's own applications. The name of a deleted account
// may be reused while its events still exist, so a name alone does not identify a customer. A
// customer's id therefore includes the index of the Raft log entry that created the account.
//
// For example, `shop` is created at index 120, deleted, and created for another customer at index
// 900. The two ids differ, so the new customer cannot read the old customer's events.
//
// Code that knows only a name must pass that name, or read the id from the account's row. It must
// never invent an index.
//
// See       Docs/Internals/Access.md#identity; AccountIDTests.

package enum AccountID: Hashable, Sendable {
    case noAccount
    /// One of the operator's own accounts. Its name is not empty.
    case own(String)
    /// The index is that of the log entry that has created the account's row.
    case customer(String, createdIndex: UInt64)

    /// Rebuilds an id from its `name` and `createdIndex`.
    package init(name: String, createdIndex: UInt64?) {
        if let createdIndex {
            self = .customer(name, createdIndex: createdIndex)
        } else {
            self = name.isEmpty ? .noAccount : .own(name)
        }
    }

    /// Rebuilds an id from its `name` and `storedIndex`.
    package init(name: String, storedIndex: UInt64) {
        self.init(name: name, createdIndex: storedIndex == 0 ? nil : storedIndex)
    }

    /// The name is empty for `noAccount`.
    package var name: String {
        switch self {
        case .noAccount: ""
        case .own(let name), .customer(let name, _): name
        }
    }

    /// The index is nil unless the account is a customer.
    package var createdIndex: UInt64? {
        switch self {
        case .noAccount, .own: nil
        case .customer(_, let index): index
        }
    }

    /// Row keys, tokens and hashes store a nil `createdIndex` as 0. The log begins at index 1.
    package var storedIndex: UInt64 { self.createdIndex ?? 0 }

    package var isCustomer: Bool { self.createdIndex != nil }

    /// This name is nil unless the account is a customer. Other mail uses the operator's domains
    /// and bounce list.
    package var customerName: String? { self.isCustomer ? self.name : nil }
}
