// NodeZones.swift - keeps this node's zone in the cluster's table, and knows the others'.
//
// To spread copies and votes over availability zones, every node must know each member's zone, even
// while that member is down. So each node compares `node.zone` with its row in a replicated table,
// when it becomes ready and once a second, and proposes a change if they differ. The leader also
// deletes the rows of removed nodes.
//
// For example, C restarts with the zone "west" instead of "east", and rewrites its row. Each node
// that applies the change rebuilds the `ZoneMap` with which it places new mail.
//
// See       Docs/Internals/Membership.md#zones.

import Logging
import MailQueue
import Primitives
import QueueModel
import Replication
import Spool
import Storage
import Tables

/// Only the node's event loop uses this class.
final class NodeZones {
    private let context: NodeContext
    private var isWriting = false

    init(_ context: NodeContext, _ tables: NodeTables) {
        self.context = context
        tables.watch(MemberZone.table) { [unowned self] _ in self.refreshMap() }
    }

    private var own: String? { self.context.options.zone }

    /// The own zone is taken from the settings, since its row may still be on its way.
    private func refreshMap() {
        var zones = self.context.machine.queue.roster.memberZones(
            in: self.context.machine.queue.records)
        zones[self.context.identity.node] = self.own
        self.context.zones = ZoneMap(zones)
    }

    /// Call when the node is ready, and once a second.
    func keep() {
        guard self.context.mesh != nil else { return }
        self.refreshMap()
        guard !self.isWriting, self.context.phase == .ready, self.context.machine.session != .none
        else { return }
        let name = self.context.identity.node
        let rows = self.context.machine.queue.records.rows(
            MemberZone.self)
        var batch = TableBatch()
        let known = rows[RowKey(name)]?.zone
        if known != self.own {
            if let own {
                batch.put(MemberZone(node: name, zone: own))
            } else {
                batch.delete(MemberZone.self, RowKey(name))
            }
            self.context.logger.notice(
                "telling the cluster this node's zone",
                metadata: ["zone": "\(self.own ?? "none")", "before": "\(known ?? "none")"])
        }
        if self.context.machine.isReadyLeader {
            for view in self.context.machine.queue.roster.memberViews
            where view.desired == .removed && rows[RowKey(view.name)] != nil {
                batch.delete(MemberZone.self, RowKey(view.name))
            }
        }
        guard !batch.isEmpty else { return }
        self.isWriting = true
        self.context.propose(.change(batch), .answer { _ in self.isWriting = false })
    }
}
