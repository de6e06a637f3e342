// Routing.swift - what the settings say about each destination, as one immutable value.
//
// Takes     the settings, and this machine's names and addresses.
// Gives     for each destination its target and how to talk to it; a reload makes another value.
// Standard  RFC 5321 §4.1.3 (address literals), §4.5.1 (postmaster), §5.1 (ourselves).

package import MailPolicy
package import OpenSSL
package import Primitives
package import SMTP
package import Settings
import Throttle

/// Where a destination's hosts come from.
package enum Target: Hashable, Sendable {
    /// A route's next hop, or the domain of an address literal.
    case address(IPAddress, port: Int)
    /// A route's next hop by name: its addresses, no MX.
    case host(String, port: Int)
    /// MX of the domain.
    case domain(String, port: Int)
    /// MX of a domain that a route names.
    case exchangers(String, port: Int)
    /// The path of a Unix socket.
    case socket(String)
}

/// Protocol, TLS and authentication options for a host.
package struct HostOptions: Hashable, Sendable {
    package var dialect = ClientOptions.Dialect.smtp
    package var tls = TLSLevel.may
    /// Nil: that of the context, which is TLS 1.2.
    package var minimumTLS: TLSVersion?
    package var hiddenExtensions: Set<String> = []
    package var beginsWithTLS = false
    package var credentials: ClientOptions.Credentials?
    package var oauth: OAuthClient?
    /// The operator has stated that a connection is replaced after this many messages.
    package var messagesPerConnection: Int?
    /// A route names the host.
    package var isRouted = false
    /// See `Endpoint.isAbsolute`.
    package var isAbsolute = false
    /// The client certificate to present to the host.
    package var identity: CertificateFiles?
    /// A file with the authorities that replace the system's.
    package var authority: String?
    package init(messagesPerConnection: Int?) {
        self.messagesPerConnection = messagesPerConnection
    }
}

/// This relay's names and addresses, for loop detection (RFC 5321 §5.1).
package struct RelayIdentity: Sendable {
    /// Host names in lower case: `node.hostname` and the names of front addresses.
    package var names: [String]
    /// Listeners and front addresses; an unspecified address stands for all of `local`.
    package var endpoints: [(address: IPAddress, port: Int)]
    /// Addresses of this machine's interfaces.
    package var local: [IPAddress]
    /// Recognizes any member of the cluster, at whichever name or address it answers.
    package var isOwnGreeting: @Sendable (String) -> Bool = { _ in false }

    package init(
        names: [String], endpoints: [(address: IPAddress, port: Int)] = [], local: [IPAddress] = []
    ) {
        self.names = names.map { $0.lowercased() }
        self.local = local
        self.endpoints = endpoints
    }

    package func isName(_ host: String) -> Bool { self.names.contains(host) }

    package func isEndpoint(_ address: IPAddress, port: Int) -> Bool {
        self.endpoints.contains { pair in
            guard pair.port == port else { return false }
            if pair.address == address { return true }
            // Linux connects to loopback in place of the unspecified address.
            if address.isUnspecified, pair.address.isLoopback { return true }
            return pair.address.isUnspecified
                && (address.isLoopback || self.local.contains(address))
        }
    }
}

/// All that Delivery takes from the settings.
package struct Routing: Sendable {
    package var table: RouteTable
    /// Counts the reloads. A name of a next host means something only within one generation.
    var generation = 0
    package var relayIdentity: RelayIdentity
    package var hostname: String
    package var helo: String
    package var ipv6: Bool
    let needsPool: Bool
    let chunking: Bool
    let followsTLSPolicies: Bool
    let providers: ProviderDirectory
    /// By the name of each provider that hides some.
    let hiddenExtensions: [String: [String]]
    var pools: Pools
    /// Local addresses to send from; the first of the host's family is used.
    package var source: [IPAddress]
    package var port: Int
    package var connections: Int
    package var recipientsPerTransaction: Int
    package var messagesPerConnection: Int?
    /// For the recipients of reports; nil without aliases.
    let aliases: RecipientRewriting?
    /// Its characters begin the tag of a local part.
    let tagDelimiters: String
    /// This is nil if the relay has no domains of its own.
    let servedDomains: RelayPolicy?
    /// Where mail for recipients without a domain goes.
    package var postmaster: String
    /// Whether `postmaster` is a configured mailbox, not the default at the relay's host name.
    package var hasPostmaster: Bool
    /// The message's life in the queue, and the longest wait between two attempts.
    package var expire: Duration
    package var longestRetry: Duration
    package var reportMessageBytes: Int
    package var timeouts = ClientTimeouts()
    /// How long a connection is kept without work.
    package var idle = Duration.seconds(8)
    /// An older connection starts no new transaction. This spreads load across hosts that share a
    /// name and picks up address changes.
    package var connectionAge = Duration.seconds(300)

    package init(_ settings: Settings, relayIdentity: RelayIdentity) {
        let delivery = settings.delivery
        self.table = RouteTable(settings)
        self.aliases =
            settings.aliasTable == nil ? nil : RecipientRewriting(settings, local: self.table.local)
        self.servedDomains = RelayPolicy(servedBy: settings, local: self.table.local)
        self.tagDelimiters = settings.relay.recipientDelimiter
        self.relayIdentity = relayIdentity
        self.hostname = settings.node.hostname
        self.helo = delivery.helo.isEmpty ? settings.node.hostname : delivery.helo
        self.ipv6 = delivery.ipv6
        self.chunking = delivery.chunking
        self.needsPool = delivery.needsPool
        self.followsTLSPolicies = delivery.tls == .policy
        self.providers = ProviderDirectory(settings)
        let hiding = settings.providers.filter { !$0.hiddenExtensions.isEmpty }
        self.hiddenExtensions = Dictionary(
            hiding.map { ($0.name, $0.hiddenExtensions) }, uniquingKeysWith: +)
        self.pools = Pools(settings, local: relayIdentity.local)
        self.source = delivery.source.compactMap { IPAddress($0) }
        self.port = delivery.port
        self.connections = max(1, delivery.connections)
        self.recipientsPerTransaction = max(1, delivery.recipientsPerTransaction)
        self.messagesPerConnection = delivery.statedMessagesPerConnection
        let own = "postmaster@\(settings.node.hostname)"
        self.postmaster = delivery.postmaster.isEmpty ? own : delivery.postmaster
        self.hasPostmaster = self.postmaster != own
        self.expire = delivery.expire
        self.longestRetry = delivery.retry.max() ?? .zero
        self.reportMessageBytes = delivery.reportMessageBytes
    }

    /// The target and connection options for mail to `domain`.
    package func way(
        by hop: RouteTable.Hop?, to domain: String
    ) -> (target: Target, hostOptions: HostOptions) {
        var hostOptions = HostOptions(messagesPerConnection: self.messagesPerConnection)
        guard let route = hop?.settings, !route.isDirect else {
            // Only mail that an operator has moved brings a demand for TLS to the MX hosts.
            if let route = hop?.settings, route.requiresTLS {
                hostOptions.tls = TLSLevel(route.tls)
                if route.minimumTLS == .tls13 { hostOptions.minimumTLS = .tls13 }
            }
            if let address = Self.literal(domain) {
                return (.address(address, port: self.port), hostOptions)
            }
            return (.domain(domain, port: self.port), hostOptions)
        }
        hostOptions.isRouted = true
        hostOptions.isAbsolute = route.via.isAbsolute
        hostOptions.dialect = route.scheme == .lmtp ? .lmtp : .smtp
        hostOptions.beginsWithTLS = route.scheme == .smtps
        hostOptions.tls = TLSLevel(route.tls)
        hostOptions.hiddenExtensions = Set(route.hiddenExtensions)
        switch route.minimumTLS {
        case .tls10: hostOptions.minimumTLS = .tls10
        case .tls11: hostOptions.minimumTLS = .tls11
        case .tls12: break
        case .tls13:
            hostOptions.minimumTLS = .tls13
            // Otherwise a host with only TLS 1.2 would get plain text.
            if hostOptions.tls == .may { hostOptions.tls = .encrypt }
        }
        if let messages = route.messagesPerConnection {
            hostOptions.messagesPerConnection = messages
        }
        if !route.user.isEmpty {
            hostOptions.credentials = .init(user: route.user, password: route.password)
            hostOptions.oauth = route.oauthClient
        }
        if !route.certificate.isEmpty {
            hostOptions.identity = CertificateFiles(certificate: route.certificate, key: route.key)
            // Without TLS the host cannot authenticate us and would reject the mail permanently.
            if hostOptions.tls == .may { hostOptions.tls = .encrypt }
        }
        if !route.ca.isEmpty { hostOptions.authority = route.ca }
        if let path = route.socket { return (.socket(path), hostOptions) }
        let host = route.via.host
        if route.scheme == .mx { return (.exchangers(host, port: route.via.port), hostOptions) }
        if let address = Self.literal(host) ?? IPAddress(host) {
            return (.address(address, port: route.via.port), hostOptions)
        }
        return (.host(host.lowercased(), port: route.via.port), hostOptions)
    }

    /// The local address to send from to `address`; nil: the system's choice.
    package func source(for address: IPAddress) -> IPAddress? {
        self.source.first { $0.isV4 == address.isV4 }
    }

    /// `[192.0.2.1]`, `[IPv6:2001:db8::1]` (RFC 5321 §4.1.3); a route may leave out `IPv6:`.
    static func literal(_ text: String) -> IPAddress? {
        guard text.utf8.first == UInt8(ascii: "["), text.utf8.last == UInt8(ascii: "]") else {
            return nil
        }
        let inner = text.dropFirst().dropLast()
        return IPAddress(inner.lowercased().hasPrefix("ipv6:") ? inner.dropFirst(5) : inner)
    }
}
