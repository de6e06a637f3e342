// PeerCertificates.swift - this node's cluster certificate and the authority it trusts.
//
// Takes     the files of `cluster.certificate`, `cluster.key` and `cluster.ca`; the certificate
//           that the node has renewed.
// Gives     TLS contexts for new connections, reloaded when the files change. Open connections are
//           not verified again.
// See       WatchedFiles; Docs/Guides/NodeCertificates.md for new certificates and a new authority.

import Logging
import Networking
package import OpenSSL
import Primitives
import Settings

struct PeerCertificates: Sendable {
    let server: TLSServerContext
    let client: TLSClientContext
    /// For clients without a certificate. Its session tickets are not valid for `server`.
    let open: TLSServerContext
    let identity: CertificateFiles
    let key: AuthorizedKeys.OwnKey

    /// - Throws: an error that names the file and says what to do about it, also if the certificate
    ///   is for another name than `node`.
    init(_ settings: Settings.Cluster, _ node: NodeName, data: String?) throws(OpenSSLError) {
        let stated = CertificateFiles(certificate: settings.certificate, key: settings.key)
        let identity = data.map { stated.renewed(in: $0, authority: settings.ca) } ?? stated
        self.identity = identity
        self.server = try TLSServerContext(
            [identity], clients: .certified(by: settings.ca), minimum: .tls13)
        self.client = try TLSClientContext(
            trust: .authority(settings.ca), identity: identity, minimum: .tls13)
        self.open = try TLSServerContext([identity], authority: settings.ca)
        self.key = AuthorizedKeys.OwnKey(
            fingerprint: self.server.certificates[0].keyFingerprint.bytes,
            secret: try self.server.secret.bytes)
        let shown = self.server.certificates[0].commonName
        guard shown == node else {
            throw OpenSSLError(
                label: "certificate_name",
                detail: "the certificate \(settings.certificate) is for \"\(shown)\", "
                    + "this node is \"\(node)\"",
                remedy: "Give the certificate that `posthouse ca issue --node \(node)` made")
        }
    }

    static func watched(
        _ settings: Settings.Cluster, _ node: NodeName, data: String?
    ) throws(OpenSSLError) -> WatchedFiles<PeerCertificates> {
        let renewed = data.map { ["\($0)/\(CertificateFiles.renewedName)"] } ?? []
        return try WatchedFiles([settings.certificate, settings.key, settings.ca] + renewed) {
            () throws(OpenSSLError) in try PeerCertificates(settings, node, data: data)
        }
    }
}

extension PeerMesh {
    /// Checks the files for changes now.
    func reloadCertificates() {
        if let event = self.certificates.reload() {
            Self.report(event, self.settings, self.logger)
        }
    }

    func watchCertificates() {
        let (settings, logger) = (self.settings, self.logger)
        Self.warn(of: self.certificates.current, settings, logger)
        self.certificates.watch(on: self.loop) { Self.report($0, settings, logger) }
    }

    /// Warns if peers would reject the certificate. Open connections hide this until they close.
    private static func warn(
        of own: PeerCertificates, _ settings: Settings.Cluster, _ logger: Logger
    ) {
        let end = own.server.certificates[0].notAfter
        let expired = OpenSSLError(
            label: "certificate_expired",
            detail: "the certificate \(own.identity.certificate) expired at \(end.rfc3339)",
            remedy: "If the cluster keeps its authority, the node renews it in a moment; with an "
                + "empty data directory it cannot, and needs `posthouse join` with a new token. "
                + "In another cluster, make a new one with `posthouse ca issue`")
        let isExpired = end < SystemClock.wallTime()
        guard let fault = own.identity.fault(with: settings.ca) ?? (isExpired ? expired : nil)
        else {
            return
        }
        logger.warning(
            "other nodes will refuse this one",
            metadata: ["reason": "\(fault.detail)", "remedy": "\(fault.remedy)"])
    }

    private static func report(
        _ event: WatchedFiles<PeerCertificates>.Event, _ settings: Settings.Cluster,
        _ logger: Logger
    ) {
        switch event {
        case .reloaded(let fresh):
            logger.notice(
                "the cluster's certificates reloaded",
                metadata: ["until": "\(fresh.server.certificates[0].notAfter.rfc3339)"])
            Self.warn(of: fresh, settings, logger)
        case .rejected(let error):
            logger.error(
                "the cluster's certificates not reloaded, the old ones stay",
                metadata: ["reason": "\(error.detail)", "remedy": "\(error.remedy)"])
        }
    }
}

extension NodeAccess {
    /// What the node shows its peers, and why newer files are not in use. Nil without peers.
    package func peerCertificate() async -> (TLSServerContext, OpenSSLError?)? {
        await self.onLoop { $0.mesh?.certificates }.map { ($0.current.server, $0.rejection) }
    }
}
