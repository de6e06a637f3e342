// CertificateService.swift - gives the node's ports their certificates, and has them renewed.
//
// Behind a load balancer, no single machine can run an ACME client: the CA's validation request may
// reach any node, and every node needs the result. So the leader orders the certificate, and keeps
// the order in a replicated row. Every node answers the CA from that row, and serves the
// certificate as soon as the row has it.
//
// Takes     the settings in force, and the table of ACME certificates.
// Gives     `shared` for the ports; warnings in the status.
// Never     contacts a CA unless `acme.agree` is true.
// See       ACMEAttempt, RenewalSchedule; Docs/Internals/Secrets.md#certificates.

package import Cluster
import Logging
import MailQueue
package import NIOCore
package import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
package import Settings
import Tables

package actor CertificateService {
    enum Limit {
        static let tick = Duration.seconds(1)
        /// Changed files are noticed after at most this many ticks.
        static let fileTicks = 10
        /// Rows of earlier names and CAs. An operator who returns to them needs no new certificate.
        static let earlierRows = 7
    }

    package nonisolated let shared: SharedCertificates
    nonisolated let node: NodeAccess
    private(set) var settings: Settings.ACME
    private var port: ChallengePort?
    private var network: (resolver: Resolver, loop: any EventLoop)?
    /// The chain that `shared` has from the table.
    private var servedChain: String?
    private var work: Task<Void, Never>?
    private var ticker: Task<Void, Never>?
    private var isStopped = false

    package init(_ node: NodeAccess, _ settings: Settings) {
        self.node = node
        self.settings = settings.acme
        let file = SelfSignedFile(settings.node, otherHosts: settings.devHosts, logger: node.logger)
        self.shared = SharedCertificates { () throws(OpenSSLError) in try file.load() }
    }

    /// Call once the node has started, and before its ports for mail open.
    package func start(_ settings: Settings, resolver: Resolver, loop: any EventLoop) async {
        self.network = (resolver, loop)
        let port = ChallengePort(self.node, loop: loop)
        self.port = port
        self.node.serve(.challengePort) { _ in await port.isOpen ? [1] : [0] }
        await self.use(settings)
        self.ticker = Task {
            for count in 1... {
                guard await Periodic.wait(Limit.tick) else { return }
                if count % Limit.fileTicks == 0 { self.shared.reloadFiles() }
                await self.tick()
            }
        }
    }

    package func use(_ settings: Settings) async {
        if settings.acme != self.settings { self.work?.cancel() }
        self.settings = settings.acme
        var files = settings.listeners.filter { $0.tls != .off }.map { ($0.certificate, $0.key) }
        if settings.api.usesTLS { files.append((settings.api.certificate, settings.api.key)) }
        files.append((settings.admin.certificate, settings.admin.key))
        self.shared.use(files: files.filter { !$0.0.isEmpty }.map(CertificateFiles.init))
        self.shared.preferIssued(settings.acme.admin)
        self.serve(await self.rows())
    }

    package func stop() async {
        self.isStopped = true
        self.ticker?.cancel()
        self.work?.cancel()
        await self.port?.listen(on: nil)
    }

    var wantedID: String {
        ACMECertificate.id(directory: self.settings.directory, names: self.settings.names)
    }

    nonisolated func rows() async -> [ACMECertificate] {
        await self.node.peekRows(ACMECertificate.self)
    }

    private func tick() async {
        await self.port?.listen(on: self.settings.isOn ? self.settings.listen : nil)
        let rows = await self.rows()
        self.serve(rows)
        let state = await self.node.state()
        let leads = state.leadingTerm != nil && state.hasBestSettings
        var symptoms = await self.port?.symptoms(on: state.name) ?? []
        if leads {
            let row = rows.first { $0.id == self.wantedID }
            symptoms += Self.symptoms(self.settings, row)
        }
        self.node.report(symptoms: symptoms, from: "acme")
        guard leads, self.work == nil, !self.isStopped else { return }
        self.work = Task {
            do {
                try await self.lead(rows)
            } catch {
                // The row says where to continue, so the next tick or the next leader does that.
                self.node.logger.debug(
                    "the certificate's renewal is interrupted", metadata: ["reason": "\(error)"])
            }
            self.work = nil
        }
    }

    func serve(_ rows: [ACMECertificate]) {
        guard !self.settings.names.isEmpty,
            let row = ACMECertificate.served(
                among: rows, wanted: self.wantedID, at: SystemClock.wallTime()),
            let issued = row.issued
        else {
            // After the loss of the seal key, the certificate in memory serves until its successor.
            guard self.settings.names.isEmpty, self.servedChain.take() != nil else { return }
            return self.shared.use(issued: nil)
        }
        guard issued.chain != self.servedChain else { return }
        do {
            let key = try self.node.seal.text(issued.key, of: row)
            let held = try HeldCertificate(pem: issued.chain + key)
            self.shared.use(issued: held)
            self.servedChain = issued.chain
            self.node.logger.notice(
                "the ports serve the CA's certificate",
                metadata: ["until": "\(held.info.notAfter.rfc3339)"])
        } catch {
            // The status reports a missing seal key, and each tick tries again.
            self.node.logger.debug(
                "the CA's certificate cannot be opened", metadata: ["reason": "\(error)"])
        }
    }

    /// Takes the one step that is due, if any.
    private func lead(_ rows: [ACMECertificate]) async throws {
        if let row = rows.first(where: { $0.secrets.contains(where: self.isLost(in: $0)) }) {
            return try await self.dropLostSecrets(of: row.key)
        }
        let settings = self.settings
        guard settings.isOn, let network else { return }
        let id = self.wantedID
        guard let stored = try await self.node.tables.row(ACMECertificate.self, RowKey(id)) else {
            var batch = TableBatch()
            let row = ACMECertificate(id: id, directory: settings.directory, names: settings.names)
            batch.put(row, if: .absent)
            for old in ACMECertificate.surplus(among: rows) {
                batch.add(ACMECertificate.table.id, old.key, nil, if: .always, else: .skip)
            }
            try await self.node.tables.commit(batch)
            return
        }
        var attempt = ACMEAttempt(
            node: self.node, settings: settings, resolver: network.resolver, loop: network.loop,
            stored: stored)
        let now = SystemClock.wallTime()
        if RenewalSchedule.nextAttempt(stored.row) <= now {
            try await attempt.run()
        } else if let issued = stored.row.issued, issued.askAt <= now, now < issued.renewAt {
            try await attempt.askForRenewalTime()
        }
    }

    private func isLost(in row: ACMECertificate) -> (Sealed) -> Bool {
        { [seal = self.node.seal] in seal.fault(opening: $0, of: row) == .lost }
    }

    /// After a restore without the seal key, the cluster starts again with new keys. The back-off
    /// stays in the row.
    private func dropLostSecrets(of key: RowKey) async throws {
        guard let stored = try await self.node.tables.row(ACMECertificate.self, key) else { return }
        var row = stored.row
        let isLost = self.isLost(in: row)
        if row.accountKey.map(isLost) == true { row.accountKey = nil }
        if row.issued.map({ isLost($0.key) }) == true { row.issued = nil }
        row.order = nil
        try await self.node.tables.put(row, if: .version(stored.version))
    }

    static func symptoms(_ settings: Settings.ACME, _ row: ACMECertificate?) -> [StatusReason] {
        guard let first = settings.names.first else { return [] }
        let name = settings.names.count > 1 ? "\(first) and other names" : first
        func warning(_ sentence: String, _ remedy: String) -> [StatusReason] {
            var problem = StatusReason(.acmeFailing, sentence, remedy: remedy)
            // Neither advice about the settings nor a single failure causes a notification.
            problem.needsAttention = settings.agree && row?.attempts ?? 0 > 1
            return [problem]
        }
        guard settings.agree else {
            return warning(
                "no certificate for \(name) is requested until you agree to the CA's terms",
                "read the terms, and run posthouse config set acme.agree true")
        }
        guard let row, !row.error.isEmpty else { return [] }
        let what =
            row.certificate.map {
                "the certificate for \(name), valid until \($0.notAfter.rfc3339),"
            }
            .map { "\($0) has not been renewed" }
            ?? "the certificate for \(name) has not been obtained"
        let next = "the next attempt is at \(RenewalSchedule.nextAttempt(row).rfc3339)"
        if row.blockedUntil > row.retryAt {
            return warning("\(what): \(row.error)", "wait, as the CA requires; \(next)")
        }
        let advice =
            row.refusals == 0
            ? "check that the nodes can reach acme.directory and open acme.listen"
            : "check that each name's A and AAAA records and port 80 lead to acme.listen"
        return warning(
            "\(what): \(row.error)", "\(advice); \(next), or run posthouse certificate renew")
    }
}

extension ACMECertificate {
    /// The rows to delete when a new one is added. Rows without a certificate go first, so that
    /// many mistyped names cannot push out the certificate in use.
    static func surplus(among rows: [Self]) -> [Self] {
        let never = WallTime(milliseconds: 0)
        let newestFirst = rows.sorted {
            ($0.issued?.obtainedAt ?? never, $0.attemptedAt)
                > ($1.issued?.obtainedAt ?? never, $1.attemptedAt)
        }
        return Array(newestFirst.dropFirst(CertificateService.Limit.earlierRows))
    }
}
