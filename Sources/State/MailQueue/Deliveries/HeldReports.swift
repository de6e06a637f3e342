// HeldReports.swift - keeps a report that has reached neither the sender nor the postmaster.
//
// If a bounce cannot be delivered, the postmaster gets a report. That report is the last trace of
// the failed message, so it is held where other mail would fail, expire or be returned. For
// example, if the postmaster's address is misspelled and gets a 550, the report stays in the queue.
// A report ends only if it is delivered, dropped or discarded, or if its body is lost.
//
// Held reports must not fill the queue, so they have their own limits of 10,000 reports and 128
// MiB. Beyond a limit, reports about strangers' mail are dropped first, and then the oldest report
// of the largest owner. A checkpoint stores only the number of these drops and the time of the last
// one. The rest of this state is rebuilt from the messages' rows.
//
// See       Docs/Guides/Incoming.md#the-postmaster; HeldReportTests.

package import Primitives
package import QueueModel
import SMTP
import Tables

/// The reports to the postmaster that have a held delivery.
package struct HeldReports {
    package static let countMax = 10_000
    package static let bytesMax: UInt64 = 128 << 20

    /// The dictionary has the number of held deliveries of each message. It is never iterated.
    fileprivate var deliveries: [UInt32: Int] = [:]
    /// The messages, in the order in which the limit drops them.
    fileprivate var dropOrder = WallHeap()
    fileprivate var shares = HeldShares()
    package fileprivate(set) var storedBytes: UInt64 = 0
    /// How many the limit has dropped, and when it last did.
    package fileprivate(set) var dropped: UInt64 = 0
    package fileprivate(set) var droppedAt = QueueTime.zero

    package var count: Int { self.deliveries.count }

    func contains(_ message: UInt32) -> Bool { self.deliveries[message] != nil }

    func encode(into writer: inout ByteWriter) {
        guard self.dropped > 0 else { return }
        writer.varint(self.dropped)
        writer.time(self.droppedAt)
    }

    mutating func restore(from reader: inout ByteReader) throws(CodecError) {
        self.dropped = try reader.varint()
        self.droppedAt = try reader.unboundedTime()
    }

    mutating func count(_ message: UInt32, _ row: MessageRow, _ change: Int) {
        guard row.isPostmasterReport else { return }
        let before = self.deliveries[message] ?? 0
        let after = before + change
        let head = row.head
        self.deliveries[message] = after == 0 ? nil : after
        if before == 0 {
            let rank: UInt64 = head.envelope.facts.has(.reportsOnClient) ? 1 << 63 : 0
            let key = rank | row.order
            self.dropOrder.insert(message, key: key)
            self.storedBytes += head.storedBytes
            self.shares.add(message, row, head)
        } else if after == 0 {
            self.dropOrder.remove(message)
            self.storedBytes -= head.storedBytes
            self.shares.remove(message, head)
        }
    }
}

extension MessageRow {
    /// A report that is only passed on does not count: it has left its event.
    var isPostmasterReport: Bool {
        self.flags.contains(.isDoubleBounce) && !self.head.envelope.facts.has(.passedReport)
    }

    /// Whether the postmaster gets a report if this message fails.
    func isReportToSender(at level: UInt8) -> Bool {
        if self.flags.contains(.isReport) { return !self.flags.contains(.isDoubleBounce) }
        // The drop folder's reports are enqueued like other mail.
        return level >= FeatureLevel.heldReports && self.flags.contains(.nullSender)
            && self.head.envelope.facts.has(.reportsFailure)
    }
}

extension MailQueue {
    /// The recipients that `outcome` fails, and that must be held instead.
    package func recipientsToHold(after outcome: Outcome) -> [UInt16] {
        guard outcome.hasFailure,
            case let slot = self.core.slot(of: outcome.delivery), slot != Slot.none,
            case let row = self.core.message(of: slot), row.isPostmasterReport
        else { return [] }
        // An alias may give the postmaster several mailboxes, and one is enough.
        let hasArrived = (0..<row.recipientCount).contains {
            row.status($0) == .delivered || row.status($0) == .relayed
        }
        let arrives = outcome.lines.map(\.verdict).contains {
            $0.kind != .failed && $0.kind != .deferred && !$0.facts.has(.discarded)
        }
        if hasArrived || arrives { return [] }
        let failed = Set(outcome.lines.filter { $0.verdict.kind == .failed }.map(\.recipient))
        let kept = self.recipients(of: slot, among: nil) { $0 == .nothing || $0 == .hold }
        return kept.filter { failed.contains($0) }
    }

    /// The lines of the lease holder's outcome. A report that must stay is deferred in them, and
    /// will be held when its lease ends.
    mutating func sparingReports(in outcome: Outcome, of slot: UInt32) -> [Outcome.Line] {
        // The test for a failure spares most outcomes the call, which copies the whole queue.
        guard self.entryLevel >= FeatureLevel.heldReports, outcome.hasFailure,
            case let held = self.recipientsToHold(after: outcome), !held.isEmpty
        else { return outcome.lines }
        self.note(DeferredAction(recipients: held, verb: .hold, by: ""), of: slot)
        return outcome.lines(deferring: held)
    }

    /// A report to the postmaster can be returned to nobody, so `bounce` holds it.
    func sparingReports(in action: QueueAction, on slot: UInt32) -> QueueAction {
        guard action.verb == .bounce, self.entryLevel >= FeatureLevel.heldReports,
            self.isLastWord(slot)
        else { return action }
        var hold = action
        hold.verb = .hold
        return hold
    }

    /// Counts a delivery that is held from now on (1), or no longer (-1).
    mutating func countHold(_ slot: UInt32, _ change: Int) {
        guard self.core[slot].state == .held else { return }
        let message = self.core[slot].message
        self.core.heldReports.count(message, self.core.messages[message], change)
        self.countHeldCopy(slot, change)
    }

    /// The report that a limit drops next. Reports about strangers' mail go first, and then the
    /// oldest report of the largest owner.
    private var nextDrop: UInt32? {
        guard let first = self.core.heldReports.dropOrder.firstSlot else { return nil }
        guard self.entryLevel >= FeatureLevel.incoming,
            self.core.messages[first].head.envelope.facts.has(.reportsOnClient)
        else { return first }
        return self.core.heldReports.shares.oldestOfLargest(
            byBytes: self.core.heldReports.storedBytes > HeldReports.bytesMax)
    }

    /// Drops held reports beyond the limits.
    ///
    /// - Parameter before: what was held before this command. An operator's hold or a restore may
    ///   have exceeded the limits, and that excess stays.
    mutating func limitHeldReports(before: (count: Int, bytes: UInt64)) {
        guard self.entryLevel >= FeatureLevel.heldReports else { return }
        while self.core.heldReports.count > max(HeldReports.countMax, before.count)
            || self.core.heldReports.storedBytes > max(HeldReports.bytesMax, before.bytes),
            let message = self.nextDrop
        {
            self.events.reason = "Too many reports are held"
            var collector = ReportCollector()
            for slot in self.liveDeliveries(of: message) where self.core[slot].state == .held {
                self.leave(slot)
                let end = End.dropped(by: "the limit of held reports")
                self.endOnAccount(slot, end, &collector, from: .none)
            }
            self.settle(&collector, from: .none)
            self.core.heldReports.dropped += 1
            self.core.heldReports.droppedAt = self.time
        }
    }

    /// What counts towards the queue's limits. Held reports count only beyond their own limits,
    /// which nothing enforces below `FeatureLevel.heldReports`.
    package var load: (messages: Int, storedBytes: UInt64) {
        (
            self.core.messages.count - min(self.core.heldReports.count, HeldReports.countMax),
            self.core.sums.storedBytes
                - min(self.core.heldReports.storedBytes, HeldReports.bytesMax)
        )
    }
}

extension Outcome {
    package func lines(deferring recipients: [UInt16]) -> [Line] {
        self.lines.map { line in
            var line = line
            if recipients.contains(line.recipient) { line.verdict.kind = .deferred }
            return line
        }
    }
}
