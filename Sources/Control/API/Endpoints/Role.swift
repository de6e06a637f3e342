// Role.swift - what a key may do: a set of permissions.
//
// See       Docs/Guides/Console.md#api-keys-for-operators; Docs/Internals/Access.md.

package enum Role: String, CaseIterable, Sendable {
    case metrics, read, operate, admin, send, manage

    /// `metrics, read, operate, admin, send, manage`.
    package static var names: String { Self.allCases.map(\.rawValue).joined(separator: ", ") }

    package static func all(with permission: Permission) -> [Role] {
        Self.allCases.filter { $0.has(permission) }
    }

    /// A key has such a role if and only if it belongs to an account.
    package var isForAccounts: Bool { self == .send || self == .manage }

    package func has(_ permission: Permission) -> Bool {
        switch permission {
        case .open, .page, .identify: true
        case .metrics: !self.isForAccounts
        case .send: self != .metrics && self != .read
        case .readAccount: self != .metrics && self != .send
        case .readCluster: self == .read || self == .operate || self == .admin
        case .readContent, .operateAccount: self == .operate || self == .admin || self == .manage
        case .operateCluster: self == .operate || self == .admin
        case .manageKeys: self == .admin || self == .manage
        case .administer: self == .admin
        }
    }
}
