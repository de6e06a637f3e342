// ProxyHeader.swift - the connection details that a load balancer sends before the client's data.
//
// Standard  The PROXY protocol, versions 1 and 2 (HAProxy's doc/proxy-protocol.txt, 2020/03/05).

package import Primitives

/// A fully parsed header.
package struct ProxyHeader: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        /// The balancer's own connection: a health check (§2.2, command 0).
        case local
        /// A connection on behalf of a client.
        case proxy
    }

    package struct Place: Equatable, Sendable {
        package var address: IPAddress
        package var port: UInt16
    }

    /// 1 or 2.
    package var version: Int
    package var kind: Kind
    /// The client's address; nil if not given (LOCAL, UNKNOWN, UNSPEC, a Unix socket). The socket's
    /// peer address is used then.
    package var source: Place?
    /// Where the client has connected to.
    package var destination: Place?
    /// Header length in bytes. The client's data follows.
    package var length: Int
}

/// Why a connection is closed without a reply. The raw value is the metric label.
package enum ProxyRefusal: String, Error, Equatable, Sendable, CaseIterable {
    /// The peer is not in `proxy_trusted`.
    case untrusted
    /// The first bytes are not a PROXY signature.
    case missing
    /// A header that cannot be read.
    case malformed
    /// Longer than `ProxyParser.Limit`.
    case tooLong = "too_long"
    /// Neither version 1 nor 2.
    case version
    /// Neither LOCAL nor PROXY.
    case command
    /// Not a stream transport, or an unknown address family.
    case family
    /// The CRC32C does not match.
    case checksum
    /// Not complete within `ProxyHandler.Limit.headerTime`.
    case timeout
    /// The connection ended within the header.
    case cutOff = "cut_off"
    /// `ProxyTrust.Limit.waiting` connections wait for their header.
    case tooMany = "too_many"
    /// The node is stopping.
    case stopping

    /// For the operator.
    package var remedy: String {
        switch self {
        case .untrusted: "add the balancer to proxy_trusted, or keep others from this port"
        case .timeout:
            "have the balancer send the PROXY protocol at once (HAProxy: send-proxy-v2; AWS NLB: "
                + "proxy_protocol_v2.client_to_server.header_placement=on_first_ack)"
        case .missing, .cutOff:
            "have the balancer send the PROXY protocol (HAProxy: send-proxy-v2), or check another"
                + " port"
        case .malformed, .tooLong, .version, .command, .family, .checksum:
            "the balancer must speak version 1 or 2 of the PROXY protocol, for TCP"
        case .tooMany: "the balancer opens connections and sends nothing"
        case .stopping: ""
        }
    }
}
