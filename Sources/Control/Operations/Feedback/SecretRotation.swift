// SecretRotation.swift - replaces the secret of tokens, and on request that of links.
//
// Why       every backup and every node's disk has both, without a seal.
// See       Docs/Internals/History.md#feedback.

import Cluster
package import MailQueue
import OpenSSL
import Tables

extension OperatorService {
    /// Returns when the nodes that can be reached refuse all earlier tokens.
    package func rotateMarkSecret(includingLinks: Bool, audit: AuditRow) async throws {
        guard try await self.node.read({ queue, _ in queue.level }) >= FeatureLevel.marks else {
            throw Self.notFinalized
        }
        var batch = TableBatch()
        for purpose in includingLinks ? MarkSecret.Purpose.allCases : [.tokens] {
            batch.put(MarkSecret(Secrets.randomBytes(MarkSecret.byteCount), for: purpose))
        }
        try await self.tables.commit(batch, audit: audit)
        _ = await self.node.spread()
    }
}
