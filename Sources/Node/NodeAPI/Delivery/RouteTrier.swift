// RouteTrier.swift - what route checks and notifications ask of Delivery, and what they hear.

package import QueueModel
package import SMTP

/// Callable from any thread.
package protocol RouteTrier: AnyObject, Sendable {
    /// Connects to each next host of such mail, signs in, and quits.
    func tryRoute(of mail: TrialMail) async -> RouteReport

    /// Makes one attempt to deliver a message by the routes, without the queue.
    ///
    /// - Parameters:
    ///   - content: the message without `From`, `To` and `Message-ID`.
    ///   - from: the sender, or an empty string for the postmaster.
    /// - Returns: why the message has not arrived, or nil if it has.
    func sendWithoutQueue(_ content: [UInt8], from: String, to: String) async -> String?

    /// Runs the probe without telling the cluster. The answer is nil if a target was reached. There
    /// is no answer if the result is unclear, for example because the provider is paused.
    func test(_ probe: PathProbe, then answer: @escaping @Sendable (PathFailure?) -> Void)
}

/// What chooses a route and a pool.
package struct TrialMail: Equatable, Sendable {
    package var recipient: String
    package var sender: String
    package var client: RouteClient
    /// "": the default pool.
    package var pool: String
    /// If set, a route's host is also given the sender and this recipient, but no message.
    package var offeredRecipient: String?

    package init(recipient: String, sender: String, client: RouteClient, pool: String) {
        (self.recipient, self.sender, self.client, self.pool) = (recipient, sender, client, pool)
    }
}

package struct RouteReport: Equatable, Sendable {
    /// "file:line"; nil without a route.
    package var place: String?
    /// The next host, then its fallbacks.
    package var hosts: [HostReport]

    package init(place: String?, hosts: [HostReport]) { (self.place, self.hosts) = (place, hosts) }
}

/// It holds no secret.
package struct HostReport: Equatable, Sendable {
    package struct Line: Equatable, Sendable {
        package enum Kind: String, Sendable { case note, sent, received }
        package var kind: Kind
        package var text: String

        package init(_ kind: Kind, _ text: String) { (self.kind, self.text) = (kind, text) }
    }

    /// What a host has refused. Raw values appear in JSON.
    package enum Refusal: String, Sendable { case login, sender, recipient }

    package var via: String
    package var refused: Refusal?
    /// Why an address of the host could not prove its name in the TLS handshake.
    package var failedVerification: String?
    /// Why an address of the host could not provide TLS at all, or not the required TLS.
    package var failedTLS: String?
    package var lines: [Line] = []
    package var works = false
    /// One sentence.
    package var result = ""

    package init(via: String) { self.via = via }
}
