// Authority.swift - the authority that a node signs with, and its way into the cluster.
//
// Durable   the authority and the names of all members are stored in one entry, so no member is
//           ever locked out by it.
// Threads   blocks, so it never runs on an event loop.
// See       Docs/Internals/Membership.md#the-ca.

import Cluster
import Logging
import Networking
import NodeAPI
package import OpenSSL
import Primitives
import QueueModel
package import Settings
import Storage
import Tables

/// Why there is no authority to sign with. The sentence has the next step.
struct AuthorityFault: Error {
    var sentence: String
    /// It may pass within seconds.
    var isPassing = false
}

/// As one node sees it at one instant.
struct Authority {
    /// A machine that sends from many addresses needs no certificate for all of them.
    private static let addressesMax = 100

    let state: EnrollmentState
    let node: NodeAccess

    /// Nil on a node without peers.
    init?(of node: NodeAccess) async {
        guard let state = await node.enrollmentState() else { return nil }
        (self.state, self.node) = (state, node)
    }

    var folder: JoinTokenFolder { JoinTokenFolder(data: self.state.settings.node.data) }
    var keyFile: String { self.state.settings.cluster?.caKey ?? "" }

    /// The certificates of `cluster.ca`.
    func trusted() throws(AuthorityFault) -> String { try Self.certificates(self.state.cluster.ca) }

    /// The cluster's authority, else that of this node's files.
    func signer() throws(AuthorityFault) -> IssuedCertificate {
        do {
            if let kept = try self.kept() { return kept }
        } catch {
            if error.isPassing || self.keyFile.isEmpty { throw error }
        }
        return try Self.read(self.state.settings)
    }

    func kept() throws(AuthorityFault) -> IssuedCertificate? {
        guard let row = self.state.authority else { return nil }
        guard try self.trusts(row) else {
            throw AuthorityFault(
                sentence: "\(self.state.cluster.ca) on \(self.state.name) lacks the cluster's "
                    + "authority; copy that file from another node")
        }
        do {
            let key = try self.node.seal.open(row.privateKey, for: AuthorityRow.table, row.key)
            return IssuedCertificate(
                certificate: row.certificate, key: key.utf8Text)
        } catch .noKeyYet {
            throw AuthorityFault(
                sentence: "\(self.state.name) lacks the seal key; see posthouse seal status",
                isPassing: true)
        } catch {
            throw AuthorityFault(sentence: "the cluster has lost " + row.lossNotice)
        }
    }

    private func trusts(_ row: AuthorityRow) throws(AuthorityFault) -> Bool {
        try self.trusted().contains(row.certificate)
    }

    /// The authority of `cluster.ca_key`.
    static func read(_ settings: Settings) throws(AuthorityFault) -> IssuedCertificate {
        let cluster = settings.cluster ?? Settings.Cluster()
        let (all, key) = (try Self.text(cluster.ca), try Self.text(cluster.caKey))
        guard
            let found = try Self.checked({ try CertificateAuthority.authority(in: all, key: key) })
        else {
            throw AuthorityFault(
                sentence: "\(cluster.caKey) is the key of no authority in \(cluster.ca); check "
                    + "cluster.ca and cluster.ca_key")
        }
        return found
    }

    private static func certificates(_ path: String) throws(AuthorityFault) -> String {
        let text = try Self.text(path)
        return try Self.checked { try CertificateAuthority.certificates(in: text) }
    }

    private static func text(_ path: String) throws(AuthorityFault) -> String {
        do {
            return try FileAccess.system.read(path).utf8Text
        } catch {
            throw AuthorityFault(sentence: "\(path) \(error.text); let the relay's user read it")
        }
    }

    static func checked<Value>(_ body: () throws -> Value) throws(AuthorityFault) -> Value {
        do {
            return try body()
        } catch {
            let detail = (error as? OpenSSLError)?.detail ?? "\(error)"
            throw AuthorityFault(sentence: "\(detail); check the files that [cluster] names")
        }
    }
}

// MARK: Into the cluster

extension Authority {
    /// Whether the settings ask to store the authority of the files.
    var shares: Bool {
        self.state.settings.cluster?.sharesCAKey == true && !self.keyFile.isEmpty
    }

    /// Stores the authority of the files if the cluster has none, an older one, or a useless one.
    func shareIfDue() async throws {
        guard self.shares, self.state.isReady else { return }
        guard let row = self.state.authority else {
            return try await self.store(Self.read(self.state.settings))
        }
        self.node.raise(self.keyProblem, from: "authority")
        // Once the authority is replaced, the first node's key file is left over.
        guard let own = try? Self.read(self.state.settings) else { return }
        let isNewer =
            try CertificateInfo(pem: own.certificate).notBefore
            > CertificateInfo(pem: row.certificate).notBefore
        // A backup was restored on a machine with an authority of its own.
        let isForeign = try !self.trusts(row) && self.state.authorized.members == [self.state.name]
        let isLost = self.node.seal.fault(opening: row.privateKey, of: row) == .lost
        if isNewer || isForeign || isLost { try await self.store(own) }
    }

    private var keyProblem: StatusReason? {
        do {
            _ = try Self.text(self.keyFile)
            return nil
        } catch {
            return StatusReason(
                .reloadRefused, "\(self.state.name) cannot use cluster.ca_key: \(error.sentence)")
        }
    }

    private func store(_ authority: IssuedCertificate) async throws {
        let key = try await self.node.seal.seal(
            Array(authority.key.utf8), for: AuthorityRow.table, AuthorityRow.nodes)
        var batch = TableBatch(
            put: AuthorityRow(certificate: authority.certificate, privateKey: key))
        // Sealing may have taken a while, and more machines may have joined.
        let state = await self.node.enrollmentState() ?? self.state
        if state.authority == nil {
            for member in state.members {
                batch.put(MemberKey(node: member.name), if: .absent, else: .skip)
            }
            Self.admitClaims(of: state.tokens.all(), at: state.now, in: &batch)
        }
        let audit = self.node.auditRow(action: "storeAuthority", summary: "authority stored")
        try await self.node.tables.commit(batch, audit: audit)
        self.node.logger.notice("the cluster keeps the authority: any node can admit machines")
    }

    /// Moves the tokens of this node's folder into the cluster.
    func shareTokens() async throws {
        guard self.state.isReady else { return }
        let records = try self.folder.records().prefix(TableBatch.changesMax / 2)
        var batch = TableBatch()
        for record in records where self.state.now < record.expires + JoinTokenRecord.retention {
            batch.put(record, if: record.claim == nil ? .absent : .always, else: .skip)
        }
        if self.state.authority != nil {
            Self.admitClaims(of: Array(records), at: self.state.now, in: &batch)
        }
        if !batch.isEmpty { try await self.node.tables.commit(batch) }
        try self.folder.remove(Array(records))
    }

    /// A machine that has spent a token has its certificate, and may not have started yet.
    private static func admitClaims(
        of tokens: [JoinTokenRecord], at now: WallTime, in batch: inout TableBatch
    ) {
        for token in tokens where now < token.expires {
            guard let claim = token.claim else { continue }
            batch.put(MemberKey(node: claim.node), if: .absent, else: .skip)
        }
    }
}

// MARK: This node's certificate

extension Authority {
    /// All names and addresses at which peers and operators reach this node.
    private var hosts: [String] {
        let (cluster, admin) = (self.state.cluster, self.state.settings.admin.listen.host)
        var hosts = [self.state.settings.node.hostname, cluster.listen.host, admin]
        hosts += cluster.advertise.map { [$0.host] } ?? []
        if IPAddress(admin)?.isUnspecified == true {
            let all = (Interfaces.addresses ?? []).map(\.description)
            hosts += ["localhost"] + all.filter { !$0.hasPrefix("fe80:") }.prefix(Self.addressesMax)
        }
        return hosts.filter {
            CertificateAuthority.isHost($0) && IPAddress($0)?.isUnspecified != true
        }.withoutDuplicates
    }

    /// Needs no quorum: a node with an expired certificate has no links.
    func renewIfDue() async throws {
        let (state, hosts) = (self.state, self.hosts)
        guard let own = state.authorized[state.name], !state.authorized.isRevoked(own),
            let authority = try self.kept()
        else { return }
        let files = CertificateFiles(state.cluster, data: state.settings.node.data)
        let present = try Self.text(files.certificate)
        let isOurs = try CertificateAuthority.hasSigned(authority.certificate, present)
        guard try !isOurs || CertificateInfo(pem: present).needsRenewal(for: hosts, at: state.now)
        else { return }
        let key = try KeyPair(privateKey: Self.text(files.key))
        let fresh = try CertificateAuthority.certify(
            publicKey: key.publicKey, by: authority, name: state.name, hosts: hosts,
            validity: .years(CertificateAuthority.nodeYears, from: state.now))
        try DiskFiles().replace(
            state.settings.node.data, CertificateFiles.renewedName, with: Array(fresh.utf8))
        await self.node.reloadCertificate()
        self.node.logger.notice(
            "the node's certificate is renewed",
            metadata: ["for": "\(hosts.joined(separator: " "))"])
    }
}

extension CertificateFiles {
    /// Those that a node with these settings uses.
    package init(_ cluster: Settings.Cluster, data: String) {
        self = CertificateFiles(certificate: cluster.certificate, key: cluster.key)
            .renewed(in: data, authority: cluster.ca)
    }
}

extension CertificateInfo {
    /// After two thirds of its life. Also before its life, which a wrong clock may have set.
    func needsRenewal(for hosts: [String], at now: WallTime) -> Bool {
        let life = self.notAfter - self.notBefore
        return now < self.notBefore || self.notAfter - now < life / 3
            || !hosts.allSatisfy(self.isFor)
    }
}
