// RecoveryEndpoints.swift - the endpoints for backups, and for the time after a recovery.

extension API {
    package static let backup = HTTPEndpoint(
        .get, "/v1/backup", name: "getBackup", topic: "Backup and recovery",
        permission: .administer, summary: "Streams a backup.",
        answer: BackupContent.self, errors: .ofChanging,
        details: "[`posthouse backup save`](../Guides/Backup.md#backups) saves the same bytes.")

    package static let dropDelivered = HTTPEndpoint(
        .post, "/v1/history/drop-delivered", name: "dropDelivered", topic: "Backup and recovery",
        permission: .administer, summary: "Drops held mail that was delivered before a recovery.",
        request: ActionRequest.self, answer: ActionDocument.self,
        errors: .ofChanging,
        details: """
            The [history](../Guides/Backup.md#leave-out-mail-that-was-delivered) tells which \
            recipients those are. The answer counts recipients, not deliveries.
            """)
}
