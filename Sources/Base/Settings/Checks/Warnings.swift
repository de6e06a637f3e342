// Warnings.swift - valid but risky settings, reported by `check config` and at startup.
//
// Takes     settings without a fault; who else may read the files that they name.
// Gives     warnings with their line numbers. No warning is fatal.
// See       WarningsOfMail for names, ports and hosts.

import Primitives

extension SettingsFault {
    fileprivate static let openRelay = "is almost an open relay"

    /// Whether this warns that a large part of the Internet may relay.
    package var isOfOpenRelay: Bool { self.what.contains(Self.openRelay) }
}

struct Warnings {
    let settings: Settings
    let places: Places
    private let files: FileAccess
    private var found: [SettingsFault] = []

    /// - Parameter path: the settings file itself.
    static func of(
        _ settings: Settings, path: String, places: Places, files: FileAccess
    ) -> [SettingsFault] {
        var warnings = Self(settings: settings, places: places, files: files)
        warnings.found = settings.warnings  // those that `Check` has met on its way
        warnings.ranges()
        warnings.balancers()
        warnings.secrets(path)
        warnings.limits()
        warnings.names()
        warnings.domains()
        warnings.uncheckedDomains()
        warnings.authentication()
        warnings.ports()
        warnings.circles()
        warnings.unusedRoutes()
        warnings.postmaster()
        warnings.idleness()
        warnings.tlsOverrides()
        warnings.providers()
        warnings.pools()
        warnings.accounts()
        warnings.feedback()
        warnings.acme()
        warnings.webhooks()
        warnings.repeatedFilters()
        return SettingsFaults(path: path, faults: warnings.found).faults
    }

    private init(settings: Settings, places: Places, files: FileAccess) {
        self.settings = settings
        self.places = places
        self.files = files
    }

    mutating func warn(_ path: String, _ what: String, _ remedy: String) {
        self.found.append(self.places[path].fault(what, remedy))
    }

    private mutating func idleness() {
        guard !self.settings.delivery.enabled, !self.settings.isClustered else { return }
        self.warn(
            "delivery.enabled",
            "delivery.enabled is false: all mail waits, since no other node is there to deliver it",
            "set it to true and restart, to deliver the mail")
    }

    // MARK: Addresses

    private mutating func networks(_ allow: [AddressRange], _ path: String, name: String) {
        if Self.areVast(allow) {
            self.warn(
                "\(path)[\(allow.firstIndex { Self.areVast([$0]) } ?? allow.count - 1)]",
                "\(name) \(Self.list(allow)) \(SettingsFault.openRelay): all its addresses may "
                    + "send to anywhere", "name your own networks")
        }
        self.hostBits(allow, path)
    }

    private mutating func oldDevices(_ ranges: [AddressRange], _ key: String, of listener: Int) {
        let path = "listener[\(listener)].\(key)"
        self.hostBits(ranges, path)
        guard Self.areVast(ranges) else { return }
        self.warn(
            path, "\(key) \(Self.list(ranges)) covers a large part of the internet",
            "name the networks of the old devices only")
    }

    private mutating func ranges() {
        self.networks(self.settings.relay.allow, "relay.allow", name: "relay.allow")
        for (index, listener) in self.settings.listeners.enumerated() {
            self.networks(listener.allow ?? [], "listener[\(index)].allow", name: "listener.allow")
            self.oldDevices(listener.oldTLSClients, "old_tls_clients", of: index)
            self.oldDevices(listener.plainAuthClients, "plain_auth_clients", of: index)
            let path = "listener[\(index)].proxy_trusted"
            if Self.areVast(listener.proxyTrusted) {
                self.warn(
                    path,
                    "proxy_trusted \(Self.list(listener.proxyTrusted)) lets a large part of the "
                        + "internet spoof its source address",
                    "name the balancers' addresses only")
            }
            self.hostBits(listener.proxyTrusted, path)
        }
    }

    /// Whether the ranges together cover as many public addresses as an IPv4 /7 or an IPv6 /15.
    /// Nobody owns a network that large.
    private static func areVast(_ ranges: [AddressRange]) -> Bool {
        AddressBlocks(ranges).coverAtLeast(v4Prefix: 7, v6Prefix: 15)
    }

    private static func list(_ ranges: [AddressRange]) -> String {
        let named = ranges.prefix(3).map(\.description).joined(separator: ", ")
        return ranges.count > 3 ? "\(named) and \(ranges.count - 3) more" : named
    }

    /// 10.1.2.3/8 may be meant as one address, but it admits 16 million.
    mutating func hostBits(_ ranges: [AddressRange], _ path: String) {
        for (index, range) in ranges.enumerated() where range.network != range.base {
            self.warn(
                "\(path)[\(index)]", "\(range) means all of \(range.network)/\(range.prefix)",
                "write \(range.base) for the one address, or the network that you mean")
        }
    }

    private mutating func balancers() {
        let own = self.settings.listeners.filter { !$0.proxyProtocol }.flatMap { $0.allow ?? [] }
        let allow = self.settings.relay.allow
        for (index, listener) in self.settings.listeners.enumerated() {
            for balancer in listener.proxyTrusted {
                guard
                    let range = (allow + own).first(where: {
                        $0.contains(balancer.base) && $0.prefix <= balancer.prefix
                    })
                else { continue }
                let key = allow.contains(range) ? "relay.allow" : "listener.allow"
                self.warn(
                    "listener[\(index)].proxy_trusted",
                    "listener \(listener.address): proxy_trusted \(balancer) is inside of "
                        + "\(key) \(range): what this balancer passes to a listener without "
                        + "proxy_protocol may be sent to anywhere", "leave it out of \(key)")
            }
        }
    }

    // MARK: Files

    /// Write access to a certificate or the user file is as dangerous as a leaked key: it lets an
    /// attacker read or send mail.
    private mutating func secrets(_ path: String) {
        let settings = self.settings
        var secrets = [
            ("relay.users", settings.relay.users), ("admin.token_file", settings.admin.tokenFile),
            ("admin.key", settings.admin.key), ("cluster.key", settings.cluster?.key ?? ""),
            ("api.key", settings.api.key), ("notify.url_file", settings.notify.urlFile),
            ("cluster.ca_key", settings.cluster?.caKey ?? ""),
            ("cluster.join_secret_file", settings.cluster?.joinSecretFile ?? ""),
        ]
        var others = [
            ("admin.certificate", settings.admin.certificate),
            ("api.certificate", settings.api.certificate),
            ("cluster.ca", settings.cluster?.ca ?? ""),
            ("cluster.certificate", settings.cluster?.certificate ?? ""),
        ]
        for (index, listener) in settings.listeners.enumerated() {
            secrets.append(("listener[\(index)].key", listener.key))
            others.append(("listener[\(index)].certificate", listener.certificate))
        }
        for (table, route) in settings.nextHosts {
            secrets.append(("\(table).password_file", route.passwordFile))
            secrets.append(("\(table).key", route.key))
            secrets.append(("\(table).secret_file", route.posting.secretFile))
            if route.posting.url?.userInfo != nil {
                secrets.append(("\(table).via", self.places["\(table).via"].file ?? path))
            }
            secrets.append(("\(table).oauth_client_secret_file", route.oauth.clientSecretFile))
            secrets.append(("\(table).oauth_refresh_token_file", route.oauth.refreshTokenFile))
            secrets.append(("\(table).oauth_key", route.oauth.keyFile))
            others.append(("\(table).oauth_certificate", route.oauth.certificateFile))
            others.append(("\(table).certificate", route.certificate))
        }
        for (table, route) in settings.nextHosts
        where !route.password.isEmpty && route.passwordFile.isEmpty {
            let name = "\(table).password"
            secrets.append((name, self.places[name].file ?? path))
        }
        for (index, pool) in settings.pools.enumerated() where !pool.proxyPassword.isEmpty {
            let isInline = pool.proxyPasswordFile.isEmpty
            let name = "pool[\(index)].proxy_password\(isInline ? "" : "_file")"
            secrets.append(
                (name, isInline ? self.places[name].file ?? path : pool.proxyPasswordFile))
        }
        secrets += settings.apiKeys.enumerated().map { ("key[\($0)].token_file", $1.tokenFile) }
        secrets += settings.domains.enumerated().map { ("domain[\($0)].key_file", $1.keyFile) }
        if !settings.notify.url.isEmpty {
            secrets.append(("notify.url", self.places["notify.url"].file ?? path))
        }
        others += ([path] + self.places.otherFiles).map { ("", $0) }
        var seen: Set<String> = []
        for (name, file) in secrets where !file.isEmpty && seen.insert(file).inserted {
            let exposure = self.files.exposure(file)
            if exposure.isEmpty { continue }
            let may = exposure.contains(.writable) ? "read and change" : "read"
            self.warn(
                name, "every user of this machine can \(may) \(file)", "chmod o-rwx \(file)")
        }
        for (name, file) in others where !file.isEmpty && seen.insert(file).inserted {
            if !self.files.exposure(file).contains(.writable) { continue }
            self.warn(name, "every user of this machine can change \(file)", "chmod o-w \(file)")
        }
    }

    // MARK: Limits

    private mutating func limits() {
        let relay = self.settings.relay
        if relay.maxMessageBytes > relay.maxQueuedBytes {
            self.warn(
                "relay.max_queued_bytes",
                "max_queued_bytes \(Quantity.print(bytes: relay.maxQueuedBytes)) is less than one "
                    + "message of max_message \(Quantity.print(bytes: relay.maxMessageBytes))",
                "raise it, or lower max_message")
        }
        if relay.idleTimeout > relay.sessionTimeout {
            self.warn(
                "relay.session_timeout",
                "session_timeout \(Quantity.print(relay.sessionTimeout)) ends sessions before "
                    + "idle_timeout \(Quantity.print(relay.idleTimeout)) does",
                "raise it, or lower idle_timeout")
        }
    }
}
