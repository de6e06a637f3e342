// AdminNode.swift - what the HTTP server itself needs of a node: keys, and the audit log.
//
// A new endpoint needs no entry here: its handler is given its service.

package import Directories
package import Primitives
package import QueueModel

package protocol AdminNode: AnyObject, Sendable {
    /// An error names the leader to operators.
    func leader() async -> NodeName?

    func auditRow(
        action: String, summary: String, by: String, keyID: String, client: String,
        facts: [String: String]
    ) async -> AuditRow
    func record(_ row: AuditRow) async
    var hasOperatorKeys: Bool { get }
    /// Nil unless it is active.
    func account(_ name: String) -> AccountRow?
    /// Waits until the node knows what was committed before, if it has a leader.
    func catchUp() async
    /// Returns once the node has opened all of its ports.
    func waitForListeners() async
    func noteUse(ofKey id: String)
    /// Tells the status that a client was refused for lack of room for its request.
    func noteShortage(of resource: String, largestOwners: () -> String)
    func key(_ id: String) -> APIKey?
    func searchKey(_ id: String) async throws(KeySearchFailure) -> APIKey?
}

extension AdminNode {
    func keeps(account name: String) -> Bool { self.account(name)?.isDisabled == false }
}
