// UserDirectory.swift - what sign-in needs of the users that the cluster keeps.
//
// Cost      no member depends on the number of users, and none waits for the node's loop.
// See       Operations' ClusterUsers; Docs/Internals/Reception.md#smtp-auth.

package import MailPolicy
package import Primitives
package import SMTP

/// What this node's copy of the cluster's state says of one name.
package enum StoredPassword: Equatable, Sendable {
    case none
    /// In a form that `PasswordHash` reads.
    case hash(String)
    /// The user exists, but this node cannot open the hash.
    case sealed
}

/// A key of an account that may sign in now.
package struct SignInKey: Equatable, Sendable {
    package let identity: KeyIdentity
    package let account: String
    package let isTest: Bool
    package let stream: StreamMark?
    /// An empty list permits all networks.
    package let networks: [AddressRange]
    /// SHA-256 of its secret.
    package let hash: [UInt8]

    package init(
        _ identity: KeyIdentity, account: String, isTest: Bool, stream: StreamMark?,
        networks: [AddressRange], hash: [UInt8]
    ) {
        self.networks = networks
        self.identity = identity
        self.stream = stream
        (self.account, self.isTest, self.hash) = (account, isTest, hash)
    }
}

/// One per node, used from any event loop.
package protocol UserDirectory: Sendable {
    var isEmpty: Bool { get }

    /// Whether no user has a hash that rules SCRAM out.
    var allowsScram: Bool { get }

    /// The hash of some user, the same on all nodes; nil if none can be read.
    var anyHash: String? { get }

    /// The hash of one of the users, which `choice` selects; nil if it cannot be read.
    func sampleHash(_ choice: UInt64) -> String?

    func password(of name: String) -> StoredPassword

    /// The users whose name is this one, but for the case of ASCII letters.
    func users(namedLike name: String) -> [String]

    /// The stream of that user's messages that state none.
    func stream(of name: String) -> StreamMark?

    /// Whether the cluster keeps accounts, whose keys can sign in.
    var hasAccounts: Bool { get }

    /// Nil if no key has this id, if it has ended, or if it has no account.
    func key(_ id: String) -> SignInKey?

    /// Whether the text is the token or the secret of an API key, valid or not.
    func isOfKey(_ text: String) -> Bool

    /// A client has signed in with that key.
    func noteUse(ofKey id: String)

    /// What SCRAM needs of that key.
    func verifier(ofKey id: String) -> StoredPassword

    /// Whether `config adopt` has taken this name out of all files. That is never undone.
    func isAdopted(_ name: String) -> Bool

    /// Waits until this node knows all that was committed before the call.
    ///
    /// - Parameter answer: called on any thread; with false if the node cannot be sure of that.
    func readBarrier(_ answer: @escaping @Sendable (Bool) -> Void)
}
