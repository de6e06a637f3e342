// AccountDirectory.swift - what admission needs of the accounts.
//
// Cost      no member depends on the number of accounts.
// See       ClusterAccounts; Docs/Internals/Access.md#accounts.

package import MailPolicy
package import NIOCore
package import Primitives

/// One per node, used from any event loop.
package protocol AccountDirectory: StoredAccounts {
    /// The name is empty if the account belongs to no platform.
    func platform(ofAccount name: String) -> String

    /// What `apply` would say now to a message with these facts.
    ///
    /// - Parameter answer: called on `loop`; with nil if the account has room.
    func checkQuota(
        _ facts: Facts<MessageFact>, on loop: any EventLoop,
        answer: @escaping (IntakeRefusal?) -> Void)
}

extension AccountDirectory {
    package func platform(ofAccount name: String) -> String { "" }
}
