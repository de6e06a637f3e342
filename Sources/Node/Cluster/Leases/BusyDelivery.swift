// BusyDelivery.swift - tells the operator whose mail uses up a node's outgoing connections.
//
// Gives     the problem `connections_short`.
// See       Delivery's ConnectionReserve; MailQueue's LeaseShares.swift.

import MailQueue
import NodeAPI
import Primitives
import Replication
import Storage
import Synchronization

extension Node {
    /// A burst that passes sooner is not reported.
    private static let deliveryShortageTime = Duration.seconds(5)

    /// Call once a second.
    func reportBusyDelivery(at now: Instant) {
        let capacity = Int(self.context.clusterSettings.nodeConnections)
        let open = self.shared.connectionsOut.load(ordering: .relaxed)
        // Connections beyond the number of leases are idle, and give way to any waiting mail.
        let busy = min(open, self.context.machine.queue.roster.leaseCount(of: self.identity.node))
        // The last connections are a reserve, so a lone sender may stop at 90 %.
        let lacksConnections = capacity >= 10 && busy * 10 >= capacity * 9
        let owners = self.context.machine.queue.largestLeaseOwners(
            of: self.context.machine.session, lacksConnections: lacksConnections)
        let since = self.context.placement.shortSince ?? now
        self.context.placement.shortSince = owners == nil ? nil : since
        guard let owners, now - since >= Self.deliveryShortageTime else {
            return self.context.vitals.set([], from: "delivery-room")
        }
        let name = self.identity.node
        let problem = StatusReason(
            .connectionsShort, on: name,
            "\(name) is short of outgoing connections; the largest owners of its deliveries in "
                + "progress are \(owners)")
        self.context.vitals.set([problem], from: "delivery-room")
    }
}
