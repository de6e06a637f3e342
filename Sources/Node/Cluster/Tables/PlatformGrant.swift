// PlatformGrant.swift - the account for which a platform's request acts.
//
// Why       an account's own keys end with it, which stops their requests. A platform's key goes
//           on while the name passes to another account, or the account to another platform.
// See       KeyedChanges; Docs/Internals/Access.md#platforms.

package import Primitives
package import QueueModel

package struct PlatformGrant: Sendable {
    /// Set while the request's handler runs. Whatever checks its key again checks this too.
    @TaskLocal package static var current: PlatformGrant?

    package let account: AccountID
    private let platform: String

    /// Nil unless the account is active, and the platform's.
    package init?(_ row: AccountRow?, to platform: String) {
        guard let row, row.life == .active, !row.isDisabled, row.platform == platform else {
            return nil
        }
        self.account = row.id
        self.platform = platform
    }

    /// - Parameter row: what has the account's name now.
    package func holds(for row: AccountRow?) -> Bool {
        Self(row, to: self.platform)?.account == self.account
    }
}
