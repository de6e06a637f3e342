// KeptSweeper.swift - removes kept messages that are too old or too many: drives `ContentSweep`.
//
// Rule      the leader applies the `ContentPolicies` and the memory budget. Each node
//           chooses the owners whose bodies give way on its own disk. If that disk is still short
//           afterwards, the node stops the table from growing.
// See       Docs/Internals/Storage.md#kept-content.

import MailQueue
import Metrics
import Networking
import NodeAPI
import Primitives
import QueueModel
import Raft
import Replication
import SMTP
import Storage
import Tables

/// Confined to one task.
final class KeptSweeper {
    private static let checkpointInterval = Duration.seconds(5)
    /// The status says for this long that content has gone early.
    private static let warningTime = Duration.seconds(600)

    private struct Look: Sendable {
        var total: KeptUsage
        var owners: [UInt64: KeptUsage]
        /// The policies are nil unless this node leads and has the cluster's settings.
        var policies: ContentPolicies?
        var memory: KeptMemory
        /// The bytes of queued mail. They are counted only while this disk is short of space.
        var mail: OwnerLedger
        var accounts: ResidentRows<AccountRow>
        var checkpoint: UInt64
        var applied: UInt64
        var now: QueueTime

        func policy(_ account: AccountID) -> ContentPolicy {
            guard let policies else {
                return ContentPolicy(time: .seconds(Int32.max))
            }
            return policies.policy(of: account, row: self.accounts[RowKey(account.name)])
        }
    }

    private let access: NodeAccess
    private let messages = Gauge(label: "posthouse_kept_messages")
    private let bytes = Gauge(label: "posthouse_kept_bytes")
    private var sweep = ContentSweep()
    /// The rows that the table had when this disk ran short.
    private var rowsOnShortDisk: Int?
    /// The groups whose bodies give way on this disk, and those that have no bodies left on it.
    private var yielding: Set<UInt64> = []
    private var exhausted: Set<UInt64> = []
    private var checkpointAt = Instant.zero
    private var shedBodies = 0
    private var warnsUntil: Instant?

    init(_ access: NodeAccess) { self.access = access }

    func run() async {
        while await Periodic.wait(.seconds(1)) {
            do {
                try await self.round()
            } catch NodeError.stopping {
                return
            } catch {
                // The node reports its own faults, and the next round begins anew.
                self.sweep = ContentSweep()
            }
        }
    }

    private static func look(_ node: Node) -> Look? {
        let total = node.context.machine.queue.records.keptUsage
        guard total.messages > 0 else { return nil }
        let decides = node.context.machine.isReadyLeader && node.context.betterLeaders.isEmpty
        node.retention.review()
        return Look(
            total: total, owners: node.context.machine.queue.records.keptByOwner,
            policies: decides && node.history.knowsLimits ? node.retention.policies : nil,
            memory: decides ? node.rows.keptMemory() : KeptMemory(),
            mail: node.storage.keptSpace.hasRoom
                ? OwnerLedger() : node.context.machine.queue.mailLedgers().bytes,
            accounts: node.context.machine.queue.records.tables.rows(
                AccountRow.self, at: .zero),
            checkpoint: node.checkpoints.index, applied: node.context.machine.applied.index,
            now: node.queueTime)
    }

    private func round() async throws {
        // A node may need their space to become ready.
        await self.access.onLoop {
            $0.storage.expectKeptBodies($0.context.machine.queue.records.keptUsage.messages > 0)
        }
        let space = self.access.node.storage.keptSpace
        let look = try await self.access.whenReady { Self.look($0) }
        self.messages.record(look?.total.messages ?? 0)
        self.bytes.record(look?.total.bytes ?? 0)
        guard let look else { return self.report(space, lacksMemory: false, nil) }
        var shares = self.sweep.shares(of: look.owners) {
            look.accounts[RowKey($0)]?.platform ?? ""
        }
        self.chooseYielding(among: shares, look, space)
        let isStuck = space.isExhausted && (space.sparesNobody || !self.yielding.isEmpty)
        self.rowsOnShortDisk = isStuck ? self.rowsOnShortDisk ?? look.total.messages : nil
        let before = shares
        var lacksMemory = false
        if let policies = look.policies {
            shares.limitAccounts(look.policy)
            shares.limit(bytes: policies.bytesMax)
            shares.limit(messages: KeptMessage.table.rowsMax / 5 * 4)
            lacksMemory = shares.limit(memory: look.memory)
        }
        if let rows = self.rowsOnShortDisk {
            let all = Set(look.owners.keys)
            shares.limit(messages: rows, cutting: space.sparesNobody ? all : self.yielding)
        }
        self.report(space, lacksMemory: lacksMemory, (before, look.total.messages))
        guard look.policies != nil || !space.hasRoom else { return }
        self.sweep.begin(look.owners, cuts: shares.cuts, checkpoint: look.checkpoint, now: look.now)
        // Limits and leaders change, so no round goes on for long by those that it has seen.
        let end = SystemClock.bootTime() + .seconds(10)
        while SystemClock.bootTime() < end, let scan = self.sweep.nextScan(look.policy) {
            let found = try await self.access.tables.scan(scan)
            let exists = try await self.access.read { queue, _ in
                found.rows.map {
                    queue.records.tables.info(in: KeptMessage.table, $0.key, at: .zero) != nil
                }
            }
            let batch = try self.sweep.removals(found, exists: exists, look.policy)
            if !batch.isEmpty { try await self.access.tables.commit(batch) }
        }
        guard self.sweep.needsCheckpoint, SystemClock.bootTime() >= self.checkpointAt else {
            return
        }
        self.checkpointAt = SystemClock.bootTime() + Self.checkpointInterval
        self.access.node.checkpoints.wanted(upTo: look.applied)
    }

    /// Tells the compactor whose bodies may go. The other nodes keep their copies.
    private func chooseYielding(among shares: KeptShares, _ look: Look, _ space: KeptSpace) {
        // A group whose owner is not known yet may be the largest, so nobody gives way for it.
        let missing = space.missingBytes - (look.total.bytes - shares.bytes)
        if space.isExhausted { self.exhausted = self.yielding }
        if space.hasRoom { self.exhausted = [] }
        let groups =
            space.hasRoom
            ? []
            : shares.groups(freeing: missing, beside: look.mail, without: self.exhausted)
                .union(self.exhausted)
        guard groups != self.yielding else { return }
        let hasNew = !groups.isSubset(of: self.yielding)
        self.yielding = groups
        self.access.node.onLoop { node in
            node.context.yieldingContent = groups
            if hasNew { node.storage.reviewKeptBodies() }
        }
    }

    private func report(
        _ space: KeptSpace, lacksMemory: Bool, _ kept: (shares: KeptShares, count: Int)?
    ) {
        let count = kept?.count ?? 0
        let lacksDisk = space.shedBodies > self.shedBodies || count > self.rowsOnShortDisk ?? .max
        self.shedBodies = space.shedBodies
        let now = SystemClock.bootTime()
        guard lacksDisk || lacksMemory else {
            guard let until = self.warnsUntil, now >= until else { return }
            self.warnsUntil = nil
            return self.access.node.onLoop { $0.context.vitals.set([], from: "content") }
        }
        self.warnsUntil = now + Self.warningTime
        let what = lacksDisk ? "disk space" : "memory"
        let largest = kept?.shares.summary(byMessages: !lacksDisk) ?? ""
        let owners = largest.isEmpty ? "" : "; the largest owners of kept content are \(largest)"
        self.access.node.onLoop { node in
            let name = lacksDisk ? node.identity.node : node.memory.smallest.node
            let symptom = StatusReason(
                .contentGivesWay, on: name,
                "kept content is deleted early, to leave \(what) on \(name) for queued mail"
                    + owners,
                remedy:
                    "give \(name) more \(what), lower history.content_size, or limit an account: "
                    + "`posthouse account update ACCOUNT --keep-content-bytes 1GB`")
            node.context.vitals.set([symptom], from: "content")
        }
    }
}
