// SESDomains.swift - what SES's identities need of `DomainService`, which is in Management.

package import API
package import QueueModel

package protocol SESDomains: Sendable {
    func list(_ query: DomainQuery, for account: String?) async throws -> DomainsDocument
    func show(
        _ text: String, for account: String?, isConfined: Bool, mustAsk: Bool
    ) async throws -> DomainDocument
    func add(
        _ request: AddDomainRequest, for account: String?, isConfined: Bool, audit: AuditRow
    ) async throws -> DomainDocument
    func remove(
        _ name: String, for account: String?, isConfined: Bool, audit: AuditRow
    ) async throws -> DomainDocument
}
