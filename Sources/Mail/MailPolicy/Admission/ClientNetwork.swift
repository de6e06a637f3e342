// ClientNetwork.swift - the addresses that count as one client, for limits.

package import Primitives

extension IPAddress {
    /// An IPv6 address counts as its /64, which belongs to one customer (RFC 6177 §2).
    package var clientNetwork: IPAddress { self.isV4 ? self : IPAddress(v6: self.high, 0) }
}
