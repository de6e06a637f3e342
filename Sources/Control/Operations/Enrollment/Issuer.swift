// Issuer.swift - exchanges a join token for a certificate.
//
// Durable   a token is spent before the certificate leaves. In a cluster that keeps the authority,
//           the same entry records the machine's key.
// Repeats   whoever spent a token may ask again until it expires: the answer may have been lost.
// Never     spends a token on a refusal, or tells anything of the cluster without a valid token.
// See       Docs/Internals/Membership.md#the-ca.

import API
import Cluster
import Logging
import OpenSSL
import Primitives
import QueueModel
import Settings
import Synchronization
import Tables

final class Issuer: JoinResponder {
    /// One upkeep at a time.
    private let upkeep = Mutex<Task<Bool, Never>?>(nil)
    /// The fault that was logged last.
    private let fault = Mutex("")
    private let doctor: DoctorService

    init(_ doctor: DoctorService) { self.doctor = doctor }

    // MARK: Upkeep.

    func keepUp(_ node: NodeAccess) async -> Bool {
        let task = self.upkeep.withLock { running in
            let task = Task { [earlier = running] in
                _ = await earlier?.value
                return await self.runUpkeep(node)
            }
            running = task
            return task
        }
        return await task.value
    }

    private func runUpkeep(_ node: NodeAccess) async -> Bool {
        do {
            try await Authority(of: node)?.shareIfDue()
            guard let authority = await Authority(of: node) else { return true }
            try await authority.renewIfDue()
            try await authority.shareTokens()
            self.fault.withLock { $0 = "" }
            return authority.state.isReady
        } catch {
            if error is NodeError || (error as? AuthorityFault)?.isPassing == true { return false }
            let reason = (error as? AuthorityFault)?.sentence ?? "\(error)"
            guard self.fault.withLock({ exchange(&$0, with: reason) }) != reason else {
                return true
            }
            node.logger.warning(
                "the node can neither renew its certificate nor admit machines",
                metadata: ["reason": "\(reason)"])
            return true
        }
    }

    // MARK: Joins.

    func respond(to line: [UInt8], from client: String, _ node: NodeAccess) async -> (
        line: [UInt8], outcome: JoinOutcome
    ) {
        // What is not JSON has no secret, and is refused for that.
        let request = JoinRequest(reading: (try? JSON.parse(line)) ?? .null)
        let answer = await self.answer(request, client, node)
        guard let cause = answer.error else {
            let isIssued = !answer.certificate.isEmpty
            return (answer.json.bytes, isIssued ? .issued(to: request.node) : .previewed)
        }
        // The token of another cluster is the client's to report.
        guard request.tokenID.isEmpty else { return (answer.json.bytes, .previewed) }
        return (answer.json.bytes, .refused(cause: cause, reason: answer.reason))
    }

    private func answer(_ request: JoinRequest, _ client: String, _ node: NodeAccess) async
        -> JoinAnswer
    {
        let sentence: String
        do {
            guard request.tokenID.isEmpty else {
                return try await self.prove(request.tokenID, node)
            }
            var answer = try await self.grant(request, client, node)
            // Only a dry run waits for the DNS, so a slow name server cannot fail a join.
            if request.isDryRun, answer.error == nil, let sender = request.sender,
                request.isSignedByItsKey
            {
                await self.doctor.addPlan(with: sender, to: &answer)
            }
            return answer
        } catch let refusal as JoinRefusal {
            return JoinAnswer(refusal)
        } catch let fault as AuthorityFault {
            sentence = "the issuing node cannot sign: \(fault.sentence)"
        } catch NodeError.conflict(let reason) {
            sentence = "the cluster has not taken the join: \(reason)"
        } catch is NodeError {
            sentence = Self.notReady
        } catch {
            sentence =
                "the issuing node cannot use its folder of tokens; check its disk and the "
                + "folder's owner"
        }
        return JoinAnswer(JoinRefusal(.unavailable, sentence + ", then repeat this command"))
    }

    private static let notReady =
        "the issuing node is starting or has no quorum; see posthouse cluster status there"
    private static let newToken = "make a new one with posthouse token create"

    /// Shows a machine that this node knows its token, and names the certificate to expect.
    private func prove(_ id: String, _ node: NodeAccess) async throws -> JoinAnswer {
        if let hash = await Self.sharedSecret(node, where: { JoinToken.id(of: $0) == id }) {
            let certificate = try await Self.authority(of: node).state.certificate
            return JoinAnswer(vouchingFor: certificate, secretHash: hash)
        }
        let (record, state) = try await self.find(node) { JoinToken.id(of: $0.secretHash) == id }
        var answer = JoinAnswer(vouchingFor: state.certificate, secretHash: record.secretHash)
        // Only a repeated `join` needs it, and has other advice without it.
        answer.authority = (try? await Self.authority(of: node).trusted()) ?? ""
        return answer
    }

    private func find(
        _ node: NodeAccess, where isIt: (JoinTokenRecord) -> Bool
    ) async throws -> (JoinTokenRecord, EnrollmentState) {
        for isLast in [false, true] {
            let authority = try await Self.authority(of: node)
            let state = authority.state
            // The folder first: a token moves from there into the table.
            let files = try authority.folder.records()
            let rows = await node.enrollmentState()?.tokens.all() ?? []
            if let record = (files + rows).first(where: isIt) { return (record, state) }
            guard !isLast else { break }
            // Another node may have made it a moment ago.
            guard state.isReady, await node.sharedReadBarrier() else { throw NodeError.noQuorum }
        }
        throw JoinRefusal(
            .token, "the token is not known, was revoked, or expired long ago; \(Self.newToken)")
    }

    static func authority(of node: NodeAccess) async throws(NodeError) -> Authority {
        guard let authority = await Authority(of: node) else { throw .stopping }
        return authority
    }

    private func grant(_ request: JoinRequest, _ client: String, _ node: NodeAccess) async throws
        -> JoinAnswer
    {
        let hash = SHA256.shortHex(request.secret)
        if await Self.sharedSecret(node, where: { $0 == hash }) != nil {
            return try await self.grantBySecret(request, client, node)
        }
        let (found, first) = try await self.find(node) { $0.secretHash == hash }
        _ = try Self.spending(found, request, first)
        guard first.isReady else { throw NodeError.noQuorum }
        guard request.readsParts else {
            throw JoinRefusal(
                .request,
                "this machine's release is too old for the cluster; install release "
                    + "\(Version.text), and repeat this command")
        }
        // A cluster that has just been founded may not have stored its authority or the token.
        _ = await self.keepUp(node)
        return try await self.spend(hash, for: request, client, node)
    }

    private func spend(
        _ hash: String, for request: JoinRequest, _ client: String, _ node: NodeAccess
    ) async throws -> JoinAnswer {
        try await node.readBarrier()
        // The versions first, so that they are no newer than what is checked.
        let token = try await node.tables.row(JoinTokenRecord.self, RowKey(hash))
        let known = try await node.tables.row(MemberKey.self, RowKey(request.node))
        let authority = try await Self.authority(of: node)
        let state = authority.state
        guard let token else {
            throw NodeError.conflict("its token has just been moved or revoked")
        }
        let spent = try Self.spending(token.row, request, state)
        try Self.checkName(request, state.tokens.all(), state)
        let answer = try Self.issue(request, authority)
        let key = try Authority.checked { try CertificateInfo(pem: answer.certificate) }
            .keyFingerprint.bytes
        guard token.row.claim == nil else {
            // A repeat records nothing, so it cannot undo a removal.
            let row = state.authorized.key(of: request.node, fingerprint: key)
            guard state.authority == nil || row.map(state.authorized.isRevoked) == false else {
                throw Self.used(by: request.node)
            }
            return request.isDryRun ? JoinAnswer() : answer
        }
        guard !request.isDryRun else { return JoinAnswer() }
        var batch = TableBatch()
        batch.put(spent, if: .version(token.version))
        if state.authority == nil {
            // The certificate alone admits the machine, unless the authority is stored meanwhile.
            batch.delete(AuthorityRow.self, AuthorityRow.nodes, if: .absent)
        } else {
            batch.put(
                state.authorized.enrolling(request.node, fingerprint: key), if: .unchanged(known))
            batch.delete(MemberPass.self, RowKey(request.node))
        }
        let audit = node.auditRow(
            action: "join", summary: "machine joined", by: "join token \(JoinToken.id(of: hash))",
            client: client, facts: ["peer": request.node, "address": request.address])
        try await node.tables.commit(batch, audit: audit)
        return answer
    }

    /// The record after this request has spent its token.
    private static func spending(
        _ record: JoinTokenRecord, _ request: JoinRequest, _ state: EnrollmentState
    ) throws(JoinRefusal) -> JoinTokenRecord {
        var spent = record
        spent.claim = JoinTokenRecord.Claim(
            keyHash: SHA256.shortHex(request.publicKey),
            addressHash: SHA256.shortHex(request.address), node: request.node)
        if let earlier = record.claim, earlier != spent.claim { throw Self.used(by: earlier.node) }
        guard state.now < record.expires else {
            throw JoinRefusal(
                .token, "the token expired at \(record.expires.rfc3339); \(Self.newToken)")
        }
        guard Settings.isName(request.node), Settings.peerEndpoint(request.address) != nil else {
            throw JoinRefusal(.request, "invalid name or address; check --node and --listen")
        }
        return spent
    }

    private static func used(by node: NodeName) -> JoinRefusal {
        JoinRefusal(.token, "the token was already used by \(node); \(Self.newToken)")
    }

    /// A name belongs to a member, or to a machine that has just spent a token on it. A request
    /// from the same address is that machine with a new disk.
    private static func checkName(
        _ request: JoinRequest, _ records: [JoinTokenRecord], _ state: EnrollmentState
    ) throws(JoinRefusal) {
        let name = request.node
        // Certificates match names in any case.
        let member = state.members.first { $0.name.lowercased() == name.lowercased() }
        if let member, member.isConnected || member.name != name {
            throw JoinRefusal(
                .name, "the name \(member.name) is taken; choose another with --node NAME")
        }
        let claims = records.filter { state.now < $0.expires }.compactMap(\.claim)
            .filter { $0.node.lowercased() == name.lowercased() }
        let addresses = member.map { [SHA256.shortHex($0.address)] } ?? claims.map(\.addressHash)
        if request.replaces || state.removed.contains(name) { return }
        guard addresses.isEmpty || addresses.contains(SHA256.shortHex(request.address)) else {
            throw JoinRefusal(
                .name,
                "the name \(name) is taken by a node that is not running; choose another with "
                    + "--node NAME, or add --replace if that node is gone for good")
        }
    }

    static func issue(
        _ request: JoinRequest, _ authority: Authority
    ) throws(AuthorityFault) -> JoinAnswer {
        let (state, signer) = (authority.state, try authority.signer())
        var answer = JoinAnswer()
        answer.authority = try authority.trusted()
        answer.certificate = try Authority.checked {
            try CertificateAuthority.certify(
                publicKey: request.publicKey, by: signer, name: request.node,
                hosts: Settings.peerEndpoint(request.address).map { [$0.host] } ?? [],
                validity: .years(CertificateAuthority.nodeYears, from: state.now))
        }
        answer.cluster = state.cluster.name
        answer.seeds = state.seeds
        answer.issuer = "\(state.name)@\(state.address)"
        return answer
    }
}
