// DeliveryFault.swift - a delivery problem that an operator can fix, for `cluster status`.

package enum DeliveryFault: Hashable, Sendable {
    /// The next host of a route has no address.
    case hostNotFound(host: String)
    /// The next host is this node: by the route if there is one, else by the domain's MX.
    case comesBack(host: String, isRoute: Bool)
    /// A DNS server does not respond.
    case dnsSilent(server: String)
    /// DNS answers cannot be validated, so DANE is off.
    case noDNSSEC
    /// A route's next host does not respond, or refuses the connection or the login.
    case unreachable(host: String, said: String)
    /// A route's next host cannot be reached or defers all mail, and a fallback gets its mail.
    case bypassed(host: String, said: String)
    /// The next host of a route demands a login, or does not relay for this node.
    case turnsUsAway(host: String, said: String)
    /// A smart host refuses several messages, in whatever words, and accepts none.
    case refusesAll(host: String, said: String)
}
