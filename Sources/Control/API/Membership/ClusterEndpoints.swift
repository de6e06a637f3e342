// ClusterEndpoints.swift - the endpoints for the cluster's status, its nodes and its backup.

package import Primitives

extension API {
    package static let clusterStatus = HTTPEndpoint(
        .get, "/v1/cluster", name: "getCluster", topic: "Cluster", permission: .readCluster,
        summary: "Returns the status, as the answering node sees it.", query: IgnoredQuery.self,
        answer: ClusterDocument.self, errors: [],
        details: """
            It needs no quorum. `reasons` is empty exactly when the cluster is \
            [healthy](Status.md). `reasons` and `notes` have at most 32 items each, and the label \
            `more` stands for omitted ones.
            """)

    package static func changeCluster(
        _ verb: ClusterVerb
    ) -> HTTPEndpoint<Nothing, IgnoredQuery, ChangeRequest, ChangeDocument> {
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
            permission: permission, summary: summary, query: IgnoredQuery.self,
            request: ChangeRequest.self, answer: ChangeDocument.self,
            errors: [.noSuchNode, .notDone] + .ofChanging,
            details: """
                Each [change](../Guides/HighAvailability.md) is safe to repeat. The answer says \
                what remains to be done. A refusal is 409 `conflict`.
                """)
    }

    package static let backup = HTTPEndpoint(
        .get, "/v1/backup", name: "getBackup", topic: "Backup and recovery",
        permission: .administer, summary: "Streams a backup.", query: IgnoredQuery.self,
        answer: BackupContent.self, errors: .ofChanging,
        details: "[`posthouse backup save`](../Guides/Backup.md#backups) saves the same bytes.")

    package static let dropDelivered = HTTPEndpoint(
        .post, "/v1/history/drop-delivered", name: "dropDelivered", topic: "Backup and recovery",
        permission: .administer, summary: "Drops held mail that was delivered before a recovery.",
        query: IgnoredQuery.self, request: ActionRequest.self, answer: ActionDocument.self,
        errors: .ofChanging,
        details: """
            The [history](../Guides/Backup.md#leave-out-mail-that-was-delivered) tells which \
            recipients those are. The answer counts recipients, not deliveries.
            """)
}

extension ErrorCode {
    package static let notDone = Self(
        "not_done", 409, "A change of nodes is still in progress after `timeout_ms`.")
}

package enum BackupContent: Content {
    package static var forms: [ContentForm] { [ContentForm("application/vnd.posthouse.backup")] }
}
