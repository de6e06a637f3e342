// EnrollmentService.swift - makes and revokes join tokens.

import API
package import Cluster
import OpenSSL
package import Primitives
import QueueModel
import Tables

/// This node cannot admit machines. The sentence has the next step.
package struct NoAuthority: Error {
    package let sentence: String
}

package final class EnrollmentService: Sendable {

    let node: NodeAccess

    package init(_ node: NodeAccess, doctor: DoctorService) {
        self.node = node
        node.attach(Issuer(doctor))
    }

    func newJoinToken(_ lifetime: Duration) async throws -> JoinTokenDocument {
        let authority = try await self.authority()
        do {
            _ = try authority.signer()
        } catch {
            if error.isPassing { throw NodeError.conflict(error.sentence) }
            throw NoAuthority(sentence: error.sentence)
        }
        let state = authority.state
        let token = JoinToken(
            fingerprint: state.certificate.fingerprint.bytes, address: state.address)
        let record = token.record(until: state.now + lifetime)
        try await self.node.tables.put(record)
        return token.document(until: record.expires)
    }

    /// Revokes all tokens, and the keys of machines that have spent one and are no members yet.
    ///
    /// - Returns: how many of the tokens could still be spent, and the names of those machines.
    package func revokeJoinTokens() async throws -> (tokens: Int, nodes: [NodeName]) {
        _ = try await self.authority()
        try await self.node.readBarrier()
        let authority = try await self.authority()
        let state = authority.state
        let files = try Self.inFolder { try authority.folder.records() }
        try Self.inFolder { try authority.folder.remove(files) }
        let (rows, members) = (state.tokens.all(), state.members.map(\.name))
        let keys = state.authorized.keys.filter {
            !members.contains($0.node) && !state.authorized.isRevoked($0)
        }
        // Each table fits into one batch. Tokens go first, since they make keys.
        var (tokens, passes, machines) = (TableBatch(), TableBatch(), TableBatch())
        for row in rows { tokens.delete(JoinTokenRecord.self, row.key) }
        for key in keys { passes.delete(MemberPass.self, key.key) }
        for key in keys { machines.delete(MemberKey.self, key.key) }
        for batch in [tokens, passes, machines] where !batch.isEmpty {
            try await self.node.tables.commit(batch)
        }
        return (
            (files + rows).count { $0.claim == nil && state.now < $0.expires }, keys.map(\.node)
        )
    }

    private func authority() async throws -> Authority {
        // A node that is starting has not yet seen whether the cluster keeps the authority.
        if let error = await self.node.state().unavailability { throw error }
        guard let authority = await Authority(of: self.node) else {
            throw NoAuthority(
                sentence: "this machine belongs to no cluster; run posthouse init first")
        }
        guard authority.state.authority != nil || !authority.keyFile.isEmpty else {
            throw NoAuthority(
                sentence: "neither the cluster nor this node has the authority's key; run this "
                    + "command on the node with cluster.ca_key, or let the cluster keep that key "
                    + "(Docs/Guides/NodeCertificates.md)")
        }
        return authority
    }

    private static func inFolder<Value>(_ body: () throws -> Value) throws(NodeError) -> Value {
        do {
            return try body()
        } catch {
            throw .conflict("the node cannot use its folder of tokens (\(error)); check its owner")
        }
    }
}
