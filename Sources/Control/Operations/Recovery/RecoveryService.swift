// RecoveryService.swift - what a running node does for backups and after a recovery.
//
// See       LiveBackup, FormerDeliveries. The other files here work without a running node.

package import Cluster
package import History
import MailQueue
import Networking
package import Primitives
import QueueModel
package import Settings

package final class RecoveryService: Sendable {

    /// Reads events of these messages from the history.
    package typealias EventSource = @Sendable ([QueueID]) async throws -> [Event]

    let node: NodeAccess
    let queue: QueueService
    let formerEnds: EventSource
    let backupOrigin: String

    package init(
        _ node: NodeAccess, _ settings: Settings, queue: QueueService,
        formerEnds: @escaping EventSource
    ) {
        self.node = node
        self.queue = queue
        self.formerEnds = formerEnds
        self.backupOrigin = settings.backupOrigin
    }

    /// Needs a quorum, since this node could otherwise lack any amount of accepted mail.
    package func backup() async throws(NodeError) -> LiveBackup {
        try await self.node.awaitCurrentState()
        let origin = self.backupOrigin
        let (header, tables, unavailability) = await self.node.inspect { queue, state in
            let header = BackupHeader(
                origin: origin, node: state.name, cluster: state.cluster, position: state.applied,
                wall: SystemClock.wallTime(), time: max(queue.time, state.now),
                legacy: queue.records.legacy.inBackup,
                level: queue.level)
            return (header, queue.backupViews, state.unavailability)
        }
        if let unavailability { throw unavailability }
        return LiveBackup(node: self.node, header: header, tables: tables)
    }
}
