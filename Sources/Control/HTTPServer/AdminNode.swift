// AdminNode.swift - the methods of OperatorService that tests of the HTTP interface replace.
//
// A new endpoint needs no entry here: its handler may take the OperatorService itself.

package import API
package import Cluster
package import MailPolicy
package import MailQueue
package import NodeAPI
package import Operations
package import Primitives

package protocol AdminNode: Sendable {
    var readiness: Readiness { get }
    func status() async -> ClusterStatus
    func wallTime(of time: QueueTime) async -> WallTime
    func list(
        _ filter: QueueFilter, limit: Int, from cursor: QueueCursor
    ) async throws -> (messages: [MessageView], total: Int, next: QueueCursor)
    var showsStaleQueue: Bool { get async }
    func view(_ id: QueueID) async throws -> MessageView
    func signing(of id: QueueID) async throws -> String?
    func body(_ id: QueueID) async throws -> MessageBody
    func act(
        _ verb: QueueAction.Verb, _ filter: QueueFilter, dryRun: Bool, reason: String, by: String
    ) async throws -> VerbResult
    func set(
        _ rule: StandingRule, queued filter: QueueFilter, dryRun: Bool
    ) async throws -> (result: VerbResult, rule: RuleDocument)
    func rules() async throws -> [RuleDocument]
    func cancelRule(_ id: UInt64) async throws -> RuleDocument?
    func summary() async throws -> SummaryDocument
    func summary(ofAccount name: String) async throws -> SummaryDocument
    func why(_ name: String, address: String?) async throws -> WhyDocument
    func resume(_ name: String) async throws -> ResumeDocument
    func change(_ change: ClusterChange, wait: Duration) async throws -> ClusterProgress
    func inject(_ batch: [Injection], of principal: Principal) async throws -> [InjectionResult]
    func auditRow(
        action: String, summary: String, by: String, keyID: String, client: String,
        facts: [String: String]
    ) -> AuditRow
    func record(_ row: AuditRow) async
    var hasKeys: Bool { get }
    func keeps(account name: String) -> Bool
    func key(_ id: String) -> AccessKey?
    func searchKey(_ id: String) async throws(KeySearchFailure) -> AccessKey?
}

extension OperatorService: AdminNode {
    package func auditRow(
        action: String, summary: String, by: String, keyID: String, client: String,
        facts: [String: String]
    ) -> AuditRow {
        self.node.auditRow(
            action: action, summary: summary, by: by, keyID: keyID, client: client, facts: facts)
    }

    package func record(_ row: AuditRow) async { await self.node.record(row) }

    package var hasKeys: Bool { self.keys.hasKeys }

    package func keeps(account name: String) -> Bool { self.accounts.row(name) != nil }

    package func key(_ id: String) -> AccessKey? { self.keys[id] }

    package func searchKey(_ id: String) async throws(KeySearchFailure) -> AccessKey? {
        try await self.keys.search(id)
    }
}
