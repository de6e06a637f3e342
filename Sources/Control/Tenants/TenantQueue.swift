// TenantQueue.swift - what the tenants' services need of `QueueService`, which is in Operations.

package import API
package import Cluster
package import HTTPServer
package import MailQueue
package import Primitives
package import QueueModel

package protocol TenantQueue: Sendable {
    /// The message as this caller may see it.
    func queuedMail(_ call: Call, _ id: QueueID) async throws -> QueuedMail
    /// The provider's domains that are well known, are in the settings, or have queued mail.
    func domains(ofProvider provider: String) async throws(APIError) -> Set<String>
    /// The answer may be some seconds old.
    func waitingTimes() async -> WaitingTimes
    func hasMail(_ filter: QueueFilter) async throws(NodeError) -> Bool
    func drop(_ filter: QueueFilter, reason: String, by: String) async throws(NodeError)
}
