// ReceptionPolicy.swift - the rules for senders and recipients: one immutable value,
// swapped by a reload.
//
// Takes     settings and the file of users.
// Gives     a decision per recipient. RelayPolicy decides on access, the routes on callouts.

package import Cluster
import Primitives
package import SMTP
package import Settings

package struct ReceptionPolicy: Sendable {
    /// What becomes of one recipient.
    package enum Decision: Equatable, Sendable {
        case accept
        /// Verify the recipient with its next host first.
        case verify
        case refuse(ServerReply)
    }

    package let routes: RouteTable
    /// Whether any route verifies recipients for all clients.
    private let verifies: Bool
    private let relay: RelayPolicy
    /// By name; only ever looked up.
    let users: UserFile
    /// AUTH is offered.
    package let hasUsers: Bool
    let messagesPerUserPerHour: Int

    /// - Parameter users: the content of `relay.users`; nil if there is no such file.
    package init(_ settings: Settings, users: UserFile?) {
        self.routes = RouteTable(settings)
        self.verifies = self.routes.verifies
        self.relay = RelayPolicy(
            allow: settings.relay.allow, domains: settings.relay.domains,
            local: self.routes.local)
        self.users = users ?? UserFile()
        self.hasUsers = users != nil
        self.messagesPerUserPerHour = settings.relay.maxMessagesPerUserPerHour
    }

    /// Whether the client may relay to any domain without AUTH.
    package func isTrusted(_ caller: Caller) -> Bool { self.relay.range(trusting: caller) != nil }

    /// The sender under which a message is accepted.
    func sender(_ address: String, mayRelay: Bool) -> String {
        mayRelay ? self.routes.rewriting.sender(address) : address
    }

    /// The address under which a recipient is accepted.
    func address(of recipient: Recipient, mayRelay: Bool) -> String {
        self.relay.address(of: recipient, mayRelay: mayRelay)
    }

    /// - Parameters:
    ///   - recipient: as `address(of:mayRelay:)` gives it.
    ///   - mayRelay: the client is trusted, or a user has authenticated.
    package func decide(_ recipient: Recipient, mayRelay: Bool) -> Decision {
        let isOurs: Bool
        switch self.relay.decide(recipient, mayRelay: mayRelay) {
        case .refuse(let reply): return .refuse(reply)
        case .accept(.postmaster): return .accept
        case .accept(.ours): isOurs = true
        case .accept(.client): isOurs = false
        }
        guard self.verifies || isOurs else { return .accept }
        guard let route = self.routes.route(for: recipient.domain) else { return .accept }
        if route.maildir != nil { return .verify }
        switch route.verify {
        case .some(.rcpt): return .verify
        case .some(.none): return .accept
        // By default, verify our own routed domains. A client that may relay gets a bounce instead.
        case nil: return isOurs && !mayRelay ? .verify : .accept
        }
    }
}
