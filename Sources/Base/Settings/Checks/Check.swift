// Check.swift - checks that settings are consistent and that the files they name are usable.
//
// Takes     settings whose values are each in range; the paths that could not be read are skipped.
// Gives     faults; fills in the secrets that files hold.

import Primitives

struct Check {
    let places: Places
    let faulty: Set<String>
    let files: FileAccess
    var faults: [SettingsFault] = []
    /// Lines of the named files that do not work as they are written, but do not stop the node.
    var warnings: [SettingsFault] = []
    /// The cluster keeps only a hash of these files, which no other setting could use.
    private(set) var tokenFiles: Set<String> = []

    init(places: Places, faulty: Set<String>, files: FileAccess) {
        self.places = places
        self.faulty = faulty
        self.files = files
    }

    mutating func all(_ settings: inout Settings) {
        self.tokenFiles = Set(settings.apiKeys.map(\.tokenFile))
        for section in Catalogue.all { section.check(&self, &settings) }
        // These checks compare several sections, which must be complete.
        self.addresses(settings)
        settings.warnings += self.doubtfulPatterns(settings)
        self.noteOptionalTLS(&settings)
        self.routeSelections(settings)
        self.sourcePool(settings)
        self.cells(settings)
    }

    mutating func fault(_ path: String, _ what: String, _ remedy: String) {
        guard !self.faulty.contains(path) else { return }
        self.faults.append(self.places[path].fault(what, remedy))
    }

    mutating func node(_ settings: Settings) {
        if settings.node.data.isEmpty {
            self.fault("node.data", "node.data is empty", "give a directory")
        }
        if settings.node.hostname.isEmpty {
            self.fault(
                "node.hostname", "node.hostname is empty", "give the relay's name in the DNS")
        }
    }

    mutating func listeners(_ settings: Settings) {
        if settings.listeners.isEmpty && settings.cluster == nil {
            self.fault(
                "listener", "no [[listener]]: no mail could come in",
                "add one with address = \"0.0.0.0:25\"")
        }
        for (index, listener) in settings.listeners.enumerated() {
            let path = "listener[\(index)]"
            self.certificate(
                at: path, name: "listener", certificate: listener.certificate, key: listener.key,
                neededBy: nil)
            self.rules(of: listener, path)
            if listener.proxyProtocol && listener.proxyTrusted.isEmpty {
                self.fault(
                    "\(path).proxy_protocol", "proxy_protocol without proxy_trusted",
                    "name the balancers' addresses in proxy_trusted")
            }
            if !listener.proxyProtocol && !listener.proxyTrusted.isEmpty {
                self.fault(
                    "\(path).proxy_trusted", "proxy_trusted without proxy_protocol",
                    "set proxy_protocol = true, or remove it")
            }
            for range in listener.proxyTrusted where range.prefix == 0 {
                self.fault(
                    "\(path).proxy_trusted", "\(range) lets any client spoof its address",
                    "name the balancers' addresses only")
            }
            for range in listener.xclientTrusted where range.prefix == 0 {
                self.fault(
                    "\(path).xclient_trusted", "\(range) lets any client relay as any user",
                    "name the fronts' addresses only")
            }
        }
    }

    /// Two listeners cannot share a port if their addresses are equal or one is the wildcard.
    private mutating func addresses(_ settings: Settings) {
        var taken: [(path: String, endpoint: Endpoint)] = []
        for (index, listener) in settings.listeners.enumerated() {
            taken.append(("listener[\(index)].address", listener.address))
        }
        taken.append(("admin.listen", settings.admin.listen))
        if let listen = settings.api.listen { taken.append(("api.listen", listen)) }
        if settings.acme.isOn { taken.append(("acme.listen", settings.acme.listen)) }
        if let cluster = settings.cluster { taken.append(("cluster.listen", cluster.listen)) }
        for (index, later) in taken.enumerated() where !self.faulty.contains(later.path) {
            let rival = taken[..<index].first { earlier in
                !self.faulty.contains(earlier.path)
                    && Self.collide(earlier.endpoint, later.endpoint)
            }
            guard let rival else { continue }
            // A default has no line, so report the fault on the other setting's line.
            let isDefault = self.places.written[later.path] == nil
            let (here, other) = isDefault ? (rival, later) : (later, rival)
            let place =
                isDefault
                ? "of \(other.path) by default"
                : "on \(self.places.line(of: other.path, from: here.path))"
            self.fault(
                here.path, "\(here.endpoint) collides with \(other.endpoint) \(place)",
                "choose another port or address")
        }
    }

    private static func collide(_ a: Endpoint, _ b: Endpoint) -> Bool {
        guard a.port == b.port, a.port != 0, let first = IPAddress(a.host),
            let second = IPAddress(b.host), first.isV4 == second.isV4
        else { return false }
        return first == second || first.isUnspecified || second.isUnspecified
    }

    mutating func relay(_ relay: Settings.Relay) {
        self.signIn(relay)
        self.openRelay(relay.allow, "relay.allow")
        self.duplicates(relay.domains, "relay.domains")
        if relay.maxSessionsPerAddress > relay.maxSessions {
            self.fault(
                "relay.max_sessions_per_address",
                "max_sessions_per_address \(relay.maxSessionsPerAddress) exceeds "
                    + "max_sessions \(relay.maxSessions)",
                "lower it, or raise max_sessions")
        }
    }

    private mutating func signIn(_ relay: Settings.Relay) {
        if !relay.users.isEmpty && relay.dovecot != nil {
            self.fault(
                "relay.auth", "relay.auth and relay.users are both set",
                "remove one; Dovecot can read a file of users too")
        }
        if !relay.clientCA.isEmpty {
            self.pem(relay.clientCA, "relay.client_ca", holds: "CERTIFICATE")
        } else if !relay.clientNames.isEmpty {
            self.fault(
                "relay.client_names", "client_names without client_ca",
                "set client_ca, or remove it")
        }
        if !relay.users.isEmpty, let text = self.text(relay.users, "relay.users") {
            do {
                _ = try UserFile(text)
            } catch {
                self.fault(
                    "relay.users", "\(relay.users):\(error.line): \(error.what)",
                    "fix that line; posthouse user add writes valid lines")
            }
        }
    }

    mutating func duplicates(_ names: [String], _ path: String) {
        var seen: Set<String> = []
        for (index, name) in names.enumerated() where !seen.insert(name).inserted {
            self.fault("\(path)[\(index)]", "\(name) occurs in \(path) twice", "remove one")
        }
    }

    mutating func delivery(_ delivery: Settings.Delivery) {
        if delivery.retry.isEmpty {
            self.fault("delivery.retry", "delivery.retry is empty", "give at least one duration")
        }
        if let first = delivery.retry.first, first > delivery.expire {
            self.fault(
                "delivery.retry",
                "the first retry comes after \(Quantity.print(first)), but the message has "
                    + "expired by then (expire \(Quantity.print(delivery.expire)))",
                "shorten it, or lengthen expire")
        }
        if delivery.delayNotice > delivery.expire
            && self.places.written["delivery.delay_notice"] != nil
        {
            self.fault(
                "delivery.delay_notice",
                "delay_notice \(Quantity.print(delivery.delayNotice)) exceeds expire "
                    + Quantity.print(delivery.expire),
                "shorten it, or set 0s")
        }
        self.duplicates(delivery.source, "delivery.source")
        if !delivery.ipv6, let v6 = delivery.source.first(where: { $0.contains(":") }) {
            self.fault(
                "delivery.source", "source \(v6), but ipv6 = false", "remove it, or set ipv6 = true"
            )
        }
        if delivery.connectionsPerDestination > delivery.connections {
            self.fault(
                "delivery.connections_per_destination",
                "connections_per_destination \(delivery.connectionsPerDestination) exceeds "
                    + "connections \(delivery.connections)",
                "lower it, or raise connections")
        }
    }

    mutating func dkim(_ settings: Settings) {
        guard settings.dkim.expires > .zero, settings.dkim.expires <= settings.delivery.expire
        else { return }
        self.fault(
            "dkim.expires", "signatures would expire while their mail is still queued",
            "make it longer than delivery.expire, or leave it out")
    }

    mutating func dns(_ dns: Settings.DNS) {
        self.duplicates(dns.servers, "dns.servers")
        guard !dns.trustAnchor.isEmpty,
            let bytes = self.plainFile(dns.trustAnchor, "dns.trust_anchor"), dns.dnssec != false
        else { return }
        // libunbound accepts a file without records, and then validates nothing.
        let hasRecord = SavedText.entries(of: SavedText.readLeniently(bytes)).contains { line in
            SavedText.words(of: String(line.text.prefix { $0 != ";" })).dropLast()
                .contains { ["DS", "DNSKEY"].contains($0.uppercased()) }
        }
        if hasRecord { return }
        self.fault(
            "dns.trust_anchor", "\(dns.trustAnchor) holds no DS or DNSKEY record",
            "write it with unbound-anchor, or leave trust_anchor out for the built-in keys")
    }

    /// Three renewals may be lost, and half of the session's time is left for transactions.
    private mutating func times(_ cluster: Settings.Cluster) {
        if cluster.renewal * 4 > cluster.sessionTime {
            self.fault(
                "cluster.renewal",
                "a renewal every \(Quantity.print(cluster.renewal)) is too infrequent for a "
                    + "session_time of \(Quantity.print(cluster.sessionTime))",
                "use at most a quarter of session_time")
        }
        if cluster.dotGuard * 2 > cluster.sessionTime {
            self.fault(
                "cluster.dot_guard",
                "dot_guard \(Quantity.print(cluster.dotGuard)) leaves too little of a "
                    + "session_time of \(Quantity.print(cluster.sessionTime))",
                "use at most half of session_time")
        }
    }

    /// A deleted key is an error of `check config` only, because mail does not depend on it.
    private mutating func authorityKey(_ file: String) {
        do {
            guard !file.isEmpty else { return }
            _ = try self.files.read(file)
        } catch {
            if error == .missing { return }
        }
        self.pem(file, "cluster.ca_key", holds: "PRIVATE KEY")
    }

    mutating func cluster(_ settings: inout Settings) {
        guard var cluster = settings.cluster else { return }
        guard self.files.checksMachine else { return self.times(cluster) }
        self.join(&cluster, data: settings.node.data)
        settings.cluster = cluster
        self.duplicates(cluster.seeds.map(\.name), "cluster.seeds")
        self.duplicates(cluster.seeds.map(\.endpoint.description), "cluster.seeds")
        let hasOwnFiles = self.places.written["cluster.join"] == nil
        if cluster.seeds.isEmpty, hasOwnFiles {
            self.fault("cluster.seeds", "cluster.seeds is empty", "name the founding nodes")
        }
        // A cluster with one seed grows by joins, so its size is not known here.
        if let copies = cluster.copies, cluster.seeds.count > 1, copies > cluster.seeds.count {
            self.fault(
                "cluster.copies", "\(copies) copies on \(cluster.seeds.count) nodes",
                "lower copies, or name more seeds")
        }
        self.times(cluster)
        if hasOwnFiles {
            if !cluster.ca.isEmpty { self.pem(cluster.ca, "cluster.ca", holds: "CERTIFICATE") }
            self.authorityKey(cluster.caKey)
            self.certificate(
                at: "cluster", name: "cluster", certificate: cluster.certificate, key: cluster.key,
                neededBy: "a cluster")
        }
        let listen = IPAddress(cluster.listen.host)
        if listen?.isUnspecified == true && cluster.advertise == nil {
            self.fault(
                "cluster.listen", "peers cannot reach \(cluster.listen)",
                "set cluster.advertise to the address that peers use")
        }
    }
}
