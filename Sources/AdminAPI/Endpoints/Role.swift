// Role.swift - what a key may do: a set of permissions.
//
// See       Docs/Guides/Access.md; Docs/Internals/Access.md.

package enum Role: String, CaseIterable, Sendable {
    case metrics, read, operate, admin

    /// `metrics, read, operate, admin`.
    package static var names: String { Self.allCases.map(\.rawValue).joined(separator: ", ") }

    package static func all(with permission: Permission) -> [Role] {
        Self.allCases.filter { $0.has(permission) }
    }

    package func has(_ permission: Permission) -> Bool {
        switch permission {
        case .open, .page, .identify, .metrics: true
        case .readAccount, .readCluster: self == .read || self == .operate || self == .admin
        case .send, .readContent, .operateAccount, .operateCluster:
            self == .operate || self == .admin
        case .administer: self == .admin
        }
    }
}
