// SecretJoin.swift - exchanges the cluster's shared secret for a certificate.
//
// Durable   the machine's key is recorded before the certificate leaves.
// Never     gives a name to a second machine while the first may return.
// See       Issuer; Docs/Internals/Membership.md#autoscaling.

import API
import Cluster
import OpenSSL
import QueueModel
import Settings
import Tables

extension Issuer {
    /// The hash of this node's shared secret, if `isIt` accepts that.
    static func sharedSecret(_ node: NodeAccess, where isIt: (String) -> Bool) async -> String? {
        let secret = await node.enrollmentState()?.settings.cluster?.readJoinSecret()
        return secret.map(SHA256.shortHex).flatMap { isIt($0) ? $0 : nil }
    }

    func grantBySecret(
        _ request: JoinRequest, _ client: String, _ node: NodeAccess
    ) async throws -> JoinAnswer {
        guard Settings.isName(request.node), Settings.peerEndpoint(request.address) != nil else {
            throw JoinRefusal(.request, "invalid node.name or cluster.advertise")
        }
        guard try await Self.authority(of: node).state.isReady else { throw NodeError.noQuorum }
        // A cluster that has just been founded may not have stored its authority yet.
        _ = await self.keepUp(node)
        try await node.readBarrier()
        // The version first, so that it is no newer than what is checked.
        let known = try await node.tables.row(MemberKey.self, RowKey(request.node))
        let authority = try await Self.authority(of: node)
        let state = authority.state
        guard state.authority != nil else {
            throw JoinRefusal(
                .unavailable,
                "the cluster does not keep its authority; see "
                    + "Docs/Guides/NodeCertificates.md")
        }
        try Self.checkName(request, state)
        let answer = try Self.issue(request, authority)
        guard !request.isDryRun else { return JoinAnswer() }
        let key = try Authority.checked { try CertificateInfo(pem: answer.certificate) }
            .keyFingerprint.bytes
        var batch = TableBatch()
        batch.put(
            state.authorized.enrolling(request.node, fingerprint: key),
            if: .unchanged(known))
        batch.delete(MemberPass.self, RowKey(request.node))
        let audit = node.auditRow(
            action: "join", summary: "machine joined", by: "join secret", client: client,
            facts: ["peer": request.node, "address": request.address])
        try await node.tables.commit(batch, audit: audit)
        return answer
    }

    /// A request from a member's address is that member with a new disk. The log lacks the
    /// founder's address, so a node may not know it.
    private static func checkName(
        _ request: JoinRequest, _ state: EnrollmentState
    ) throws(JoinRefusal) {
        let name = request.node
        guard let member = state.members.first(where: { $0.name.lowercased() == name.lowercased() })
        else { return }
        if member.isConnected || member.name != name {
            throw JoinRefusal(
                .name, "a running node has the name \(member.name); choose another node.name")
        }
        guard member.address.isEmpty || member.address == request.address else {
            throw JoinRefusal(
                .name,
                "the name \(name) belongs to a node at \(member.address); choose another "
                    + "node.name, or run posthouse cluster remove \(name) if that node is gone")
        }
    }
}
