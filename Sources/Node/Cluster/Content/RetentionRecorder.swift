// RetentionRecorder.swift - stores the last limits of kept content, and applies them.
//
// Existing content keeps its time when `keep_content` is removed from the settings. That time must
// survive restarts and elections, so each node writes the limits into its row of `MemberRetention`.
// When the settings lack a limit, the node takes it over from the stored rows.
//
// Takes     the applied settings, and the stored rows.
// Gives     this node's row, and the `ContentPolicies` in force.
// Never     writes or deletes by settings that may be outdated.
// See       Docs/Internals/Storage.md#which-limits-delete.

import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Replication
import Settings
import Spool
import Storage
import Synchronization
import Tables

/// Confined to the node's loop.
final class RetentionRecorder {
    /// What the results depend on, apart from the settings.
    private struct Inputs: Equatable {
        var members: [NodeName]
        var table: UInt64
        var version: UInt64
        /// The node has caught up, runs with the newest version, and may handle mail.
        var isCurrent: Bool
    }

    private let context: NodeContext
    /// This row has only what the applied settings say.
    private var applied: MemberRetention
    /// The last row that this node has made from current settings. It may not be stored yet.
    private var recorded: MemberRetention?
    /// The inputs of the last review. They are nil while the results are out of date.
    private var inputs: Inputs?
    /// The change that would bring the table up to date.
    private var unwritten = TableBatch()
    private var isWriting = false
    private(set) var policies: ContentPolicies
    /// Those of this node, and of the members that have a row.
    private(set) var hostnames: [String] = []

    init(_ context: NodeContext, _ settings: Settings) {
        self.context = context
        self.applied = MemberRetention(settings, of: context.identity.node)
        self.policies = ContentPolicies(self.applied, isCertain: false)
    }

    func use(_ settings: Settings) {
        self.applied = MemberRetention(settings, of: self.applied.node)
        self.inputs = nil
        self.review()
    }

    /// Call when the node is ready, after it has applied a version, and once a second.
    func keep() {
        self.review()
        guard !self.unwritten.isEmpty, !self.isWriting, self.context.machine.session != .none
        else { return }
        self.isWriting = true
        self.context.propose(.change(self.unwritten), .answer { _ in self.isWriting = false })
    }

    /// Brings the results up to date. It costs little unless something has changed.
    func review() {
        let context = self.context
        let inputs = Inputs(
            members: context.machine.queue.roster.members.map(\.node),
            table: context.machine.queue.records.tables.digest(of: MemberRetention.table),
            version: context.kept.appliedNumber,
            isCurrent: context.phase == .ready && context.kept.isCurrent && !context.kept.isPending
                && !context.withholdsMail)
        guard inputs != self.inputs else { return }
        self.inputs = inputs
        let table = context.machine.queue.records.tables.rows(MemberRetention.self, at: .zero)
        let rows = table.all()
        var own = self.applied
        own.version = inputs.version
        own.inherit(from: rows + self.recorded.asArray)
        if inputs.isCurrent { self.recorded = own }
        self.unwritten = inputs.isCurrent ? self.changes(to: table, own, inputs) : TableBatch()

        let others = Set(inputs.members).subtracting([own.node])
        let known = rows.filter { others.contains($0.node) }
        // A member that has not started since it ran release 0.6.0 may have wider limits.
        let mayDiffer = known.contains { $0.predatesSharedLimits && !$0.hasSameLimits(as: own) }
        let policies = ContentPolicies(own, isCertain: inputs.isCurrent && !mayDiffer)
        self.policies = policies
        context.shared.contentPolicies.withLock { $0 = policies }
        self.hostnames = known.map(\.hostname) + [own.hostname]
        context.shareHostnames(self.hostnames)
    }

    /// Stores this node's row, and deletes the rows of former members.
    private func changes(
        to table: ResidentRows<MemberRetention>, _ own: MemberRetention, _ inputs: Inputs
    ) -> TableBatch {
        let rows = table.all()
        var batch = TableBatch()
        // A single node needs no row until it has a limit to remember.
        if self.context.mesh == nil, rows.isEmpty, own.stated.isEmpty { return batch }
        if !rows.contains(own) { batch.put(own) }
        batch.append(Self.deletions(in: table, except: inputs.members + [own.node]))
        return batch
    }

    /// A node with a new disk may be a member again before the batch is committed. What it has
    /// stored by then stays.
    static func deletions(in table: ResidentRows<MemberRetention>, except nodes: [NodeName])
        -> TableBatch
    {
        var batch = TableBatch()
        for row in table.all() where !nodes.contains(row.node) {
            let found = table.versioned(row.key)
            batch.delete(MemberRetention.self, row.key, if: .unchanged(found), else: .skip)
        }
        return batch
    }
}

extension NodeAccess {
    package var contentPolicies: ContentPolicies {
        self.node.shared.contentPolicies.withLock { $0 }
    }
}
