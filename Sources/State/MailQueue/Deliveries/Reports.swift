// Reports.swift - pending reports (DSNs): when they are created, leased and cleared.
//
// Order     the command that ends the recipients also creates the pending report (invariant 5). The
//           command that enqueues the report's message, or waives it, clears it.
// Standard  RFC 3461 §4.1, §5.2; RFC 5321 §6.1 (no report to a null reverse-path).

import DequeModule
import Primitives
import QueueModel
import SMTP

extension MailQueue {
    /// Adds a report line if this event requires a notification.
    ///
    /// - Parameter known: the recipient, if it has been read already.
    func note(
        _ recipient: Int, of slot: UInt32, _ action: OwedReport.Action, _ verdict: Verdict,
        status: EnhancedCode?, known: Recipient? = nil, _ lines: inout [OwedReport.Line]
    ) {
        let message = self.core[slot].message
        let flags = self.core.messages[message].flags
        let isReport = self.core.messages[message].isReportToSender(at: self.entryLevel)
        if flags.contains(.isDoubleBounce) || isReport && action != .failed { return }
        if flags.contains(.nullSender) && !isReport { return }
        // The sender of incoming mail may be forged, and then neither wants nor takes reports.
        if isReport || action != .failed, self.core.messages[message].isIncoming { return }
        let whole = known ?? self.core.messages[message].recipients(at: [UInt16(recipient)])[0]
        if self.isSimulated(whole.address, of: message) { return }
        // Only an erasure gives a report's recipient a NEVER that is not explicit.
        if whole.notify == .never, flags.contains(.isReport),
            self.entryLevel >= FeatureLevel.erasure
        {
            return
        }
        let wanted: Notify =
            switch action {
            case .failed: .failure
            case .delayed: .delay
            case .delivered, .relayed: .success
            }
        guard isReport || !whole.notify.contains(.never) && whole.notify.contains(wanted)
        else { return }
        // The report would go to the erased address.
        if self.entryLevel >= FeatureLevel.thoroughErasure,
            self.core.messages[message].factTags.has(.senderAfterErasure),
            self.core.messages[message].head.envelope.hasErasedSender
        {
            return
        }
        guard isReport || self.accountTakesReport(on: message, whole.notify) else { return }
        lines.append(
            OwedReport.Line(
                recipient: whole, action: action, verdict: verdict.asKept,
                attempts: self.core[slot].attempts, status: status))
    }

    /// False if the event is all that the message's account gets. A NOTIFY that the client has
    /// stated wins over `reports = events` (RFC 3461 §5.2).
    private func accountTakesReport(on message: UInt32, _ notify: Notify) -> Bool {
        guard self.level >= FeatureLevel.streams, self.core.messages[message].factTags.has(.account)
        else { return true }
        let facts = self.core.messages[message].head.envelope.facts
        if self.records.reportsAsEvents(facts), !notify.contains(.explicit) {
            return false
        }
        return !facts.has(.customerIndex) || self.hasRoomForReport(on: facts.account.name, facts)
    }

    /// Records a pending report for `lines`. Leases it to `session` if possible, unless it waits
    /// for more lines.
    mutating func owe(
        _ message: UInt32, _ lines: [OwedReport.Line], from session: SessionID
    ) {
        guard !lines.isEmpty,
            PostmasterShares.takePostmasterTurn(for: message, in: self.core, &self.records)
        else { return }
        if self.entryLevel >= FeatureLevel.sharedReports {
            return self.gather(message, lines, from: session)
        }
        let isReport = self.core.messages[message].flags.contains(.isReport)
        let report = OwedReport(lines: lines, kind: isReport ? .postmaster : .sender)
        let id = self.core.addReport(report, dueAt: 0, to: message)
        self.offer(id, to: session)
    }

    /// Leases a due report to the session if possible, and otherwise leaves it to the leader.
    mutating func offer(_ id: ReportID, to session: SessionID) {
        if let index = self.roster.openSessionIndex(of: session), self.roster.canLease(index) {
            self.leaseReport(id, to: index)
        } else {
            self.makeOwed(id)
        }
    }

    /// Creates the delay notice when it is due, once per delivery. The message's other waiting
    /// deliveries are equally old and share the notice.
    mutating func oweNotice(_ slot: UInt32) {
        let row = self.core[slot]
        let notice = self.settings.delayNotice
        let due = QueueTime(milliseconds: self.core.messages[row.message].stamp) + notice
        guard notice > .zero, !row.flags.contains(.noticed), self.time >= due,
            !self.core.isBulk(slot)
        else { return }
        // Mail that is about to expire needs no delay notice.
        let isLast = self.core.expiry(of: slot) <= self.time.milliseconds
        if isLast, self.entryLevel >= FeatureLevel.lastAttempts { return }
        let isNoticed = self.markNoticed(with: slot)
        var lines: [OwedReport.Line] = []
        let indexes = (0..<self.core.messages[row.message].recipientCount).filter {
            isNoticed[Int(self.core.messages[row.message].delivery(of: $0))]
                && self.core.messages[row.message].status($0) == .pending
        }
        let known = self.core.messages[row.message].recipients(at: indexes.map { UInt16($0) })
        for (position, recipient) in zip(indexes, known) {
            let delivery = self.core.messages[row.message].deliverySlot(of: position)
            let own = self.core.verdict(position, of: row.message)
            let shared = self.sharedVerdict(of: delivery, level: self.entryLevel)
            let unknown = Reply(451, EnhancedCode(4, 4, 1), "Not delivered yet")
            let verdict = own ?? shared ?? Verdict(.deferred, unknown)
            self.note(
                position, of: delivery, .delayed, verdict, status: nil, known: recipient, &lines)
        }
        // Only a grant leases the notice: the deferring command still has its own lease to end.
        self.owe(row.message, lines, from: .none)
    }

    /// - Returns: by index, which of the message's deliveries the notice for `slot` covers.
    private mutating func markNoticed(with slot: UInt32) -> [Bool] {
        let message = self.core[slot].message
        var isNoticed = [Bool](repeating: false, count: self.core.messages[message].deliveryCount)
        isNoticed[Int(self.core[slot].index)] = true
        if self.entryLevel >= FeatureLevel.sharedReports {
            for index in isNoticed.indices {
                let other = self.core.messages[message].deliverySlot(UInt16(index))
                guard other != Slot.none else { continue }
                let row = self.core[other]
                let waits = row.state == .queued || row.state == .deferred
                if waits, !row.flags.contains(.noticed) { isNoticed[index] = true }
            }
        }
        for index in isNoticed.indices where isNoticed[index] {
            let noticed = self.core.messages[message].deliverySlot(UInt16(index))
            self.core[noticed].flags.insert(.noticed)
        }
        return isNoticed
    }

    /// Atomically enqueues the report's message and clears the pending report.
    mutating func report(
        _ id: ReportID, _ message: Enqueue, queueID: QueueID
    ) -> CommandResult {
        guard let found = self.core.findReport(id), found.row.session == queueID.session else {
            return .refused(.notLeased)
        }
        let flags: MessageFlags =
            found.row.content.kind == .postmaster ? [.isReport, .isDoubleBounce] : [.isReport]
        // Ending the report's lease frees credit for the new message's first lease.
        self.core.unlinkReport(id, in: &self.roster)
        var report = flags == .isReport ? self.counted(message, about: found.message) : message
        self.core.markIfIncoming(&report, about: found.message)
        if let customer = PostmasterShares.customer(
            ofBounce: found.message, in: self.core, self.records)
        {
            report.receivedFrom = customer
        }
        let result = self.enqueue(report, queueID: queueID, flags: flags)
        guard case .enqueued = result else {
            self.makeOwed(id)
            return result
        }
        for covered in self.takeGroup(of: id) {
            guard let one = self.core.findReport(covered) else {
                unreachable("a report that is owed")
            }
            self.recordReport(one.row.content.lines, of: one.message, as: queueID)
            self.clear(covered)
        }
        return result
    }

    mutating func waive(
        _ id: ReportID, by session: SessionID
    ) -> CommandResult {
        guard let found = self.core.findReport(id), found.row.session == session else {
            return .refused(.notLeased)
        }
        self.core.unlinkReport(id, in: &self.roster)
        for covered in self.takeGroup(of: id) { self.clear(covered) }
        return .done
    }

    private mutating func clear(_ id: ReportID) {
        guard let found = self.core.findReport(id) else { return }
        self.core.removeReport(found.index, of: found.message)
        self.finishIfDone(found.message)
    }

    mutating func leaseReport(_ id: ReportID, to index: Int) {
        guard let found = self.core.findReport(id) else { unreachable("a report that is owed") }
        self.core.linkReport(found.index, of: found.message, to: index, in: &self.roster)
        // The due time of a bounce about suppressed mail also names its group.
        if found.row.content.kind != .suppression {
            self.core.editReport(found.index, of: found.message) { $0.dueAt = 0 }
        }
        self.effects.append(.reportLeased(id, self.roster.sessions[index].id))
    }

    /// Makes a leased report available for another lease.
    mutating func unleaseReport(_ id: ReportID) {
        self.core.unlinkReport(id, in: &self.roster)
        self.makeOwed(id)
    }

    /// Whether the report exists and needs a lease. In a group, only the first report needs one.
    func isWaiting(_ id: ReportID) -> Bool {
        guard let found = self.core.findReport(id), found.row.session == .none else { return false }
        return (self.group(of: found.row, in: found.message).first ?? id) == id
    }

    /// Whether the report is waiting and due.
    func isDue(_ id: ReportID) -> Bool {
        guard let found = self.core.findReport(id) else { return false }
        return found.row.dueAt <= self.time.milliseconds && self.isWaiting(id)
    }

    /// Adds the report to the ring of unleased reports, unless it is already there.
    mutating func makeOwed(_ id: ReportID) {
        self.trimOwed()
        guard let found = self.core.findReport(id), !found.row.isInRing else { return }
        self.core.markReport(found.index, of: found.message, isInRing: true)
        self.owed.append(id)
    }

    /// Forgets entries at the front of the ring that are leased or cleared.
    mutating func trimOwed() {
        while let id = self.owed.first, !self.isWaiting(id) {
            _ = self.owed.popFirst()
            if let found = self.core.findReport(id) {
                self.core.markReport(found.index, of: found.message, isInRing: false)
            }
        }
    }
}
