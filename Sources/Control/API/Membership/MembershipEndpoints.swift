// MembershipEndpoints.swift - the endpoints that change the cluster's nodes.

package import Primitives

extension API {
    package static func changeCluster(
        _ verb: ClusterVerb
    ) -> HTTPEndpoint<Nothing, Nothing, ChangeRequest, ChangeDocument> {
        let (name, permission, summary): (String, Permission, String) =
            switch verb {
            case .drain: ("drainNode", .operateCluster, "Takes all work away from a node.")
            case .undrain:
                ("undrainNode", .operateCluster, "Ends a drain; for an admin, a removal.")
            case .transferLeader:
                ("transferLeader", .operateCluster, "Makes another node the leader.")
            case .remove: ("removeNode", .administer, "Removes a node once others hold its copies.")
            case .promote: ("promoteNode", .administer, "Lets a node vote.")
            case .demote: ("demoteNode", .administer, "Lets a node work without a vote.")
            case .finalize: ("finalizeUpgrade", .administer, "Raises the cluster's feature level.")
            }
        return HTTPEndpoint(
            .post, "/v1/cluster/\(verb.rawValue)", name: name, topic: "Cluster",
            permission: permission, summary: summary,
            request: ChangeRequest.self, answer: ChangeDocument.self,
            errors: [.noSuchNode, .notDone] + .ofChanging,
            details: """
                Each [change](../Guides/HighAvailability.md) is safe to repeat. The answer says \
                what remains to be done. A refusal is 409 `conflict`.
                """)
    }
}

extension ErrorCode {
    package static let notDone = Self(
        "not_done", 409, "A change of nodes is still in progress after `timeout_ms`.")
}

package enum BackupContent: Content {
    package static var forms: [ContentForm] { [ContentForm("application/vnd.posthouse.backup")] }
}
