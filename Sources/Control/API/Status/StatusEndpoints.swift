// StatusEndpoints.swift - the endpoint that shows the cluster's status.

extension API {
    package static let clusterStatus = HTTPEndpoint(
        .get, "/v1/cluster", name: "getCluster", topic: "Cluster", permission: .readCluster,
        summary: "Returns the status, as the answering node sees it.",
        answer: ClusterDocument.self, errors: [],
        details: """
            It needs no quorum. `reasons` is empty exactly when the cluster is \
            [healthy](Status.md). `reasons` and `notes` have at most 32 items each, and the label \
            `more` stands for omitted ones.
            """)
}
