// SignInNote.swift - a sign-in at one node, as its peers are told of it.
//
// Why       the limits on wrong passwords hold for the cluster, not for each node.
// See       Cluster/Intake/SignInNotes, Reception's PasswordGuessLimiter.

package import Primitives

package struct SignInNote: Equatable, Sendable {
    /// A hash of the name, which a stranger may have chosen.
    package let user: UInt64
    /// The client's address, or its /64.
    package let network: IPAddress
    /// A hash that tells wrong passwords apart; nil: the user has signed in.
    package let guess: UInt64?

    package init(user: UInt64, network: IPAddress, guess: UInt64?) {
        self.user = user
        self.network = network
        self.guess = guess
    }

}
