// MembershipService.swift - drains and removes nodes, and makes the cluster's other changes.

package import Cluster
package import Directories
import Primitives

package final class MembershipService: MembershipServing {

    let node: NodeAccess
    private let declarations: Declarations

    package init(_ node: NodeAccess, declarations: Declarations) {
        self.node = node
        self.declarations = declarations
    }

    /// See `NodeAccess.change`.
    package func change(
        _ change: ClusterChange, wait: Duration
    ) async throws(NodeError) -> ClusterProgress {
        let progress = try await self.node.change(change, wait: wait)
        // The declared rows can be stored now, and the next command may need them.
        if change.verb == .finalize, progress.isDone { _ = await self.declarations.settle() }
        return progress
    }
}
