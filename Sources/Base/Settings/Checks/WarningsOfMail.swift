// WarningsOfMail.swift - warnings about names and ports that other mail systems will not accept,
// and about mail that cannot be routed.
//
// Standard  RFC 5321 §2.3.5 and §4.1.1.1 (full names in EHLO), RFC 8314 §7.3 (465 and 587),
//           RFC 2033 §5 (LMTP never on port 25), RFC 6761 (names that are never public).

package import Primitives

extension Settings.Node {
    /// Docker and Podman name a container after the first 12 hexadecimal digits of its id.
    package static func isContainerID(_ hostname: String) -> Bool {
        let labels = hostname.split(separator: ".")
        guard let id = labels.first, id.count == 12, id.allSatisfy(\.isHexDigit) else {
            return false
        }
        return labels.count == 1 || labels.dropFirst() == ["localdomain"]
    }
}

extension Warnings {
    // MARK: Names

    mutating func names() {
        let node = self.settings.node.hostname
        self.name(node, "node.hostname")
        let helo = self.settings.delivery.helo
        if !helo.isEmpty && helo != node { self.name(helo, "delivery.helo") }
        // Without a smart host, `name` has warned of the domain already.
        if helo.isEmpty, self.hasSmartHost, node.contains("."), Settings.Node.isContainerID(node) {
            self.warn(
                "node.hostname",
                "the EHLO name \"\(node)\" is a container's id: some smart hosts, such as "
                    + "Google's, refuse such names",
                "set POSTHOUSE_HOSTNAME or node.hostname to a name in your own domain")
        }
    }

    private mutating func name(_ name: String, _ path: String) {
        let remedy = "give the name that the DNS has for this machine's address"
        let labels = name.split(separator: ".")
        if name == "localhost" || name == "localhost.localdomain" {
            self.warn(
                path,
                "\(path) \"\(name)\" is the loopback name: many hosts refuse mail "
                    + "from it", remedy)
        } else if labels.count == 1 {
            self.warn(
                path,
                "\(path) \"\(name)\" has no domain: many hosts refuse mail from such a name", remedy
            )
        } else if labels.suffix(2).first == "example", let last = labels.last,
            ["com", "net", "org"].contains(last)
        {
            self.warn(path, "\(path) \"\(name)\" is reserved for examples", remedy)
        } else if let last = labels.last, Self.localTops.contains(last), !self.hasSmartHost {
            self.warn(
                path,
                "\(path) \"\(name)\" is known in your own network only: many hosts refuse mail "
                    + "from it", remedy + ", or send all mail through a smart host")
        }
    }

    /// All mail goes to one host, which knows us.
    private var hasSmartHost: Bool { self.settings.generalRoute?.isDirect == false }

    /// Top-level domains used in private networks.
    fileprivate static let localTops: Set<Substring> = [
        "corp", "home", "internal", "intranet", "lan", "local", "localdomain", "private",
    ]
    /// Other top-level domains that do not exist on the internet.
    private static let reservedTops: Set<Substring> = [
        "alt", "example", "invalid", "localhost", "onion", "test",
    ]
    /// Second-level labels under which many country registries assign names, as in co.uk.
    private static let registryLabels: Set<Substring> = [
        "ac", "co", "com", "edu", "go", "gob", "gouv", "gov", "mil", "ne", "net", "nom", "or",
        "org", "sch",
    ]

    /// Whether the subdomains of this name belong to many owners.
    static func isRegistry(_ domain: String) -> Bool {
        let labels = domain.split(separator: ".")
        guard let top = labels.last, !Self.localTops.contains(top), !Self.reservedTops.contains(top)
        else { return false }
        return labels.count == 1
            || labels.count == 2 && top.utf8.count == 2 && Self.registryLabels.contains(labels[0])
    }

    /// Warns of patterns such as `*.com` and `*.co.uk`, which match other people's domains.
    mutating func domains() {
        for (index, pattern) in self.settings.relay.domains.enumerated()
        where pattern.hasPrefix("*.") && Self.isRegistry(String(pattern.dropFirst(2))) {
            self.warn(
                "relay.domains[\(index)]",
                "relay.domains \"\(pattern)\" matches other people's domains: anybody may send to "
                    + "them through this relay", "name your own domains")
        }
    }

    // MARK: Users

    mutating func authentication() {
        let settings = self.settings
        // No setting shows the users that the cluster keeps.
        let mayHaveStoredUsers =
            settings.isClustered || self.places.storedTables.contains("listener")
        for (index, listener) in settings.listeners.enumerated()
        where listener.mode == .submission && listener.offersSignIn {
            if listener.tls == .off, listener.plainAuthClients.isEmpty {
                self.warn(
                    "listener[\(index)].mode",
                    "listener \(listener.address): no user can send here: they must authenticate, "
                        + "and may do so under TLS only",
                    "set tls, certificate and key")
            } else if !settings.relay.offersAuth, settings.relay.clientCA.isEmpty,
                !mayHaveStoredUsers
            {
                self.warn(
                    "listener[\(index)].mode",
                    "listener \(listener.address): no user can send here: they must authenticate, "
                        + "but the settings name no users",
                    "set relay.users or relay.auth, unless posthouse user add --cluster keeps them")
            }
        }
        let hasWay = settings.listeners.contains {
            $0.tls != .off || !$0.plainAuthClients.isEmpty || $0.acceptsAnyLogin(settings.relay)
        }
        if settings.relay.offersAuth && !settings.listeners.isEmpty && !hasWay {
            self.warn(
                settings.relay.users.isEmpty ? "relay.auth" : "relay.users",
                "no user can authenticate: that needs TLS, and no listener has it",
                "set tls, certificate and key of a listener")
        }
    }

    // MARK: Ports

    mutating func ports() {
        for (index, listener) in self.settings.listeners.enumerated() {
            let path = "listener[\(index)].address"
            switch (listener.address.port, listener.tls) {
            case (465, .off), (465, .starttls):
                self.warn(
                    path,
                    "clients begin with TLS on port 465, listener \(listener.address) does not",
                    "set tls = \"implicit\", or choose port 587")
            case (25, .implicit), (587, .implicit):
                self.warn(
                    path,
                    "clients begin without TLS on port \(listener.address.port), listener "
                        + "\(listener.address) does not",
                    "set tls = \"starttls\", or choose port 465")
            case _: break
            }
        }
        let port = self.settings.delivery.port
        if port != 25 {
            self.warn(
                "delivery.port",
                "delivery.port \(port) is for all mail without a route: other hosts take mail on "
                    + "port 25 only", "name the port of your smart host in route.via")
        }
        for (path, route) in self.settings.nextHosts {
            guard let (what, remedy) = Self.misfit(route) else { continue }
            self.warn("\(path).via", "\(route.url): \(what)", remedy)
        }
    }

    /// What is wrong with scheme and port together; nil: nothing.
    private static func misfit(_ route: Settings.Route) -> (what: String, remedy: String)? {
        let port = route.via.port
        switch (route.scheme, port) {
        case (.smtp, 465):
            return ("port 465 begins with TLS", "write smtps://\(route.via)")
        case (.smtp, 24):
            return ("port 24 is for LMTP", "write lmtp://\(route.via)")
        case (.smtps, 25), (.smtps, 587):
            return (
                "port \(port) begins without TLS",
                "write smtp://\(route.via) and tls = \"encrypt\""
            )
        case (.lmtp, 25), (.lmtp, 465), (.lmtp, 587):
            return (
                "port \(port) is for SMTP, not LMTP",
                "write smtp://\(route.via), or the port of the LMTP server"
            )
        case _: return nil
        }
    }

    // MARK: Routing

    /// Warns if no postmaster is set and no route matches the relay's host name. Mail for the
    /// postmaster then loops back to the relay, unless the DNS names another host.
    mutating func postmaster() {
        let name = self.settings.node.hostname
        let isOwn = ["", "postmaster@\(name)"].contains(self.settings.delivery.postmaster)
        let hasRoute = self.settings.routedDomains.contains {
            $0 == "*" || $0 == name || $0.hasPrefix("*.") && name.hasSuffix($0.dropFirst())
        }
        let targets = self.settings.aliasTable?.expand("postmaster")?.targets
        let hasAlias = targets?.allSatisfy { $0.address.contains("@") } == true
        guard isOwn && !hasRoute && !hasAlias else { return }
        self.warn(
            "delivery.postmaster",
            "delivery.postmaster names no mailbox: complaints, mail for root and reports that "
                + "cannot be returned wait in the queue", "name an address that people read")
    }

    /// Mail loops: those that cannot be detected, and routes to a listener of this file.
    mutating func circles() {
        if let index = self.settings.relay.remove.firstIndex(where: {
            $0.lowercased() == "received"
        }) {
            self.warn(
                "relay.remove[\(index)]",
                "without Received fields, a loop through a client that may relay never ends",
                "make sure that no such client sends mail back, or keep the fields")
        }
        let ownNames = [self.settings.node.hostname, "localhost"]
        for (path, route) in self.settings.nextHosts where route.scheme != .mx {
            let isOwnName = ownNames.contains(route.via.host)
            let address = IPAddress(isOwnName ? "127.0.0.1" : route.via.host)
            guard let address,
                let listener = self.settings.listener(at: address, port: route.via.port, local: [])
            else { continue }
            self.warn(
                "\(path).via",
                "\(route.url) is the listener \(listener.address) of this file: the mail would go "
                    + "in a loop", "name the next host")
        }
    }
}

extension Settings {
    /// Whether the public DNS could have this name.
    package static func isPublic(hostname: String) -> Bool {
        let labels = hostname.split(separator: ".")
        return labels.count > 1 && !Warnings.localTops.contains(labels[labels.count - 1])
    }

    /// The configured listener at this address and port, if any.
    ///
    /// - Parameter local: the machine's interface addresses; loopback is always included.
    package func listener(at address: IPAddress, port: Int, local: [IPAddress]) -> Listener? {
        self.listeners.first { listener in
            guard listener.address.port == port, let own = IPAddress(listener.address.host) else {
                return false
            }
            return own == address
                || own.isUnspecified && (address.isLoopback || local.contains(address))
        }
    }
}
