// NodeNotices.swift - this node's notices, and the gate that some of them close for mail.
//
// Order     1 The node refuses new mail and fails /readyz. 2 Its inventory tells the leader, which
//           grants it no more leases. 3 It gives back those that it has not begun, and any that
//           still arrive. Transactions under way are finished.
// Never     affects votes or copies.
// See       Docs/Internals/Secrets.md, "The gate".

import MailQueue
import NIOCore
package import NodeAPI
import PeerProtocol
import Primitives
import Replication
import Storage

extension NodeAccess {
    /// Replaces the notice with the same label.
    package func post(_ notice: NodeNotice) { self.node.onLoop { $0.post(notice, notice.label) } }

    package func withdraw(notice label: String) { self.node.onLoop { $0.post(nil, label) } }
}

extension NodeContext {
    var withholdsMail: Bool { self.notices.contains(where: \.withholdsMail) }

    /// As far as this node knows. It does not read the machine.
    func withholdsMail(_ name: NodeName) -> Bool {
        name == self.identity.node
            ? self.withholdsMail
            : self.directory[name]?.inventory?.notices.contains(where: \.withholdsMail) == true
    }
}

extension Node {
    func post(_ notice: NodeNotice?, _ label: String) {
        guard self.context.notices.first(where: { $0.label == label }) != notice else { return }
        let before = self.context.withholdsMail
        self.context.notices.removeAll { $0.label == label }
        if let notice { self.context.notices.append(notice) }
        self.inventories.tellChanges()
        guard before != self.context.withholdsMail else { return }
        self.context.placement.peersChanged()
        self.updateObstacle()
        // Later: the caller may be in the midst of applying an entry.
        self.loop.execute { self.context.withholdsMail ? self.recallAll() : self.dispatch() }
    }

    func receive(_ inventory: NodeInventory, of peer: NodeName) {
        let withheld = self.context.withholdsMail(peer)
        self.directory.note(inventory, of: peer)
        guard withheld != self.context.withholdsMail(peer) else { return }
        self.context.placement.peersChanged()
        if withheld { self.dispatch() }
    }

    /// Gives back all mail that waits in Delivery. Transactions under way are finished.
    func recallAll() {
        let session = self.context.machine.session
        guard session != .none else { return }
        let held = self.context.machine.queue.leases(of: session)
        if !held.isEmpty { self.context.consumer?.recall(held) }
    }

    /// Passes leases to Delivery. Gives them back while mail is withheld, and while the node has
    /// not tried the newest settings, since the mail may have been sent for those.
    func hand(_ work: [LeasedWork], to consumer: any LeaseConsumer) {
        guard !work.isEmpty else { return }
        guard self.context.withholdsMail || self.context.kept.isPending else {
            return consumer.deliver(work)
        }
        var (deliveries, reports) = ([LeasedDelivery](), [ReportID]())
        for item in work {
            switch item {
            case .delivery(let delivery): deliveries.append(delivery)
            case .report(let report): reports.append(report.id)
            }
        }
        self.giveBack(deliveries)
        if !reports.isEmpty { self.propose(.giveBack(deliveries: [], reports: reports), .nothing) }
    }
}
