// Events.swift - which changes of the queue are events of the history.
//
// Gives     the same events in the same order on every node, since only `apply` makes them.
// State     from `FeatureLevel.history`, each recipient counts its events, whether or not this node
//           records them.
// See       EventRecords.swift (their bytes), Docs/Reference/Events.md.

import Primitives
import QueueModel
import SMTP

extension MailQueue {
    mutating func record(
        _ kind: EventKind, _ recipient: Int, of message: UInt32, _ details: consuming EventDetails
    ) {
        let before = self.core.messages[message].eventCount(recipient)
        if before > 0 || kind == .accepted && self.entryLevel >= FeatureLevel.history {
            details.sequence = self.core.countEvent(for: recipient, of: message)
        }
        if self.events.isApplying {
            let slot = self.core.messages[message].deliverySlot(of: recipient)
            let destination = slot == Slot.none ? "" : self.core.groupName(of: slot)
            self.statistics.count(
                kind, recipient, of: self.core.messages[message], to: destination, details,
                in: &self.records)
        }
        guard self.events.isOn else { return }
        details.recipient = recipient
        self.events.add(kind, details, of: self.core.messages[message], level: self.entryLevel)
    }

    mutating func recordAccepted(_ message: UInt32, holdReason: String?) {
        var recipient = 0
        while recipient < self.core.messages[message].recipientCount {
            self.record(.accepted, recipient, of: message, EventDetails())
            recipient += 1
        }
        if let holdReason { self.events.reason = holdReason }
    }

    /// For all pending recipients of a delivery.
    mutating func record(_ kind: EventKind, all slot: UInt32, reason: String? = nil) {
        guard self.events.isApplying else { return }
        let details = EventDetails(by: self.events.by, reason: reason ?? self.events.reason)
        for recipient in self.core.pendingRecipients(of: slot) {
            self.record(kind, Int(recipient), of: self.core[slot].message, details)
        }
    }

    /// A verdict that the queue has accepted.
    mutating func record(_ line: Outcome.Line, of outcome: Outcome, _ message: UInt32) {
        if self.discards(line.verdict) {
            let details = EventDetails(reason: line.verdict.reply.lines.joined(separator: " "))
            return self.record(.dropped, Int(line.recipient), of: message, details)
        }
        var details = EventDetails()
        (details.attempt, details.verdict) = (outcome.attempt, line.verdict)
        details.facts = outcome.facts
        let kind: EventKind =
            switch line.verdict.kind {
            case .delivered, .relayed, .stored: .delivered
            case .deferred: .deferred
            case .failed: .returned
            }
        self.record(kind, Int(line.recipient), of: message, details)
    }

    /// Recipients that are about to end without a verdict of a next host.
    mutating func record(_ end: End, _ recipients: [UInt16], of slot: UInt32) {
        for recipient in recipients {
            var (kind, details) = (EventKind.dropped, EventDetails())
            switch end {
            case .cancelled: details.reason = self.cancelReason
            case .absorbed(let first): details.related = first.text
            case .dropped(let by): details = EventDetails(by: by, reason: self.events.reason)
            case .failed(let verdict, let by):
                (kind, details.verdict, details.by) = (.returned, verdict, by)
            case .expired:
                (kind, details.verdict) = (.expired, self.lastVerdict(Int(recipient), of: slot))
            }
            self.record(kind, Int(recipient), of: self.core[slot].message, details)
        }
    }

    /// A delivery has entered `state`.
    mutating func recordEntry(_ slot: UInt32, _ state: DeliveryState) {
        if state == .held { return self.record(.held, all: slot) }
        guard state == .deferred, self.events.isOn, self.events.isApplying else { return }
        let row = self.core[slot]
        self.events.addRetry(
            of: self.core.messages[row.message].queueID,
            afterMilliseconds: row.payload - min(row.payload, self.time.milliseconds))
    }

    /// Call before the delivery is leased again.
    mutating func recordTakeover(_ slot: UInt32) {
        let node = Int(self.core[slot].lastNode)
        let who = node < self.roster.nodes.count ? "Node \(self.roster.nodes[node].name)" : "A node"
        self.record(.possibleDuplicate, all: slot, reason: "\(who) failed during an attempt")
    }

    mutating func recordUnanswered(_ recipient: Int, of message: UInt32) {
        let details = EventDetails(reason: "The next host did not answer the end of the message")
        self.record(.possibleDuplicate, recipient, of: message, details)
    }

    /// Call before a lease is given back. If no host could be used or the provider has paused its
    /// sources, the attempt has ended without an outcome, and this is its event.
    mutating func recordStop(_ slot: UInt32, after facts: Facts<AttemptFact>) {
        let row = self.core[slot]
        let destination = self.core.destinations[row.destination]
        var details = EventDetails()
        var until = QueueTime(milliseconds: destination.suspendedUntil)
        if until > self.time {
            details.verdict = self.core.verdicts[destination.reason]
        } else if let stop = self.throttleStop(of: slot, at: self.time),
            stop.record.pausedUntil > self.time
        {
            // Without the provider's words, which may name the recipient of somebody else's
            // message.
            let code = stop.record.reason.map { " after a reply with code \($0.code)" } ?? ""
            let reply = Reply(451, EnhancedCode(4, 7, 0), "mail to this site is paused\(code)")
            (details.verdict, until) = (Verdict(.deferred, reply), stop.until)
        } else {
            return
        }
        details.attempt = row.attempts + 1
        details.facts = facts
        for recipient in self.core.pendingRecipients(of: slot) {
            self.record(.deferred, Int(recipient), of: row.message, details)
        }
        self.totals.deferred += UInt64(row.pending)
        // A delivery with a deferral of its own enters that state next, with its own wait.
        guard self.events.isOn, !row.flags.contains(.deferredNow) else { return }
        self.events.addRetry(
            of: self.core.messages[row.message].queueID,
            afterMilliseconds: until.milliseconds - self.time.milliseconds)
    }

    /// The client may have got a temporary refusal, or no reply at all because its node has failed.
    private var cancelReason: String {
        self.entryLevel >= FeatureLevel.transcripts
            ? "The client got no confirmation, so the message was withdrawn"
            : "The client was told to send the message again"
    }

    private var lateCancel: String {
        self.entryLevel >= FeatureLevel.transcripts
            ? "The client got no confirmation, but it was too late to withdraw the message"
            : "The client was told to send the message again, too late"
    }

    mutating func recordLateCancel(_ slot: UInt32) {
        self.record(.possibleDuplicate, all: slot, reason: self.lateCancel)
    }

    mutating func recordLateCancel(_ recipient: Int, of message: UInt32) {
        self.record(
            .possibleDuplicate, recipient, of: message, EventDetails(reason: self.lateCancel))
    }

    mutating func recordLateCancel(ofEnded id: QueueID, recipients: UInt32) {
        guard self.events.isOn else { return }
        var details = EventDetails(reason: self.lateCancel)
        for recipient in 0..<Int(recipients) {
            details.recipient = recipient
            self.events.add(.possibleDuplicate, details, ofEnded: id)
        }
    }

    /// Call before the delivery of a repeat ends. The events belong to the first copy. It may have
    /// left the queue, so the repeat's row describes it.
    mutating func recordRepeat(_ slot: UInt32, of first: QueueID) {
        guard self.events.isOn else { return }
        var row = self.core.message(of: slot)
        var details = EventDetails()
        (details.related, row.queueID) = (row.queueID.text, first)
        self.events.forgetOffsets()
        for recipient in self.core.pendingRecipients(of: slot) {
            details.recipient = Int(recipient)
            self.events.add(.repeated, details, of: row, level: self.entryLevel)
        }
        self.events.forgetOffsets()
    }

    /// The report about `lines` has been queued as the message `id`.
    mutating func recordReport(_ lines: [OwedReport.Line], of message: UInt32, as id: QueueID) {
        let actions = Dictionary(lines.map { ($0.recipient.address, $0.action) }) { $1 }
        let recipients = self.core.messages[message].contents.envelope.recipients
        for (index, recipient) in recipients.enumerated() {
            guard let action = actions[recipient.address] else { continue }
            var details = EventDetails(reason: action.label)
            details.related = id.text
            self.record(.reportSent, index, of: message, details)
        }
    }
}

extension OwedReport.Action {
    /// RFC 3464 §2.3.3.
    fileprivate var label: String {
        switch self {
        case .failed: "failed"
        case .delayed: "delayed"
        case .delivered: "delivered"
        case .relayed: "relayed"
        }
    }
}
