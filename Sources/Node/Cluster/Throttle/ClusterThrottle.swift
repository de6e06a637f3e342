// ClusterThrottle.swift - Delivery's access to the replicated throttle of providers.
//
// Takes     records, provider assignments and this node's pool addresses, to be proposed.
// Gives     the records and queue time as of the node's last turn.
// See       ThrottleSource, which documents the functions.

package import Charges
import Networking
import NodeAPI
package import Primitives
package import QueueModel
import Synchronization

package final class ClusterThrottle: ThrottleSource {
    private let node: Node

    init(node: Node) { self.node = node }

    package var nodes: Int { self.node.throttle.board.withLock { $0.nodes } }

    package var owners: [String: Int] { self.node.throttle.board.withLock { $0.owners } }

    package var now: QueueTime {
        self.node.throttle.board.withLock { $0.time + (SystemClock.bootTime() - $0.readAt) }
    }

    package func records(of provider: String) -> [ThrottleRecord] {
        self.node.throttle.board.withLock { $0.table[provider: provider] }
    }

    package var sharedRecords: [ThrottleRecord] {
        self.node.throttle.board.withLock { $0.table }.records.filter(\.key.source.isEmpty)
    }

    package var hasSession: Bool { self.node.throttle.board.withLock { $0.hasSession } }

    package var charges: ChargeBook { self.node.throttle.board.withLock { $0.table.charges } }

    package var sourceMap: SourceMap { self.node.throttle.board.withLock { $0.sourceMap } }

    package func propose(_ record: ThrottleRecord) {
        self.node.onLoop { $0.throttle.propose(record) }
    }

    package func assign(_ assignment: ProviderAssignment) {
        self.node.onLoop { $0.throttle.propose(.assignProvider(assignment)) }
    }

    package func announce(_ sources: SourceList) {
        self.node.onLoop { $0.throttle.sources = sources }
    }
}
