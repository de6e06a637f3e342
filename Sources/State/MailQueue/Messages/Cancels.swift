// Cancels.swift - cancels a message whose client got 451; counts possible duplicates if too late.
//
// A client that gets 451 after a timeout will send its message again, but the first Enqueue (the
// log entry that queues the message) may still commit. The accepting node therefore proposes a
// Cancel, which this file applies. If the Cancel comes first, the Enqueue has no effect. Otherwise
// the Cancel ends the deliveries that have not begun, and counts the other recipients as possible
// duplicates. A repeated Cancel counts nothing.
//
// For example, a message for Ann and Bob commits late, and reaches Ann before the Cancel commits.
// Bob's waiting delivery is cancelled, and one possible duplicate is counted.
//
// A finished message must not look like one that never arrived. So the state stores the Enqueue's
// result until the Cancel has a result too. For a closed node session, it stores up to 131,072
// results (`ResultWindow.widthMax`) until the node opens another session. The node does that only
// when its outcomes and Cancels are in the log.
//
// See       Cluster's NodeCancels (when), Acknowledgements (why it is remembered).

package import Primitives
import QueueModel

/// Enqueues of a closed node session whose results the node may not have seen. Their clients may
/// have been refused. Kept until the node opens its next session, because it sends all Cancels for
/// the old session first.
struct UnsettledEnqueues: Equatable {
    struct Entry: Equatable {
        var sequence: UInt64
        var recipients: UInt32
    }

    private(set) var session = SessionID.none
    /// The entries are sorted by sequence number.
    private(set) var entries: [Entry] = []

    init() {}

    /// Collects the Enqueues that are unacknowledged when the session closes.
    init(of session: SessionID, _ results: ResultWindow) {
        self.session = session
        for (index, entry) in results.entries.enumerated() {
            guard case .known(.enqueued(let recipients)) = entry else { continue }
            self.entries.append(
                Entry(sequence: results.base + UInt64(index), recipients: recipients))
        }
    }

    private func entryIndex(of sequence: UInt64) -> Int? {
        let low = self.entries.partitionIndex { $0.sequence >= sequence }
        return low < self.entries.count && self.entries[low].sequence == sequence ? low : nil
    }

    /// Returns the message's recipient count, or nil if there is no record of its Enqueue.
    func recipients(of sequence: UInt64) -> UInt32? {
        self.entryIndex(of: sequence).map { self.entries[$0].recipients }
    }

    mutating func remove(_ sequence: UInt64) -> UInt32? {
        self.entryIndex(of: sequence).map { self.entries.remove(at: $0).recipients }
    }

    // Format: varint session, varint count, of each varint sequence, varint recipients.

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.session.raw)
        writer.varint(self.entries.count)
        for entry in self.entries {
            writer.varint(entry.sequence)
            writer.varint(UInt64(entry.recipients))
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.session = SessionID(raw: try reader.varint())
        for _ in 0..<(try reader.count(atMost: Int(ResultWindow.widthMax))) {
            let sequence = try reader.varint()
            guard sequence > self.entries.last?.sequence ?? 0 else {
                throw .outOfRange("unsettled enqueue")
            }
            self.entries.append(
                Entry(
                    sequence: sequence,
                    recipients: try reader.varint32()))
        }
    }
}

extension MailQueue {
    /// Whether the message is in the queue, or is recorded as an unsettled Enqueue of a closed node
    /// session.
    package func wasEnqueued(_ queueID: QueueID) -> Bool {
        self.core.contains(queueID) || self.isUnsettled(queueID)
    }

    /// Whether a closed node session has enqueued the message, and nothing has cancelled it since.
    func isUnsettled(_ queueID: QueueID) -> Bool {
        self.roster.nodes.contains {
            $0.unsettled.session == queueID.session
                && $0.unsettled.recipients(of: queueID.sequence) != nil
        }
    }

    /// Cancels a message whose client got 451. The accepting node starts delivery only after its
    /// reply, so deliveries leased to its own session can still be cancelled.
    mutating func cancel(_ queueID: QueueID) -> CommandResult {
        let enqueued = self.takeEnqueue(of: queueID)
        // The client's retry has had its 250, and now depends on this message.
        guard !self.firstCopies.hasAbsorbed(queueID) else { return .done }
        self.firstCopies.doubt(queueID, at: self.time)
        let message = self.core.find(queueID)
        guard message != Slot.none else {
            // The message has ended or was never enqueued.
            let count = enqueued ?? 0
            self.recordLateCancel(ofEnded: queueID, recipients: count)
            return self.countLate(count)
        }
        // No other node has started a delivery of a message that is held back.
        let isHeldBack = self.holdsBack(queueID)
        var late: UInt32 = 0
        for recipient in 0..<self.core.messages[message].recipientCount {
            switch self.core.messages[message].status(recipient) {
            case .pending, .dropped, .droppedByOperator: break
            case .delivered, .relayed, .failed, .bouncedByOperator:
                if enqueued != nil { self.recordLateCancel(recipient, of: message) }
                late += 1
            }
        }
        for slot in self.liveDeliveries(of: message) {
            let row = self.core[slot]
            let isElsewhere =
                row.state == .leased && row.payload != queueID.session.raw && !isHeldBack
            let isStarted = row.attempts > 0 || row.flags.contains(.attempted)
            let isInFlight = row.state == .leased && (isElsewhere || isStarted)
            let mayRepeat = row.flags.contains(.mayRepeat) && !isHeldBack
            if enqueued != nil, isInFlight || mayRepeat {
                self.recordLateCancel(slot)
            }
            if isInFlight {
                late += UInt32(row.pending)
                continue
            }
            // An expired session may have delivered it already, so count a possible duplicate.
            if mayRepeat { late += UInt32(row.pending) }
            self.cancelDelivery(slot)
        }
        if isHeldBack { self.dropReports(ofHeldBack: message) }
        self.finishIfDone(message)
        if late == 0 { self.records.dropKept(queueID) }
        // Without a record of the Enqueue, an earlier Cancel has already counted these.
        return self.countLate(enqueued == nil ? 0 : late)
    }

    /// Cancels an unconfirmed message whose client is proven to have got no 250. The message has
    /// been held back since its arrival, so none of its deliveries has started.
    mutating func cancelUnanswered(_ message: UInt32) {
        let queueID = self.core.messages[message].queueID
        // A later Cancel of the accepting node must not count possible duplicates.
        _ = self.takeEnqueue(of: queueID)
        for slot in self.liveDeliveries(of: message) {
            self.cancelDelivery(slot)
        }
        self.dropReports(ofHeldBack: message)
        self.finishIfDone(message)
        self.records.dropKept(queueID)
    }

    private mutating func cancelDelivery(_ slot: UInt32) {
        self.endLeaseOfAnother(slot)
        self.leave(slot)
        var none: [OwedReport.Line] = []
        self.endPending(slot, .cancelled, &none)
    }

    /// Consumes the record of an Enqueue and returns its recipient count, or nil without a record.
    /// The Enqueue's result becomes `cancelled`. If it arrives later, it has no effect.
    private mutating func takeEnqueue(of queueID: QueueID) -> UInt32? {
        guard let index = self.roster.openSessionIndex(of: queueID.session) else {
            guard
                let node = self.roster.nodes.firstIndex(where: {
                    $0.unsettled.session == queueID.session
                })
            else { return nil }
            return self.roster.nodes[node].unsettled.remove(queueID.sequence)
        }
        let before = self.roster.sessions[index].results.lookup(queueID.sequence)
        switch before {
        case .fresh, .known(.enqueued):
            self.roster.sessions[index].results.note(queueID.sequence, .refused(.cancelled))
        case .known, .acknowledged, .outside: break
        }
        switch before {
        case .known(.enqueued(let recipients)): return recipients
        // The node saw the result and still cancels. Remaining recipients are late or cancelled.
        case .acknowledged: return 0
        case .fresh, .known, .outside: return nil
        }
    }

    private mutating func countLate(_ late: UInt32) -> CommandResult {
        guard late > 0 else { return .cancelled }
        self.totals.replyDuplicates += UInt64(late)
        self.effects.append(.possibleDuplicates(.reply, count: late))
        return .late(recipients: late)
    }
}
