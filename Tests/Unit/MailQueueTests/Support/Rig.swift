// Rig.swift - a queue with a log: short words for commands, and an audit of every list and sum.

import Primitives
import SMTP
import Spool
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

/// Testing has queueIDs of its own.
typealias QueueID = Primitives.QueueID

final class Rig {
    /// For what must hold before and after the move into tables.
    static let tableLevels = [FeatureLevel.tables - 1, FeatureLevel.tables]

    var queue: MailQueue
    var scheduler = Scheduler()
    var index: UInt64 = 0
    var time = QueueTime(milliseconds: 1_000_000)
    /// The wall time of the entries. Nothing is counted until one has it.
    var wall: WallTime?
    /// The effects of the last command.
    var effects: [Effect] = []
    var sequences: [SessionID: UInt64] = [:]
    var store = Store()

    /// Commands are written at the queue's level, as a node writes them.
    private let lowersCommands: Bool

    init(level: UInt8 = FeatureLevel.newest, _ change: (inout ClusterSettings) -> Void = { _ in }) {
        self.queue = MailQueue(level: level)
        self.lowersCommands = level < FeatureLevel.newest
        var settings = ClusterSettings()
        change(&settings)
        _ = self.apply(Command(.settings(settings)))
    }

    @discardableResult
    func apply(_ command: Command) -> CommandResult {
        self.index += 1
        self.effects = []
        let level = min(command.level, self.queue.level)
        let result = self.queue.apply(
            self.lowersCommands ? command.logged(at: level) : command, index: self.index,
            stamp: self.time, wall: self.wall, effects: &self.effects)
        self.scheduler.takeNotes(from: &self.queue)
        return result
    }

    /// The queue as a start finds it in a checkpoint of now.
    func afterRestart() throws -> MailQueue {
        self.store.take(self.queue.takeDirty())
        return try self.store.restore()
    }

    /// Continues as a node does after a restart.
    func restoreQueue() throws {
        self.queue = try self.afterRestart()
        self.scheduler = Scheduler()
    }

    /// The table's rows in a checkpoint of now.
    func saved<Row: TableRow>(_: Row.Type) throws -> [Row] {
        self.store.take(self.queue.takeDirty())
        return try self.store.rows.filter { SavedRow.isOfTable($0.key) }
            .map { try SavedRow(fileKey: $0.key, bytes: $0.value) }
            .filter { $0.table == Row.table.id }.sorted { $0.key < $1.key }
            .map { try $0.decoded(as: Row.self).row }
    }

    /// Removes the table's expired rows, as the leader does.
    func sweep<Row: TableRow>(_ type: Row.Type) throws {
        guard self.queue.records.usesTables else { return }
        var batch = TableBatch()
        for row in try self.saved(type) { batch.delete(type, row.key, if: .expired, else: .skip) }
        #expect(self.apply(Command(.change(batch))).isDone)
    }

    func wait(_ duration: Duration) { self.time = self.time + duration }

    func open(
        _ node: String, incarnation: UInt64 = 1, boot: UInt64 = 1, credit: UInt32 = 100,
        replayed: Bool = true, delivers: Bool = true
    ) -> SessionID {
        let result = self.apply(
            Command(
                .openSession(
                    OpenSession(
                        node: node, incarnation: Incarnation(raw: incarnation), boot: boot,
                        nonce: boot * 1000 + incarnation, credit: credit, replayed: replayed,
                        delivers: delivers))))
        guard case .sessionOpened(let session) = result else {
            Issue.record("\(result)")
            return .none
        }
        return session
    }

    func origin(_ session: SessionID, acknowledged: [ClosedRange<UInt64>] = []) -> Origin {
        self.sequences[session, default: 0] += 1
        return Origin(
            session: session, sequence: self.sequences[session]!, acknowledged: acknowledged)
    }

    @discardableResult
    func send(_ session: SessionID, _ action: Command.Action) -> CommandResult {
        self.apply(Command(self.origin(session), action))
    }

    /// Enqueues and gives the queueID.
    func enqueue(
        _ session: SessionID, from: String = "a@here.example", to: [String] = ["b@there.example"],
        notify: Notify = .default, holders: [Holder]? = nil
    ) -> QueueID {
        let origin = self.origin(session)
        let result = self.apply(
            Command(origin, .enqueue(Self.message(from, to, notify, holders ?? [Self.holder]))))
        #expect(result == .enqueued(recipients: UInt32(to.count)))
        return QueueID(session: session, sequence: origin.sequence)
    }

    static let holder = Holder(node: "a", incarnation: Incarnation(raw: 1))

    static func message(
        _ from: String = "a@here.example", _ to: [String] = ["b@there.example"],
        _ notify: Notify = .default, _ holders: [Holder] = [Rig.holder]
    ) -> Enqueue {
        let recipients = to.map { Recipient(address: $0, notify: notify) }
        return Enqueue(
            envelope: Envelope(sender: from, recipients: recipients),
            destinations: recipients.map { String($0.domain) },
            receipt: BodyReceipt(
                originalBytes: 5000, storedBytes: 3000, digest: .zero, holders: holders),
            acceptedAt: WallTime(milliseconds: 1_700_000_000_000), receivedFrom: "[192.0.2.7]")
    }

    static let busy = Reply(451, EnhancedCode(4, 3, 2), "busy")
    static let unknown = Reply(550, EnhancedCode(5, 1, 1), "no such user")

    @discardableResult
    func settle(
        _ session: SessionID, _ queueID: QueueID, _ kind: Verdict.Kind, delivery: UInt16 = 0,
        recipients: [UInt16] = [0], attempt: UInt32 = 1, endsLease: Bool = true,
        damaged: Bool = false
    ) -> CommandResult {
        let reply: Reply =
            switch kind {
            case .delivered, .relayed, .stored: Reply(250, EnhancedCode(2, 0, 0), "ok")
            case .deferred: Self.busy
            case .failed: Self.unknown
            }
        let lines = recipients.map {
            Outcome.Line(recipient: $0, verdict: Verdict(kind, reply, remoteHost: "mx.example"))
        }
        return self.send(
            session,
            .outcome(
                Outcome(
                    delivery: DeliveryID(message: queueID, index: delivery), attempt: attempt,
                    lines: lines, endsLease: endsLease, damaged: damaged)))
    }

    /// Makes the message of an owed report, and gives its queueID.
    func submit(_ debt: ReportID, by session: SessionID) -> QueueID {
        let origin = self.origin(session)
        self.apply(
            Command(origin, .report(of: debt, message: Self.message("", ["p@here.example"]))))
        return QueueID(session: session, sequence: origin.sequence)
    }

    var nextWake: QueueTime? { self.scheduler.nextWake(in: self.queue) }

    func nextWork(
        limit: Int, rules: DispatchRules = DispatchRules(),
        isAlive: (Holder) -> Bool = { _ in true }
    ) -> [Command] {
        self.scheduler.nextWork(
            now: self.time, limit: limit, term: 1, rules: rules, in: &self.queue, isAlive: isAlive)
    }

    /// Applies what the dispatcher proposes, until it has nothing more to say.
    @discardableResult
    func dispatch(limit: Int = 1000, rules: DispatchRules = DispatchRules()) -> [Command] {
        var all: [Command] = []
        for _ in 0..<1000 {
            let commands = self.nextWork(limit: limit, rules: rules)
            if commands.isEmpty { return all }
            all += commands
            var effects: [Effect] = []
            for command in commands {
                self.apply(command)
                effects += self.effects
            }
            self.effects = effects
        }
        Issue.record("the dispatcher finds no end")
        return all
    }

    func state(_ queueID: QueueID, delivery: UInt16 = 0) -> DeliveryState? {
        MailListing.view(queueID, in: self.queue)?.deliveries.first { $0.id.index == delivery }?
            .state
    }

    func isAlone(_ node: String) -> Bool { self.queue.roster.isAlone(node) }
    func isOpen(_ session: SessionID) -> Bool { self.queue.roster.isOpen(session) }
    func contains(_ queueID: QueueID) -> Bool { self.queue.core.contains(queueID) }
    func timing(of session: SessionID) -> SessionTiming? { self.queue.roster.timing(of: session) }
    func wasEnqueued(_ queueID: QueueID) -> Bool { self.queue.wasEnqueued(queueID) }

    func hash() -> UInt64 { self.queue.stateHash() }

    var counts: QueueCounts { self.queue.core.counts }

    /// The debts of a message.
    func reports(_ queueID: QueueID) -> [OwedReport] {
        let slot = self.queue.core.queueIDs.find(queueID, in: self.queue.core.messages)
        return slot == Slot.none
            ? [] : self.queue.core.messages[slot].reports.map(\.content.unpacked)
    }
}

func id(_ queueID: QueueID, _ index: UInt16 = 0) -> DeliveryID {
    DeliveryID(message: queueID, index: index)
}

extension MailQueue {
    /// Every list and sum made again by looking at every row; nil: all is well.
    func audit() -> String? {
        var sums = Sums()
        var leases: [UInt64: UInt32] = [:]
        for slot in self.core.messages.rows.indices where self.core.messages.rows[slot].isUsed {
            let row = self.core.messages.rows[slot]
            sums.storedBytes += row.sizes.stored
            sums.originalBytes += row.sizes.original
            sums.reports += row.reports.count
            for report in row.reports where report.session != .none {
                leases[report.session.raw, default: 0] += 1
            }
            if row.liveDeliveries == 0 && row.reports.isEmpty { return "a message without sense" }
            var pending = [UInt16](repeating: 0, count: row.deliveryCount)
            for recipient in 0..<row.recipientCount where row.status(recipient) == .pending {
                pending[Int(row.delivery(of: recipient))] += 1
                sums.recipients += 1
            }
            for index in pending.indices {
                let delivery = row.deliverySlot(UInt16(index))
                if (delivery == Slot.none) != (pending[index] == 0) { return "ended and pending" }
                if delivery == Slot.none { continue }
                if self.core.deliveries[delivery].pending != pending[index] { return "pending" }
                if let fault = self.audit(delivery, &sums, &leases) { return fault }
            }
        }
        if sums.ready != self.core.sums.ready
            || sums.readySuspended != self.core.sums.readySuspended
        {
            return "ready \(sums) \(self.core.sums)"
        }
        let waiting = self.core.messages.rows.filter {
            $0.isUsed && !$0.flags.contains(.awaitsTime)
        }
        if self.core.counts.oldest?.milliseconds != waiting.map(\.stamp).min() { return "oldest" }
        if sums != self.core.sums { return "sums \(sums) \(self.core.sums)" }
        if let fault = self.auditMemory() { return fault }
        for session in self.roster.sessions {
            if session.leases != leases[session.id.raw, default: 0] { return "leases" }
            if session.leases > session.credit { return "credit" }
            let bulk = self.leases(of: session.id).count {
                self.core.isBulk(self.core.slot(of: $0))
            }
            if session.bulkLeases != bulk { return "bulk leases" }
            if self.leases(of: session.id).count + session.reports.count != session.leases {
                return "list of leases"
            }
        }
        return self.auditDestinations() ?? self.auditTurns() ?? self.auditPlacements()
    }

    private func auditMemory() -> String? {
        var (blobs, reports, replies) = (0, 0, VerdictTable())
        for row in self.core.messages.rows where row.isUsed {
            blobs += row.blob.count
            reports += row.reports.reduce(0) { $0 + $1.content.byteCount }
            for index in 0..<row.recipientCount where row.verdict(index) != 0 {
                _ = replies.retain(encoded: self.core.verdicts.bytes(row.verdict(index)))
            }
        }
        if blobs != self.core.messages.blobBytes || reports != self.core.reportBytes {
            return "bytes"
        }
        return replies.budgetedBytes == self.core.verdicts.budgetedBytes ? nil : "bytes of replies"
    }

    private func auditPlacements() -> String? {
        var copies = 0
        for (number, row) in self.core.holderSets.rows.enumerated() {
            var count = 0
            var slot = row.first
            while slot != Slot.none {
                if Int(self.core.messages[slot].holders) != number { return "list of a placement" }
                count += 1
                slot = self.core.messages[slot].nextAlike
            }
            if count != row.messages { return "count of a placement" }
            if count > 0, row.holders.contains(where: { !self.roster.isMember($0) }) {
                return "holder"
            }
        }
        for (slot, rows) in self.core.copyRows {
            if !self.core.messages[slot].isUsed || rows.isEmpty { return "rows of copies" }
            for copy in rows
            where self.core.copies[copy.queueID] == self.core.messages[slot].queueID {
                copies += 1
            }
        }
        let listed = self.core.holderSets.rows.reduce(0) { $0 + $1.messages }
        if listed != self.core.messages.count { return "messages without a placement" }
        return copies == self.core.copies.count ? nil : "copies"
    }

    private func audit(
        _ slot: UInt32, _ sums: inout Sums, _ leases: inout [UInt64: UInt32]
    ) -> String? {
        let row = self.core.deliveries[slot]
        switch row.state {
        case .queued: sums.queued += 1
        case .leased:
            sums.leased += 1
            leases[row.payload, default: 0] += 1
        case .deferred: sums.deferred += 1
        case .held: sums.held += 1
        case .scheduled: sums.scheduled += 1
        case .ended: return "an ended delivery in use"
        }
        let waits = row.state == .queued || row.state == .deferred
        if waits != (row.heap != Slot.none) { return "due heap" }
        if waits, self.core.due.entries[Int(row.heap)].slot != slot {
            return "place in the due heap"
        }
        let hasLimit = self.core.messages[row.message].flags.contains(.hasLimit)
        if (waits && hasLimit) != (self.core.timetable.ends.key(of: slot) != nil) {
            return "limits"
        }
        if (row.state == .scheduled) != (self.core.timetable.starts.key(of: slot) != nil) {
            return "starts"
        }
        if row.state == .queued, !row.flags.contains(.ready) { return "queued, not ready" }
        if !waits, row.flags.contains(.ready) { return "ready, not waiting" }
        if row.flags.contains(.ready) {
            sums.ready += 1
            if self.core.destinations[row.destination].isSuspended { sums.readySuspended += 1 }
        }
        return nil
    }

    private func auditDestinations() -> String? {
        for entry in self.core.due.entries.indices.dropFirst()
        where self.core.due.entries[entry].key < self.core.due.entries[(entry - 1) / 4].key {
            return "order of the due heap"
        }
        for slot in self.core.destinations.slots where !self.core.destinations[slot].name.isEmpty {
            let row = self.core.destinations[slot]
            if row.live != row.queued + row.leased + row.deferred + row.held + row.scheduled {
                return "live"
            }
        }
        return nil
    }
}
