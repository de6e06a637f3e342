// ThrottleSource.swift - the protocol through which Delivery uses providers' replicated limits.

package import Charges
package import Primitives
package import QueueModel

/// Callable from any thread. A proposal may be lost, so the caller repeats it while the state
/// lacks it.
package protocol ThrottleSource: AnyObject, Sendable {
    /// Nodes that may deliver.
    var nodes: Int { get }
    /// For each address that has limits of its own, how many members have it.
    var owners: [String: Int] { get }
    var now: QueueTime { get }
    /// Ascending by source.
    func records(of provider: String) -> [ThrottleRecord]
    /// The records whose limits several addresses share, sorted by provider.
    var sharedRecords: [ThrottleRecord] { get }
    /// Whether this process has a session in the cluster.
    var hasSession: Bool { get }
    var charges: ChargeBook { get }
    var sourceMap: SourceMap { get }
    func propose(_ record: ThrottleRecord)
    func assign(_ assignment: ProviderAssignment)

    /// The node keeps this list in the log.
    func announce(_ sources: SourceList)
}

extension ThrottleSource {
    /// The nodes that share the limits of a `ThrottleKey.source`.
    package func nodes(sharing source: String) -> Int {
        min(self.nodes, self.owners[source] ?? .max)
    }
}
