// SuppressionBounces.swift - bounces suppressed mail that is only guessed to be bulk.
//
// A message that looks like bulk mail is not sent to a recipient who has unsubscribed. But the
// message may really be a password reset, and its SMTP client has already received a `250`, so the
// sender needs a bounce. The message may also be one of a newsletter of 50,000, of which 3,000 are
// suppressed. That sender should get a few bounces that list many recipients each, not 3,000
// bounces.
//
// Each message therefore stores its own pending report, of the kind `suppression`, with one line
// for each suppressed recipient. Reports with the same account, sender, ENVID and due time form a
// group. Only the group's first report is leased to a node. That node writes one bounce with the
// lines of all reports, and the command that enqueues the bounce clears the whole group.
//
// A report joins only a group that is not yet due, and only a due group is leased. So the node has
// seen every line that its command clears.
//
// The lines stay with their own messages, where an erasure and a backup find them. The stored rows
// contain everything that defines a group, so a restart rebuilds the same groups.
//
// See       Tables/Suppression/BounceThrottle (the due time);
//           Docs/Internals/Delivery.md#suppression.

import Primitives
import QueueModel
import SMTP
import Settings
import Tables

struct BounceGroup {
    struct Key: Hashable {
        /// The owner consists of the account, the sender and the ENVID. It is stored as bytes,
        /// because the equality of strings depends on Unicode.
        let owner: [UInt8]
        /// The due time is in milliseconds of queue time.
        var dueAt: UInt64
    }

    /// The ids are in ascending order, and the list is never empty.
    var reports: [ReportID] = []
    var lineCount = 0
}

extension MailQueue {
    /// Records a pending bounce for the suppressed recipients, if the sender expects one.
    ///
    /// - Parameter stopped: the recipients, in the order of the envelope. Their deliveries must
    ///   still exist.
    mutating func bounce(_ stopped: [Stopped], of message: UInt32) {
        guard self.entryLevel >= FeatureLevel.narrowComplaints, !stopped.isEmpty,
            self.core.messages[message].factTags.has(.bouncesIfSuppressed),
            self.records.activeAccount(self.core.messages[message].head.envelope.facts.account)?
                .options.suppressed != .skip
        else { return }
        var lines: [OwedReport.Line] = []
        let recipients = self.core.messages[message].recipients(at: stopped.map(\.index))
        for (one, recipient) in zip(stopped, recipients) {
            let slot = self.core.messages[message].deliverySlot(of: Int(one.index))
            let verdict = Verdict(.failed, one.cause.reply)
            self.note(
                Int(one.index), of: slot, .failed, verdict, status: nil, known: recipient, &lines)
        }
        for start in stride(from: 0, to: lines.count, by: Self.sharedLinesMax) {
            let some = Array(lines[start...].prefix(Self.sharedLinesMax))
            self.add(some, of: message, to: self.openGroup(for: message, lineCount: some.count))
        }
    }

    private mutating func openGroup(for message: UInt32, lineCount: Int) -> BounceGroup.Key {
        var key = self.groupKey(of: message, dueAt: 0)
        // The throttle ignores ENVID, or a sender could fill the table with one row for each
        // message.
        let envelope = self.core.messages[message].head.envelope
        var throttle = self.records.bounceThrottle(
            BounceThrottle.number(of: envelope.sender, envelope.facts.account))
        key.dueAt = throttle.dueAt.milliseconds
        if throttle.dueAt <= self.time {
            throttle.beginBounce(at: self.time)
            // If the table is full, rounding still gives a sender's reports a common due time.
            let step =
                self.records.tables.put(throttle)
                ? 1 : UInt64(BounceThrottle.shortestWait.inMilliseconds)
            key.dueAt = throttle.dueAt.milliseconds / step * step
        }
        while let group = self.bounceGroups[key], group.lineCount + lineCount > Self.sharedLinesMax
        {
            key.dueAt += 1
        }
        return key
    }

    private mutating func add(
        _ lines: [OwedReport.Line], of message: UInt32, to key: BounceGroup.Key
    ) {
        let own = self.core.messages[message].reports.lastIndex {
            $0.content.kind == .suppression && $0.dueAt == key.dueAt
        }
        guard let own else {
            let index = self.core.messages[message].reports.count
            _ = self.core.addReport(
                OwedReport(lines: lines, kind: .suppression), dueAt: key.dueAt, to: message)
            return self.joinGroup(self.core.messages[message].reports[index], of: message)
        }
        self.core.editReport(own, of: message) { $0.content.append(lines) }
        self.bounceGroups[key]?.lineCount += lines.count
    }

    private func groupKey(of message: UInt32, dueAt: UInt64) -> BounceGroup.Key {
        let envelope = self.core.messages[message].head.envelope
        var owner = ByteWriter()
        owner.string(envelope.facts.account.name)
        owner.varint(envelope.facts.account.storedIndex)
        owner.string(envelope.sender)
        owner.string(envelope.envid ?? "")
        return BounceGroup.Key(owner: owner.bytes, dueAt: dueAt)
    }

    // MARK: The members of a group. Each function ignores reports of other kinds.

    /// Call this for a report that is new, or that was loaded from a checkpoint.
    mutating func joinGroup(_ report: ReportRow, of message: UInt32) {
        guard report.content.kind == .suppression else { return }
        let id = ReportID(message: self.core.messages[message].queueID, number: report.number)
        let key = self.groupKey(of: message, dueAt: report.dueAt)
        var group = self.bounceGroups.removeValue(forKey: key) ?? BounceGroup()
        let place = group.reports.lastIndex { $0 < id }.map { $0 + 1 } ?? 0
        group.reports.insert(id, at: place)
        group.lineCount += report.content.lineCount
        self.bounceGroups[key] = group
        if place == 0 { self.schedule(OpenReport(dueAt: report.dueAt, id: id)) }
    }

    /// Call this before a report is removed or shortened. The report's group must not be leased.
    mutating func leaveGroup(_ report: ReportRow, of message: UInt32) {
        guard report.content.kind == .suppression else { return }
        let id = ReportID(message: self.core.messages[message].queueID, number: report.number)
        let key = self.groupKey(of: message, dueAt: report.dueAt)
        guard var group = self.bounceGroups.removeValue(forKey: key) else { return }
        let wasFirst = group.reports.first == id
        group.reports.removeAll { $0 == id }
        group.lineCount -= report.content.lineCount
        guard let first = group.reports.first else { return }
        self.bounceGroups[key] = group
        if wasFirst { self.schedule(OpenReport(dueAt: report.dueAt, id: first)) }
    }

    /// Returns the reports of this report's group in ascending order, or an empty list if the
    /// report has no group.
    func group(of report: ReportRow, in message: UInt32) -> [ReportID] {
        guard report.content.kind == .suppression else { return [] }
        return self.bounceGroups[self.groupKey(of: message, dueAt: report.dueAt)]?.reports ?? []
    }

    /// Ends the group of a report that has been written or waived.
    ///
    /// - Returns: the reports that the caller must clear, with this one.
    mutating func takeGroup(of id: ReportID) -> [ReportID] {
        guard let found = self.core.findReport(id), found.row.content.kind == .suppression else {
            return [id]
        }
        let key = self.groupKey(of: found.message, dueAt: found.row.dueAt)
        return self.bounceGroups.removeValue(forKey: key)?.reports ?? [id]
    }

    /// Returns whether a node is writing the report, alone or as a part of its group.
    func isBeingWritten(_ report: ReportRow, of message: UInt32) -> Bool {
        let first = self.group(of: report, in: message).first.flatMap { self.core.findReport($0) }
        return (first?.row ?? report).session != .none
    }
}
