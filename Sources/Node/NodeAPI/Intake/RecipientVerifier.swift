// RecipientVerifier.swift - how admission asks whether a recipient exists, and where answers stay.
//
// Admission asks, Delivery answers, and Cluster stores the answers. None imports another.
// See       RecipientProber.

package import NIOCore
package import QueueModel
package import SMTP

package struct RecipientQuestion: Sendable {
    package let address: String
    /// The entry of `relay.domains` that covers the address, or an empty text.
    package let domain: String
    /// Clients take turns by their network. It is nil for a client that may relay.
    package let network: IncomingNetwork?

    package init(_ address: String, domain: String, network: IncomingNetwork?) {
        self.address = address
        self.domain = domain
        self.network = network
    }
}

package enum RecipientAnswer: Equatable, Sendable {
    case valid
    /// The recipient is rejected permanently, and the client gets this reply.
    case invalid(Reply)
    /// The address is not known, and the server is slow or down. The client should try again.
    case later
    /// Like `later`, but the server has said that the mailbox is full.
    case full
    /// The server is down, and nothing is known about the domain. The recipient is accepted.
    case unknown
}

package protocol RecipientVerifier: Sendable {
    /// - Parameter answer: called once on `loop`; synchronously if the answer is cached.
    func verify(
        _ question: RecipientQuestion, on loop: any EventLoop,
        answer: @escaping @Sendable (RecipientAnswer) -> Void)

    /// Calls `body` on any thread if the recipient is known to exist. No server is asked.
    func ifKnown(_ question: RecipientQuestion, _ body: @escaping @Sendable () -> Void)

    /// The provider of a lowercase domain, if this node has looked it up lately. It never waits.
    func knownProvider(of domain: String) -> String?
}

extension RecipientVerifier {
    package func ifKnown(_ question: RecipientQuestion, _ body: @escaping @Sendable () -> Void) {}
    package func knownProvider(of domain: String) -> String? { nil }
}

/// The cluster's copy of the mailbox servers' answers. Any thread may use it.
package protocol RecipientStore: Sendable {
    /// - Parameter found: called on any thread.
    func lookUp(
        _ address: CheckedAddress, _ found: @escaping @Sendable (RecipientKnowledge?) -> Void)

    /// Shares an answer in the background. Without a refusal, the server has accepted the address.
    func note(_ address: CheckedAddress, refusal: Reply?)

    /// Call this regularly, with the servers that cannot be asked.
    func report(failures: [(server: String, reason: String)])
}
