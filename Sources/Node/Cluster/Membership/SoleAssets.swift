// SoleAssets.swift - what the cluster loses with a node: the authority's key, the seal key, pools.
//
// Takes     what each member has. Members that are leaving do not count as remaining.
// Gives     the losses in words, and the refusal of `cluster remove`.

import MailQueue
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Replication

struct SoleAssets {
    /// What one node has.
    struct Holdings {
        var hasAuthority = false
        var sources = SourceList()
        /// Nil if the cluster has no seal key, or the node has not told whether it has it.
        var hasSealKey: Bool?
    }

    /// Names in one sentence.
    private static let namesMax = 5

    private let node: NodeName
    private(set) var items: [(loss: String, remedy: String)] = []

    init(of node: NodeName, _ own: Holdings, remaining: [Holdings]) {
        self.node = node
        if own.hasAuthority, !remaining.contains(where: \.hasAuthority) {
            self.items.append(
                (
                    "the authority's key: without it no machine can join",
                    "copy ca.key to another node, name it in cluster.ca_key and restart that node"
                ))
        }
        // A node that has not told may have the key, if another is known to lack it.
        if own.hasSealKey ?? remaining.contains(where: { $0.hasSealKey == false }),
            !remaining.contains(where: { $0.hasSealKey == true })
        {
            self.items.append(
                (
                    "the seal key: without it all stored secrets are lost",
                    "see posthouse seal status, and let another node get the key"
                ))
        }
        let pools = own.sources.pools.filter { pool in
            !pool.addresses.isEmpty
                && !remaining.flatMap(\.sources.pools).contains {
                    $0.name == pool.name && !$0.addresses.isEmpty
                }
        }
        if !pools.isEmpty {
            self.items.append(
                (
                    "an address of pool \(Self.list(pools.map(\.name))): without it mail waits",
                    "give another node an address of the pool"
                ))
        }
    }

    private static func list(_ names: [String]) -> String {
        let rest = names.count - Self.namesMax
        return names.sorted().prefix(Self.namesMax).joined(separator: ", ")
            + (rest > 0 ? " and \(rest) more" : "")
    }

    var losses: [String] { self.items.map { "only \(self.node) has \($0.loss)" } }

    /// Nil if nothing is lost.
    var refusal: String? {
        guard !self.items.isEmpty else { return nil }
        return self.losses.joined(separator: "; ") + ". Next: "
            + self.items.map(\.remedy).joined(separator: "; ") + "; or add --force"
    }
}

extension Node {
    func soleAssets(of name: NodeName) -> SoleAssets {
        let remaining = self.context.machine.queue.roster.memberViews.filter {
            $0.name != name && !$0.desired.isLeaving && $0.desired != .removed
        }
        return SoleAssets(
            of: name, self.holdings(of: name),
            remaining: remaining.map { self.holdings(of: $0.name) })
    }

    /// What only the nodes of a zone have, and mail needs. It does not need the authority's key.
    func soleAssets(ofZone nodes: [NodeName], remaining: [NodeName]) -> SoleAssets {
        var all = SoleAssets.Holdings()
        for one in nodes.map(self.holdings) {
            all.sources.pools += one.sources.pools.filter { pool in
                !pool.addresses.isEmpty && !all.sources.pools.contains { $0.name == pool.name }
            }
            all.hasSealKey = all.hasSealKey == true || one.hasSealKey == true
        }
        return SoleAssets(
            of: nodes.joined(separator: ", "), all, remaining: remaining.map(self.holdings))
    }

    private func holdings(of name: NodeName) -> SoleAssets.Holdings {
        SoleAssets.Holdings(
            hasAuthority: self.inventories[name]?.hasAuthority == true,
            sources: self.context.machine.queue.roster.sources(of: name),
            hasSealKey: self.context.machine.queue.records.keyringRow.flatMap { row in
                self.inventories[name].map { $0.sealKey == row.current.sealKey }
            })
    }
}
