// NodeMemory.swift - keeps the queue within the memory of the smallest member.
//
// Takes     this node's limit, the others' from their table, and what the state needs.
// Gives     whether new mail is refused; this node's row; gauges, and a symptom for the status.
// Never     refuses an outcome, a report or a start.
// See       MemoryNeed, MemoryLimit, NewcomerCheck; Docs/Internals/Storage.md#memory.

import Logging
import MailQueue
import Metrics
import Networking
import NodeAPI
import Primitives
import QueueModel
import Raft
import Replication
import Spool
import Storage
import Tables

/// Confined to the node's loop.
final class NodeMemory {
    private static let usedRatio = Gauge(label: "posthouse_queue_memory_used_ratio")
    private static let limitBytes = Gauge(label: "posthouse_memory_limit_bytes")

    private let context: NodeContext
    var own = MemoryLimit.unlimited
    private(set) var smallest = (node: "", limit: MemoryLimit.unlimited)
    /// All new mail is refused, until the need has fallen below the budget again.
    private(set) var isFull = false
    /// The largest owners are refused for lack of memory. `NodeOwners` sets this member.
    var isExhausted = false {
        didSet { if self.isExhausted != oldValue { self.report() } }
    }
    /// The need is above 80 % of the budget.
    private var isLow = false
    private var tableBytes = 0
    private var isWriting = false

    init(_ context: NodeContext) { self.context = context }

    var neededBytes: Int { self.context.machine.queue.memoryForMail + self.tableBytes }

    /// The part of the budget that the tables leave to queued mail.
    var bytesForMail: Int { self.smallest.limit.queueBytes - self.tableBytes }

    /// Call after each batch of entries.
    func check() {
        let budget = self.smallest.limit.queueBytes
        let needed = self.neededBytes
        self.isLow = needed > budget / 5 * 4
        let isFull =
            needed >= (self.isFull ? budget / 100 * Int(QueueQuota.recoverPercent) : budget)
        guard isFull != self.isFull else { return }
        self.isFull = isFull
        self.context.updateObstacle()
        self.report()
        guard isFull else { return self.context.logger.notice("the queue fits into memory again") }
        self.context.logger.error(
            "the queue has used its memory: new mail is refused with 452",
            metadata: ["smallest": "\(self.smallest.node)", "remedy": "\(self.remedy)"])
    }

    /// Call when the node is ready, and once a second.
    func keep() {
        let name = self.context.identity.node
        let members = self.context.machine.queue.roster.members.map(\.node)
        let rows = self.context.machine.queue.records.rows(
            MemberMemory.self
        ).all()
        let own = MemberMemory(node: name, bytes: self.own.bytes)
        let others = rows.filter { $0.node != name && members.contains($0.node) }
        let least = (others + [own]).min { ($0.bytes, $0.node) < ($1.bytes, $1.node) } ?? own
        self.smallest = (least.node, MemoryLimit(bytes: least.bytes))
        self.tableBytes = self.context.machine.queue.records.memoryForTables
        self.check()
        self.report()
        guard self.own != .unlimited else { return }
        var batch = TableBatch()
        if rows.first(where: { $0.node == name })?.bytes != own.bytes { batch.put(own) }
        for row in rows where self.context.machine.isReadyLeader && !members.contains(row.node) {
            batch.delete(MemberMemory.self, row.key)
        }
        self.write(batch)
    }

    private func write(_ batch: TableBatch) {
        guard !batch.isEmpty, !self.isWriting, self.context.mesh != nil,
            self.context.phase == .ready, self.context.machine.session != .none
        else { return }
        self.isWriting = true
        self.context.propose(.change(batch), .answer { _ in self.isWriting = false })
    }

    var smallestText: String {
        "the memory of \(self.smallest.node) (\(self.smallest.limit.bytes >> 20) MiB)"
    }

    private var remedy: String {
        let other =
            self.context.machine.queue.records.memoryForTables
                > self.context.machine.queue.memoryForMail
            ? "remove suppressed addresses or other rows, since tables take most of it"
            : "inspect the queue (posthouse queue list) and fix what delays the mail"
        return "give \(self.smallest.node) and any equally small node more memory (node.memory, or "
            + "the container's limit) and restart it; or \(other)"
    }

    private func report() {
        let ratio = Double(self.neededBytes) / Double(self.smallest.limit.queueBytes)
        Self.usedRatio.record(ratio)
        Self.limitBytes.record(self.own.bytes)
        let refuses = self.isFull || self.isExhausted
        guard self.isLow || refuses else { return self.context.vitals.set([], from: "memory") }
        let mail = self.isFull ? "new mail" : "some new mail"
        let sentence =
            refuses
            ? "the queue has filled its share of \(self.smallestText): \(mail) is refused with 452"
            : "the queue has filled over 80 % of its share of \(self.smallestText)"
        let symptom = StatusReason(
            refuses ? .memoryFull : .memoryLow, on: self.smallest.node, sentence,
            remedy: self.remedy)
        // While only the largest owners are refused, the other owners' mail still flows.
        self.context.vitals.set([self.isFull ? symptom : symptom.unconfirmed], from: "memory")
    }
}

extension Node {
    /// Sizes the node's caches and buffers. Call once, before it starts.
    func fit(into limit: MemoryLimit) {
        func scale(_ bytes: inout UInt64) { bytes = UInt64(limit.scaled(Int(bytes))) }
        self.memory.own = limit
        var limits = self.snapshots.limits
        scale(&limits.log.tailBytes)
        scale(&limits.log.keptBytesMax)
        scale(&limits.log.snapshotBytesMax)
        scale(&limits.checkpointBytes)
        if let most = self.storage.unsavedBytesMax {
            limits.checkpointBytes = min(limits.checkpointBytes, UInt64(most))
        }
        self.snapshots.limits = limits
        self.bodies.recent.capacity = limit.scaled(BodyCache.bytesMax)
        self.tables.recent.stepBytes = limit.scaled(self.tables.recent.stepBytes)
    }
}
