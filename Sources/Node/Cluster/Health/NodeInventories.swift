// NodeInventories.swift - sends this node's inventory to its peers, and knows theirs.
//
// Takes     the settings in force; new links. The peers' inventories are in PeerDirectory.

import MailQueue
import PeerProtocol
import Primitives
import QueueModel
import Replication
import Storage

/// Confined to the node's loop.
final class NodeInventories {
    private let context: NodeContext
    /// What each peer was sent on its present link. Never iterated.
    private var told: [NodeName: NodeInventory] = [:]

    init(_ context: NodeContext) { self.context = context }

    private var own: NodeInventory {
        let settings = self.context.clusterSettings
        var own = NodeInventory(
            hasAuthority: self.context.mesh?.enrollment?.isIssuer == true,
            delivers: self.context.options.delivers, helo: settings.helo,
            sources: settings.sources)
        own.sealKey = self.context.sealKey
        own.withholdsMail = self.context.withholdsMail
        own.basis = self.context.kept.basis
        return own
    }

    /// Nil: the node has not told it.
    subscript(name: NodeName) -> NodeInventory? {
        name == self.context.identity.node ? self.own : self.context.directory[name]?.inventory
    }

    func linked(_ peer: NodeName) {
        self.told[peer] = nil
        self.tellChanges()
    }

    /// Call once a second: a reload may have come between.
    func tellChanges() {
        guard let mesh = self.context.mesh else { return }
        let own = self.own
        for line in self.context.directory.peers where line.hasControl {
            if self.told[line.name] != own, mesh.send(.inventory(own), to: line.name) {
                self.told[line.name] = own
            }
        }
    }
}
