// APISettings.swift - the table `[api]`, the port for applications: its keys and their checks.

package import Primitives

extension Settings {
    package struct API: SettingsTable {
        /// Nil: the port is closed.
        package var listen: Endpoint?
        /// Without a slash at its end. Nil: not stated.
        package var url: String?
        package var console = true
        /// Nil: "auto"; see `usesTLS`.
        package var tls: Bool?
        package var certificate = ""
        package var key = ""
        package var proxyProtocol = false
        package var proxyTrusted: [AddressRange] = []
        package var maxConnections = 2048
        package var maxConnectionsPerClient = 256
        package var clientTimeout = Duration.seconds(30)
        package init() {}

        /// A port that is open to the network has TLS, unless a load balancer ends TLS for it.
        package var usesTLS: Bool {
            guard let listen else { return false }
            let isOpen = IPAddress(listen.host)?.isLoopback != true && self.proxyTrusted.isEmpty
            return self.tls ?? (isOpen || !self.certificate.isEmpty)
        }

        /// How many connections need a file descriptor.
        package var connections: Int { self.listen == nil ? 0 : self.maxConnections }
    }
}

extension Catalogue {
    static let api = Section<Settings.API>(
        name: "api", storage: .one(\.api), check: { $0.api($1.api) },
        text: "The API port for applications, which may be exposed to the Internet; see "
            + "Docs/Guides/Accounts.md#open-the-api-port.",
        keys: [
            Key(
                "listen", .optional(.listen), \.listen,
                "The IP address and port. If empty, the port is closed. The cluster stores this "
                    + "setting only if the address is 0.0.0.0 or [::]."
            ),
            Key(
                "url", .optional(Self.baseURL), \.url,
                "The URL at which applications reach this port."),
            Key(
                "console", .flag, \.console,
                "If false, this port serves the API but not the web console."),
            Key(
                "tls", .flagOrAuto, \.tls,
                "Whether the port uses HTTPS. \"auto\" uses HTTPS if `certificate` is set, or if "
                    + "`listen` is not a loopback address and proxy_trusted is empty. Use true "
                    + "behind a load balancer that passes TLS through."
            ),
            Key(
                "certificate", .file, \.certificate,
                "A PEM file with the certificate and its chain. If empty, the certificate of "
                    + "[acme] or of another port is used, or else a self-signed certificate. For "
                    + "renewals, see Docs/Guides/Configure.md#renew-a-certificate."),
            Key(
                "key", .file, \.key,
                "PEM file with the certificate's private key."),
            Key(
                "proxy_protocol", .flag, \.proxyProtocol,
                "If true, each connection must come from proxy_trusted and begin with a PROXY "
                    + "header."),
            Key(
                "proxy_trusted", .ranges(),
                \.proxyTrusted,
                "Load balancers that may pass on the client's address, with the PROXY protocol "
                    + "or else in X-Forwarded-For. Without TLS, no other machine may connect."),
            Key(
                "max_connections", .integer(8...100_000), \.maxConnections,
                "The maximum number of concurrent connections. At the limit, a new connection "
                    + "replaces an idle connection."),
            Key(
                "max_connections_per_client", .integer(1...100_000), \.maxConnectionsPerClient,
                "The maximum number of concurrent connections from one IPv4 address or one IPv6 "
                    + "/64 network."),
            Key(
                "client_timeout", .duration("1s", to: "2m"), \.clientTimeout,
                "How long a new connection may take to send its first request header. A request "
                    + "body may also fall this far behind a rate of 1 KiB per second."),
        ].map(\.perNode))

    private static var baseURL: Kind<String> {
        .text(
            "URL", like: "\"https://mail.example.com\"",
            rule: "an http or https URL without a path",
            { text in
                guard WebURL(text)?.path == "/" else { return nil }
                return text.hasSuffix("/") ? String(text.dropLast()) : text
            })
    }
}

extension Check {
    mutating func api(_ api: Settings.API) {
        self.certificate(
            at: "api", name: "api", certificate: api.certificate, key: api.key, neededBy: nil)
        if api.proxyProtocol, api.proxyTrusted.isEmpty {
            self.fault(
                "api.proxy_protocol", "proxy_protocol without proxy_trusted",
                "name the balancers' addresses in proxy_trusted")
        }
        for range in api.proxyTrusted where range.prefix == 0 {
            self.fault(
                "api.proxy_trusted", "\(range) lets any client spoof its address",
                "name the balancers' addresses only")
        }
        if api.tls == false, !api.certificate.isEmpty {
            self.fault("api.tls", "api has a certificate, but tls = false", "remove one of them")
        }
        guard let listen = api.listen, IPAddress(listen.host)?.isLoopback != true,
            api.tls == false, api.proxyTrusted.isEmpty, !api.proxyProtocol
        else { return }
        self.fault(
            "api.listen", "api.listen \(listen) is not on loopback and has no TLS",
            "remove tls = false, or name the balancer that ends TLS in proxy_trusted")
    }
}
