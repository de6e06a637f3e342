// ACMESettings.swift - the table `[acme]`: which certificate the cluster obtains, and from whom.

import Primitives

extension Settings {
    package struct ACME: SettingsTable {
        package static let letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
        /// Let's Encrypt puts at most this many names into one certificate.
        package static let namesMax = 100

        package var names: [String] = []
        package var agree = false
        package var admin = false
        package var directory = Self.letsEncrypt
        /// The authority of the directory's HTTPS certificate. Empty: those of the system.
        package var ca = ""
        package var listen = Endpoint(host: "0.0.0.0", port: 80)
        package init() {}

        /// Whether a node may contact the CA.
        package var isOn: Bool { self.agree && !self.names.isEmpty }
    }

    /// The listeners and the API port that use TLS and name no certificate of their own.
    package var portsWithoutCertificate: [String] {
        let listeners = self.listeners.filter { $0.tls != .off && $0.certificate.isEmpty }
        let isAPIWithout = self.api.usesTLS && self.api.certificate.isEmpty
        return listeners.map { "listener \($0.address)" } + (isAPIWithout ? ["api.listen"] : [])
    }
}

extension Catalogue {
    static let acme = Section<Settings.ACME>(
        name: "acme", storage: .one(\.acme), check: { $0.acme($1.acme) },
        text: "A certificate for all ports and nodes, which the cluster obtains and renews "
            + "automatically; see Docs/Guides/Certificates.md.",
        keys: acmeKeys,
        synonyms: ["domains": "names", "server": "directory", "agree_tos": "agree"])

    private static var directoryURL: Kind<String> {
        .text(
            "URL", like: "\"https://ca.example.com/acme/directory\"", rule: "an https URL",
            { WebURL($0)?.isSecure == true ? $0 : nil })
    }

    private static var acmeKeys: [Key<Settings.ACME>] {
        let name = Kind<String>.host.advising(
            "write it like \"mail.example.com\"; HTTP-01 cannot validate a wildcard")
        return [
            Key(
                "names", .list(of: name, limit: Settings.ACME.namesMax, name: "list of host names"),
                \.names,
                "The host names in the certificate. Connections to port 80 of each name must "
                    + "reach `listen` on one of the nodes. An empty list disables ACME."
            ),
            Key(
                "agree", .flag, \.agree,
                "Set this to true to agree to the CA's terms of service. Until then, the CA is "
                    + "not contacted."
            ),
            Key(
                "admin", .flag, \.admin,
                "If true, the admin port presents the ACME certificate even for names that are "
                    + "in the node's own certificate, such as `node.hostname`. Clients that use "
                    + "such a name and trust only the cluster's CA can then no longer connect."
            ).perNode,
            Key(
                "directory", Self.directoryURL, \.directory,
                "The CA's ACME directory. The default is Let's Encrypt."
            ),
            Key(
                "ca", .file, \.ca,
                "For a private CA, a PEM file with the CA certificate that verifies the "
                    + "directory's HTTPS server. If empty, the system's CAs are used."
            ),
            Key(
                "listen", .listen, \.listen,
                "The address on which the node answers HTTP-01 challenges. 0.0.0.0 includes "
                    + "IPv6. The cluster stores this setting only if the address is 0.0.0.0, "
                    + "[::] or 127.0.0.1."
            ).perNode,
        ]
    }
}

extension Check {
    mutating func acme(_ acme: Settings.ACME) {
        self.duplicates(acme.names, "acme.names")
        if !acme.ca.isEmpty { self.pem(acme.ca, "acme.ca", holds: "CERTIFICATE") }
        let isPublicCA = acme.directory == Settings.ACME.letsEncrypt
        for (index, name) in acme.names.enumerated()
        where IPAddress(name) != nil || isPublicCA && !name.contains(".") {
            self.fault(
                "acme.names[\(index)]", "the CA cannot certify \(name)",
                "give the full DNS name that clients use, such as mail.example.com")
        }
    }
}

extension Warnings {
    mutating func acme() {
        let acme = self.settings.acme
        guard !acme.names.isEmpty, !acme.agree else { return }
        let terms =
            acme.directory == Settings.ACME.letsEncrypt
            ? "the terms at https://letsencrypt.org/repository/" : "the CA's terms"
        self.warn(
            "acme.names", "no certificate is requested until you agree to the CA's terms",
            "read \(terms), and set acme.agree to true")
    }
}
