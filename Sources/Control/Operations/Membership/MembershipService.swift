// MembershipService.swift - drains and removes nodes, and makes the cluster's other changes.

package import Cluster
import Primitives

package final class MembershipService: MembershipServing {

    let node: NodeAccess

    package init(_ node: NodeAccess) { self.node = node }

    /// See `NodeAccess.change`.
    package func change(
        _ change: ClusterChange, wait: Duration
    ) async throws(NodeError) -> ClusterProgress {
        try await self.node.change(change, wait: wait)
    }
}
