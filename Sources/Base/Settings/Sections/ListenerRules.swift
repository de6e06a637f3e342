// ListenerRules.swift - the keys of `[[listener]]` that say who may send there, and with what TLS.

package import Primitives

extension Settings.Listener {
    package enum MinimumTLS: String, Hashable, Sendable, CaseIterable {
        case tls12 = "1.2"
        case tls13 = "1.3"
    }

    /// The networks that may relay here without signing in.
    package func networks(_ relay: Settings.Relay) -> [AddressRange] { self.allow ?? relay.allow }

    /// Whether those networks are offered AUTH here, and may give a name that no user has.
    package func acceptsAnyLogin(_ relay: Settings.Relay) -> Bool {
        self.isDev
            || relay.authAcceptsAny && relay.dovecot == nil && self.tls == .off && self.offersSignIn
    }
}

extension Kind where Value == [AllowedNetwork]? {
    /// "auto" means nil.
    fileprivate static var rangesOrAuto: Kind {
        let ranges = Kind<[AllowedNetwork]>.allowedNetworks
        return Kind(
            name: "\(ranges.name), or \"auto\"",
            parse: { node throws(ValueFault) in
                if case .text("auto") = node { return nil }
                return try ranges.parse(node)
            }, print: { $0.map(ranges.print) ?? "\"auto\"" })
    }
}

extension Catalogue {
    static var listenerRules: [Key<Settings.Listener>] {
        let ranges = Kind<[AddressRange]>.ranges()
        return [
            Key(
                "allow", .rangesOrAuto, \.allowed,
                "Clients that may relay through this listener without authenticating. The list "
                    + "replaces relay.allow, so [] allows no clients. \"auto\" uses relay.allow."
            ),
            Key(
                "auth", .flag, \.offersSignIn,
                "If false, clients cannot authenticate on this listener, either with AUTH or "
                    + "with a certificate."),
            Key(
                "require_tls", .flag, \.requiresTLS,
                "If true, MAIL is rejected with 530 until the client uses STARTTLS. Do not "
                    + "enable this on a public MX host."),
            Key(
                "min_tls",
                .choice.advising(
                    "choose \"1.2\" or \"1.3\"; name devices that need less in old_tls_clients"),
                \.minimumTLS, "The minimum TLS version."),
            Key(
                "old_tls_clients", ranges, \.oldTLSClients,
                "Legacy devices that may use TLS 1.0 or later, regardless of min_tls."),
            Key(
                "plain_auth_clients", ranges, \.plainAuthClients,
                "Legacy devices that may authenticate and send without TLS, regardless of "
                    + "require_tls. Their passwords can be read on the network."),
            Key(
                "hide_client", .flagOrAuto, \.hidesClient,
                "Overrides relay.hide_client for this listener, unless the value is \"auto\"."),
            Key(
                "hide_extensions", .hiddenExtensions, \.hiddenExtensions,
                "EHLO keywords and AUTH mechanisms that are not offered. Their commands and "
                    + "parameters are refused."
            ),
        ]
    }
}

extension Check {
    mutating func rules(of listener: Settings.Listener, _ path: String) {
        self.openRelay(listener.allow ?? [], "\(path).allow")
        self.hiddenExtensions(of: listener, path)
        let old = [
            ("old_tls_clients", listener.oldTLSClients),
            ("plain_auth_clients", listener.plainAuthClients),
        ]
        for (key, ranges) in old {
            guard let range = ranges.first(where: { $0.prefix == 0 }) else { continue }
            self.fault(
                "\(path).\(key)", "\(range) in \(key) takes the protection from every client",
                "name the networks of the old devices only")
        }
        let needTLS = [
            ("require_tls", listener.requiresTLS), ("min_tls", listener.minimumTLS != .tls12),
            ("old_tls_clients", !listener.oldTLSClients.isEmpty),
        ]
        for (key, isSet) in needTLS where isSet && listener.tls == .off {
            self.fault(
                "\(path).\(key)", "\(key) on a listener without TLS",
                "set tls, certificate and key, or remove it")
        }
        if !listener.plainAuthClients.isEmpty, !listener.offersSignIn || listener.tls == .implicit {
            self.fault(
                "\(path).plain_auth_clients",
                "plain_auth_clients on a listener with "
                    + (listener.offersSignIn ? "tls = \"implicit\"" : "auth = false"),
                "remove it, or move it to another listener")
        }
        if listener.mode == .submission, !listener.offersSignIn, listener.allow == [],
            listener.xclientTrusted.isEmpty
        {
            self.fault(
                "\(path).auth", "nobody can send here: auth is false and allow is empty",
                "remove auth, or name networks in allow")
        }
    }

    mutating func openRelay(_ allow: [AddressRange], _ path: String) {
        for (index, range) in allow.enumerated() where range.prefix == 0 {
            self.fault(
                "\(path)[\(index)]",
                "\(range) makes an open relay: anybody could send to anywhere",
                "name your own networks")
        }
    }
}
