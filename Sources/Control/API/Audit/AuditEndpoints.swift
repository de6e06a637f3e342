// AuditEndpoints.swift - the endpoint that lists the audit log.

extension API {
    package static let listAudit = HTTPEndpoint(
        .get, "/v1/audit", name: "listAudit", topic: "Keys and audit", permission: .readCluster,
        summary: "Lists who has changed what, the newest first.", query: AuditQuery.self,
        answer: AuditDocument.self, errors: [.conflict] + .ofReading,
        details: "See [the audit log](../Guides/Console.md#audit-log).")
}
