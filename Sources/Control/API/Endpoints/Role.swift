// Role.swift - what a key may do: a set of permissions.
//
// See       Docs/Guides/Console.md#api-keys-for-operators; Docs/Internals/Access.md.

package enum Role: String, CaseIterable, Sendable {
    case metrics, read, operate, admin, send, manage, platform, support

    package static var names: String { Self.allCases.map(\.rawValue).joined(separator: ", ") }

    package static func all(with permission: Permission) -> [Role] {
        Self.allCases.filter { $0.has(permission) }
    }

    /// A key with such a role belongs to an account, and can sign in over SMTP.
    package var isForAccounts: Bool { self == .send || self == .manage }

    /// Support staff work for the operator, or for one account.
    package var mayHaveAccount: Bool { self.isForAccounts || self == .support }

    /// A new permission is no role's but `admin`'s until it is listed here.
    package func has(_ permission: Permission) -> Bool {
        switch (self, permission) {
        case (.admin, _), (_, .open), (_, .page), (_, .identify): true
        case (_, .readKept): self == .support || self == .platform
        case (.metrics, _): permission == .metrics
        case (.send, _): permission == .send
        case (.read, _): Self.ofRead.contains(permission)
        case (.support, _): Self.ofSupport.contains(permission)
        case (.operate, _): Self.ofOperate.contains(permission)
        case (.manage, _), (.platform, _): Self.ofManage.contains(permission)
        }
    }

    /// Whether it may do all that the other role may.
    package func includes(_ other: Role) -> Bool {
        Permission.allCases.allSatisfy { self.has($0) || !other.has($0) }
    }

    private static let ofRead: [Permission] = [.metrics, .readAccount, .readCluster]
    private static let ofSupport: [Permission] = [
        .readAccount, .readContent, .resend, .liftBounces,
    ]
    private static let ofOperate: [Permission] =
        [.send, .operateAccount, .operateCluster] + Self.ofRead + Self.ofSupport
    private static let ofManage: [Permission] =
        [.send, .operateAccount, .manageKeys, .erase] + Self.ofSupport
}
