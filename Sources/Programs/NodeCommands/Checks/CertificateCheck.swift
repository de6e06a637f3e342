// CertificateCheck.swift - what only OpenSSL sees in the certificates that a settings file names.
//
// Takes     settings without a fault of their own; the time.
// Gives     faults for damaged certificates and mismatched keys; warnings for near expiry, for
//           incomplete chains and for names that are not this relay's.
// Standard  RFC 5280 §4.1.2.5 (validity), RFC 9525 §6.3 (names).

import CLI
import OpenSSL
import Operations
import Primitives
import Settings

struct CertificateCheck {
    private(set) var faults: [SettingsFault] = []
    private(set) var warnings: [SettingsFault] = []
    /// The warnings of certificates that are not valid now.
    private(set) var outOfDate: [SettingsFault] = []

    init(_ settings: Settings, now: WallTime) {
        var pairs = settings.listeners.filter { $0.tls != .off && !$0.certificate.isEmpty }
            .map { ("listener \($0.address)", $0.certificate, $0.key) }
        if !settings.admin.certificate.isEmpty {
            pairs.append(("admin", settings.admin.certificate, settings.admin.key))
        }
        if settings.api.listen != nil, !settings.api.certificate.isEmpty {
            pairs.append(("api", settings.api.certificate, settings.api.key))
        }
        // Thousands of routes may share one certificate.
        var seen: Set<[String]> = []
        pairs += settings.routes
            .filter { !$0.certificate.isEmpty && seen.insert([$0.certificate, $0.key]).inserted }
            .map { ("route to \($0.via)", $0.certificate, $0.key) }
        self.warnings += settings.warningsOfEndedOverrides(at: now)
        if !SystemAuthorities.exist,
            let warning = settings.warningWithoutAuthorities(remedy: SystemAuthorities.remedy)
        {
            self.warnings.append(warning)
        }
        // A node with `join` has no seed and no certificate before its first start.
        if let cluster = settings.cluster, !cluster.seeds.isEmpty {
            let files = CertificateFiles(cluster, data: settings.node.data)
            pairs.append(("cluster", files.certificate, files.key))
            self.faults += Self.faults(ofKey: cluster.caKey)
        }
        for (owner, certificate, key) in pairs {
            do throws(OpenSSLError) {
                let clientCA = owner.hasPrefix("listener") ? settings.relay.clientCA : ""
                let context = try TLSServerContext(
                    [CertificateFiles(certificate: certificate, key: key)],
                    clients: clientCA.isEmpty ? .anyone : .invited(by: clientCA))
                guard let info = context.certificates.first else { continue }
                self.time(info, "\(owner): \(certificate)", now)
                for issuer in context.issuers.joined() where issuer != info {
                    let name = "the issuer \"\(issuer.commonName)\""
                    self.time(issuer, "\(owner): \(name) in \(certificate)", now)
                }
                if owner.hasPrefix("listener") {
                    self.names(info, "\(owner): \(certificate)", settings)
                } else if owner == "cluster", let cluster = settings.cluster {
                    self.peers(info, cluster, settings.node)
                }
            } catch {
                self.faults.append(SettingsFault(error, of: owner))
            }
        }
        self.warnings += UsageWarnings.chains(settings)
        self.clients(settings)
        self.selfSigned(settings)
    }

    private mutating func selfSigned(_ settings: Settings) {
        let files =
            settings.listeners.filter { $0.tls != .off }.map(\.certificate)
            + [settings.api.usesTLS ? settings.api.certificate : "", settings.admin.certificate]
        let ports = settings.portsWithoutCertificate
        guard !ports.isEmpty, settings.acme.names.isEmpty, files.allSatisfy(\.isEmpty) else {
            return
        }
        self.warnings.append(
            SettingsFault(
                what:
                    "\(ports.joined(separator: ", ")): the certificate is self-signed, so clients "
                    + "that verify will fail",
                remedy: "add [acme], or set certificate and key; see "
                    + "Docs/Guides/Certificates.md"))
    }

    /// Loads the files that only outgoing connections use.
    private mutating func clients(_ settings: Settings) {
        var clients: [(owner: String, trust: TLSClientContext.Trust, identity: CertificateFiles?)] =
            settings.webhooks.filter { !$0.ca.isEmpty }
            .map { ("webhook \($0.qualifiedName)", .authority($0.ca), nil) }
        if !settings.acme.ca.isEmpty { clients.append(("acme", .authority(settings.acme.ca), nil)) }
        for host in settings.routes.flatMap(\.fallbacks) where !host.certificate.isEmpty {
            let identity = CertificateFiles(certificate: host.certificate, key: host.key)
            clients.append(("fallback to \(host.via)", .nobody, identity))
        }
        for (owner, trust, identity) in clients {
            do throws(OpenSSLError) {
                _ = try TLSClientContext(trust: trust, identity: identity)
            } catch {
                self.warnings.append(SettingsFault(error, of: owner))
            }
        }
    }

    /// Checks what peers require of this node's certificate.
    private mutating func peers(
        _ info: CertificateInfo, _ cluster: Settings.Cluster, _ machine: Settings.Node
    ) {
        let (files, node) = (CertificateFiles(cluster, data: machine.data), machine.name)
        if info.commonName != node {
            self.faults.append(
                SettingsFault(
                    what: "cluster: \(cluster.certificate) is for \"\(info.commonName)\", and this "
                        + "node is \"\(node)\"",
                    remedy: "give the certificate that posthouse ca issue --node \(node) made"))
        } else if let fault = files.fault(with: cluster.ca) {
            self.warnings.append(SettingsFault(fault, of: "cluster"))
        }
    }

    private mutating func time(_ info: CertificateInfo, _ place: String, _ now: WallTime) {
        guard let phrase = Expiry.phrase(from: info.notBefore, to: info.notAfter, at: now) else {
            return
        }
        let warning = SettingsFault(what: "\(place) \(phrase)", remedy: "renew it")
        self.warnings.append(warning)
        if info.notBefore > now || info.notAfter <= now { self.outOfDate.append(warning) }
    }

    /// Clients may know the relay by other names than `node.hostname`, but hardly by names of other
    /// domains.
    private mutating func names(
        _ info: CertificateInfo, _ place: String, _ settings: Settings
    ) {
        let names = info.names.isEmpty ? [info.commonName.lowercased()] : info.names
        let domains = ([settings.node.hostname] + settings.relay.domains).map(Self.parent)
        if names.contains(where: { domains.contains(Self.parent($0)) }) { return }
        if !info.addresses.isEmpty { return }
        let named = names.prefix(3).filter { !$0.isEmpty }.joined(separator: ", ")
        self.warnings.append(
            SettingsFault(
                what: "\(place) is for \(named.isEmpty ? "no name" : named), not for "
                    + settings.node.hostname,
                remedy: "get one for the name that clients use"))
    }

    /// The last two labels.
    private static func parent(_ name: String) -> String {
        name.split(separator: ".").suffix(2).joined(separator: ".")
    }

    private static func faults(ofKey file: String) -> [SettingsFault] {
        guard !file.isEmpty, !SetupFiles.exists(file) else { return [] }
        let remedy = "restore it, or remove cluster.ca_key and cluster.share_ca_key"
        return [SettingsFault(line: 0, what: "the CA's key \(file) does not exist", remedy: remedy)]
    }
}

extension SettingsFault {
    /// A fault of the settings as a whole.
    init(what: String, remedy: String) { self.init(line: 0, what: what, remedy: remedy) }

    fileprivate init(_ error: OpenSSLError, of owner: String) {
        self.init(what: "\(owner): \(error.detail)", remedy: error.remedy)
    }
}
