// Salvaging.swift - builds a queue from some of its rows and some of its log entries.
//
// A log that was salvaged from a damaged disk may have gaps. The normal `apply` refuses a command
// whose node session, lease or row version came from a lost entry, so one lost entry could
// invalidate all later ones. The functions here assume that those preconditions were met.
//
// For example, the entry that leased a delivery to a node is lost, but the entry with its
// successful outcome survives. `applyAfterLoss` grants the lease first and then applies the
// outcome, so the message is not delivered again.
//
// The price is that a command which the cluster had refused may take effect. A running node
// therefore never uses this code, and the result is only saved to a backup.
//
// See       Docs/Internals/Storage.md, "Salvage".

package import Primitives
package import QueueModel
import Spool
import Tables

extension MailQueue {
    /// This bound is far above any real time or log index, and far below an overflow.
    private static let plausibleMax: UInt64 = 1 << 60

    /// The number of messages and the sum of their rows' hashes, as the meta blob declares them.
    package var declaredRows: (count: Int, hashes: UInt64) {
        (self.restoredCount, self.restoredHashes)
    }

    /// Returns nil unless the key belongs to a message.
    package static func queueID(ofRow key: [UInt8]) -> QueueID? {
        guard key.count == 16, !SavedRow.isOfTable(key) else { return nil }
        let session = key[..<8].reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        let sequence = key[8...].reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return QueueID(session: SessionID(raw: session), sequence: sequence)
    }

    /// Lets rows name any set of holders. Call before the first `restore`.
    package mutating func beginSalvaging() {
        var holderSets = self.core.holderSets
        holderSets.fill()
        self.core.beginRestoring(holderSets, reserving: 0)
    }

    /// Decodes all of a message's row, including what `restore` takes on trust. Call it on a spare
    /// queue, which is unusable after an error.
    package mutating func examine(_ id: QueueID, row bytes: [UInt8]) throws(CodecError) {
        guard !self.core.contains(id) else { return }
        let slot = try self.core.decodeRow(id, bytes, in: self.records)
        let row = self.core.messages[slot]
        var reader = row.staticReader
        _ = try StaticPart.head(from: &reader)
        for _ in 0..<row.recipientCount { _ = try StaticPart.recipient(from: &reader) }
        try reader.finish()
        guard max(row.stamp, row.order) < Self.plausibleMax else { throw .outOfRange("stamp") }
        let replies = (0..<row.recipientCount).map { row.verdict($0) }
        let reasons = (0..<row.deliveryCount).compactMap {
            self.core.reasons[row.deliverySlot(UInt16($0))]
        }
        for number in replies + reasons where number != 0 {
            _ = try self.core.verdicts.decode(number)
        }
    }

    /// Takes the place of `finishRestoring`, and accepts the rows that there are.
    ///
    /// - Parameter floor: if the meta blob is lost, an index that the checkpoint had reached.
    package mutating func finishSalvaging(floor: UInt64?) throws(CodecError) {
        if let floor { self.estimatePosition(from: floor) }
        self.assumeReportSessions()
        self.mendDeliveries()
        let credits = self.roster.sessions.map(\.credit)
        self.setCredits(credits.map { _ in .max })
        try self.rebuildLists()
        self.setCredits(credits)
    }

    private mutating func estimatePosition(from floor: UInt64) {
        let rows = self.core.messages.rows
        self.applied = rows.reduce(floor) { max($0, $1.order) }
        self.time = QueueTime(milliseconds: rows.reduce(0) { max($0, $1.stamp) })
    }

    private mutating func assumeReportSessions() {
        let ids = self.core.messages.rows.flatMap(\.reports).map(\.session).filter { $0 != .none }
        for id in ids { self.assumeSession(id) }
    }

    private mutating func mendDeliveries() {
        for slot in 0..<UInt32(self.core.deliveries.rows.count) { self.mendDelivery(slot) }
    }

    private mutating func mendDelivery(_ slot: UInt32) {
        let row = self.core[slot]
        let isEarly = self.core.messages[row.message].flags.contains(.awaitsTime)
        if isEarly != (row.state == .scheduled) {
            self.core.holdDamaged(slot)
        } else if row.state == .leased {
            self.assumeSession(SessionID(raw: row.payload))
        }
    }

    private mutating func setCredits(_ credits: [UInt32]) {
        for index in credits.indices {
            self.roster.sessions[index].credit = max(
                credits[index], self.roster.sessions[index].leases)
        }
    }

    /// Opens a session whose own entry is lost, unless it is known.
    package mutating func assumeSession(_ id: SessionID) {
        guard self.roster.sessionIndex(of: id) == nil else { return }
        let node = self.assumeMember(Holder(node: "", incarnation: Incarnation(raw: 0)))
        self.roster.sessions.append(
            Session(
                id: id, node: UInt16(node), disk: self.roster.nodes[node].incarnation, nonce: 0,
                credit: .max, delivers: true,
                timing: self.settings.session))
    }

    private mutating func assumeMember(_ holder: Holder) -> Int {
        let known = self.roster.nodes.firstIndex {
            $0.isMember && $0.name == holder.node && $0.incarnation == holder.incarnation
        }
        if let known { return known }
        self.roster.nodes.append(
            NodeRow(name: holder.node, incarnation: holder.incarnation, boot: 0))
        return self.roster.nodes.count - 1
    }

    private mutating func assumeHolders(_ holders: [Holder]) {
        self.settings.copies = 1
        for holder in holders { _ = self.assumeMember(holder) }
    }

    /// Applies an entry that follows a loss. What the command presupposes is taken as given.
    package mutating func applyAfterLoss(
        _ command: Command, index: UInt64, stamp: QueueTime, wall: WallTime?
    ) {
        if command.level > self.level { _ = self.raise(to: command.level) }
        // A lost entry may have reported a reply, so no message counts as a retry.
        self.firstCopies.forgetAll()
        // No driver acts on the effects.
        var effects: [Effect] = []
        defer { self.effects = [] }
        if let id = command.queueID, let session = self.roster.openSessionIndex(of: id.session) {
            guard !self.core.contains(id), self.core.copies[id] == nil else { return }
            if case .outside = self.roster.sessions[session].results.lookup(id.sequence) {
                self.roster.sessions[session].results = ResultWindow(
                    base: id.sequence - ResultWindow.widthMax / 2, entries: [])
            }
            self.prepare(for: command.action, session: session)
        }
        let result = self.apply(command, index: index, stamp: stamp, wall: wall, effects: &effects)
        if case .change(let batch) = command.action, case .tables(.conflict) = result {
            _ = self.change(batch.ignoringVersions)
        }
        guard case .enqueue(let message) = command.action, result == .refused(.accountGone),
            let id = command.queueID
        else { return }
        self.insertUnchecked(message, as: id)
    }

    private mutating func insertUnchecked(_ message: Enqueue, as id: QueueID) {
        let flags = MessageFlags(timingOf: message, level: self.entryLevel)
        let slot = self.core.insert(message, queueID: id, flags: flags, in: self.records)
        for delivery in 0..<self.core.messages[slot].deliveryCount {
            let state: DeliveryState = message.holdReason == nil ? .queued : .held
            self.enter(self.core.messages[slot].deliverySlot(UInt16(delivery)), state)
        }
    }

    private mutating func prepare(
        for action: Command.Action, session: Int
    ) {
        switch action {
        case .enqueue(let message), .report(_, let message):
            self.assumeHolders(message.receipt.holders)
        case .outcome(let outcome):
            let slot = self.core.slot(of: outcome.delivery)
            guard slot != Slot.none else { return }
            let row = self.core[slot]
            guard row.state != .held, row.state != .scheduled, outcome.attempt > row.attempts
            else { return }
            self.core[slot].attempts = outcome.attempt - 1
            guard row.state != .leased || row.payload != self.roster.sessions[session].id.raw else {
                return
            }
            self.roster.sessions[session].credit = .max
            self.leave(slot)
            self.lease(slot, to: session)
        case _: break
        }
    }

    /// All queue ids under which a node may store this message's body.
    package func bodyIDs(of message: QueueID) -> [QueueID] {
        let slot = self.core.find(message)
        return [message] + (self.core.copyRows[slot] ?? []).map(\.queueID)
    }
}

extension TableBatch {
    /// A copy of the batch that applies regardless of the versions of the rows that it replaces.
    fileprivate var ignoringVersions: TableBatch {
        var batch = TableBatch()
        for change in self.changes {
            var condition = change.condition
            if case .stays = condition { continue }
            if case .version = condition, change.otherwise == .refuseBatch { condition = .always }
            batch.add(change.table, change.key, change.value, if: condition, else: change.otherwise)
        }
        return batch
    }
}
