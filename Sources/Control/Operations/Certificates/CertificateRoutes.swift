// CertificateRoutes.swift - lists a node's certificates, and starts a renewal.

import API
import Cluster
package import HTTPServer
import Logging
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings
import Tables

extension RouteList<CertificateService> {
    package static var certificates: Self {
        var routes = Self()
        routes.add(API.listCertificates) { service, _, _ in await service.document() }
        routes.add(API.renewCertificate) { service, call, input in
            if let batch = try await service.renewal(isForced: input.body.isForced) {
                let facts: Logger.Metadata = ["force": "\(input.body.isForced)"]
                try await call.audit("certificate renewal requested", facts) { entry in
                    _ = try await service.node.tables.commit(batch, audit: entry)
                }
            }
            return await service.document()
        }
        return routes
    }
}

extension CertificateService {
    func document() async -> CertificatesDocument {
        let rows = await self.rows()
        // A caller who reads that the certificate is valid may connect at once.
        self.serve(rows)
        let now = SystemClock.wallTime()
        var document = CertificatesDocument()
        document.certificates =
            self.shared.issued.asArray.map { .init($0, source: "acme") }
            + self.shared.fromFiles.map { .init($0.info, source: "file", file: $0.file) }
            + self.shared.selfSignedInUse.asArray.map { .init($0, source: "self-signed") }
        guard !self.settings.names.isEmpty else { return document }
        let row = rows.first { $0.id == self.wantedID }
        var acme = CertificatesDocument.Renewal()
        acme.names = self.settings.names
        acme.directory = self.settings.directory
        acme.state = self.settings.agree ? Self.state(of: row, at: now) : "not_agreed"
        if let row, self.settings.agree {
            let next = max(RenewalSchedule.nextAttempt(row), now)
            acme.nextAttempt = acme.state == "ordering" ? nil : next.rfc3339
            acme.error = row.error.nilIfEmpty
        }
        document.acme = acme
        return document
    }

    private static func state(of row: ACMECertificate?, at now: WallTime) -> String {
        guard let row, !RenewalSchedule.isAttempting(row, at: now),
            now < RenewalSchedule.nextAttempt(row)
        else { return "ordering" }
        return row.attempts == 0 ? "valid" : "failing"
    }

    /// The change that lets the leader begin an attempt now. Returns nil if none is needed.
    fileprivate func renewal(isForced: Bool) async throws -> TableBatch? {
        guard self.settings.isOn else {
            throw NodeError.conflict("the cluster obtains no certificate; set acme.names and agree")
        }
        try await self.node.awaitCurrentState()
        let found = try await self.node.tables.row(ACMECertificate.self, RowKey(self.wantedID))
        let now = SystemClock.wallTime()
        guard let found, !RenewalSchedule.isAttempting(found.row, at: now) else { return nil }
        var row = found.row
        guard row.blockedUntil <= now else {
            throw NodeError.conflict(
                "the CA allows no attempt before \(row.blockedUntil.rfc3339), and the cluster will "
                    + "try then. Its last answer: \(row.error)")
        }
        row.retryAt = min(row.retryAt, now)
        if isForced { row.issued?.renewAt = now }
        let batch = TableBatch(replacing: found, with: row)
        return row == found.row ? nil : batch
    }
}

extension CertificatesDocument.Certificate {
    fileprivate init(_ info: CertificateInfo, source: String, file: String? = nil) {
        self.init()
        self.source = source
        self.file = file
        self.names = info.names + info.addresses.map(\.description)
        self.expires = info.notAfter.rfc3339
        self.fingerprint = info.fingerprint.hex
    }
}
