// AccountID.swift - whose mail this is: nobody's, a configured account's or a managed account's.
//
// Rule      equal ids are the same account. Equal names are not: a deleted account's name may be
//           used again. Code that knows only a name passes that name, and makes up no index.
// See       Docs/Internals/Access.md#identity; AccountIDTests.

package enum AccountID: Hashable, Sendable {
    case noAccount
    /// An `[[account]]` of the settings. Its name is not empty.
    case configured(String)
    /// A row of the cluster's table, with the index of the log entry that has created it.
    case managed(String, createdIndex: UInt64)

    /// The inverse of `name` and `createdIndex`.
    package init(name: String, createdIndex: UInt64?) {
        if let createdIndex {
            self = .managed(name, createdIndex: createdIndex)
        } else {
            self = name.isEmpty ? .noAccount : .configured(name)
        }
    }

    /// The inverse of `name` and `storedIndex`.
    package init(name: String, storedIndex: UInt64) {
        self.init(name: name, createdIndex: storedIndex == 0 ? nil : storedIndex)
    }

    /// Empty for `noAccount`.
    package var name: String {
        switch self {
        case .noAccount: ""
        case .configured(let name), .managed(let name, _): name
        }
    }

    /// Nil unless the account is managed.
    package var createdIndex: UInt64? {
        switch self {
        case .noAccount, .configured: nil
        case .managed(_, let index): index
        }
    }

    /// `createdIndex` as row keys, tokens and hashes have it: 0 for nil. The log begins at 1.
    package var storedIndex: UInt64 { self.createdIndex ?? 0 }

    package var isManaged: Bool { self.createdIndex != nil }

    /// Nil unless the account is managed. Other mail uses the operator's domains and bounce list.
    package var managedName: String? { self.isManaged ? self.name : nil }
}
