// MailGate.swift - stops this node's mail during serious problems.
//
// A node that cannot read the cluster's secrets or settings would relay by the wrong rules, or send
// unsigned mail. Such a problem is declared with the trait `withholdsMail`. While the node has
// one, the node's "gate" is closed:
//
// 1. The node refuses new mail with 4xx, and fails `/readyz`.
// 2. It says so in its inventory, and the leader stops granting it leases. A lease is the
//    right to attempt a delivery.
// 3. It returns the leases that it has not begun, and any that still arrive, so the gate works even
//    if the leader learns of it late. SMTP transactions in progress are completed.
//
// The node still votes, and still stores copies of messages.
//
// For example, a node that starts without the key for the cluster's secrets closes its gate, and
// the other nodes deliver the mail. When the key arrives, the gate opens.
//
// See       Docs/Internals/Secrets.md, "The gate".

import MailQueue
import NIOCore
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Replication
import Storage

extension NodeContext {
    var withholdsMail: Bool { !self.gateClosers.isEmpty }

    /// Returns whether a node's gate is known to be closed. This does not access `machine`.
    func withholdsMail(_ name: NodeName) -> Bool {
        name == self.identity.node
            ? self.withholdsMail
            : self.directory[name]?.inventory?.withholdsMail == true
    }
}

extension Node {
    func withholdMail(_ withholds: Bool, for source: String) {
        let before = self.context.withholdsMail
        self.context.gateClosers.remove(source)
        if withholds { self.context.gateClosers.insert(source) }
        guard before != self.context.withholdsMail else { return }
        self.inventories.tellChanges()
        self.context.placement.peersChanged()
        self.updateObstacle()
        // The work is deferred, because the caller may be in the middle of applying an entry.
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

    /// Passes leases to Delivery. Returns them to the leader while mail is withheld, and until the
    /// node has tried the newest settings, since the mail may depend on those settings.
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
