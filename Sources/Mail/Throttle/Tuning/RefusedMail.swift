// RefusedMail.swift - tells whether an address's refusals concern only one client or one domain.
//
// The limits of an address hold for all its mail. If one company at a shared provider defers our
// mail while the other companies accept theirs, that company's replies must not lower the limits.

package import Charges

package struct RefusedMail: Sendable {
    /// What all refused mail has had in common. The whole value is nil before the first refusal.
    private var shared: (client: UInt32?, route: String?)?
    /// The provider has accepted other mail, and has refused no other mail.
    package private(set) var isException: Bool = false

    package init() {}

    /// The attributes that all refused mail has had.
    package var attributes: Attributes {
        var attributes: Attributes = [:]
        attributes[.client] = self.shared?.client.map { String($0) }
        attributes[.route] = self.shared?.route
        return attributes
    }

    package mutating func count(client: UInt32, route: String, isRefused: Bool) {
        guard let shared else {
            if isRefused { self.shared = (client, route) }
            return
        }
        let common = (shared.client == client ? client : nil, shared.route == route ? route : nil)
        guard common != shared else { return }
        if isRefused { self.shared = common }
        self.isException = !isRefused
    }
}
