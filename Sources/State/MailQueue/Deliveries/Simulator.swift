// Simulator.swift - the queue answers for simulated recipients, in place of a next host.
//
// Why       here and not in Delivery: such a recipient is never leased, so no route, reload or
//           fallback can send it. Without an outcome, it counts for no site, pace or suppression.
// See       SMTP/Values/Simulation; Screening (the caller); Docs/Guides/TestMail.md.

import Primitives
import SMTP

extension MailQueue {
    private static let simulatedWait = Duration.seconds(5)

    /// One attempt for the simulated recipients of a delivery that is in no list.
    ///
    /// - Returns: true if one was deferred. The delivery is then in its next list, or has expired.
    mutating func simulate(_ slot: UInt32, _ envelope: Envelope, _ effects: inout [Effect]) -> Bool
    {
        guard let simulation = envelope.simulation else { return false }
        let row = self.deliveries[slot]
        var ended = EndedRecipients(
            delivery: self.id(of: slot), recipients: [], cause: .simulated, by: "")
        var isDeferred = false
        for entry in self.pendingEntries(of: slot) {
            let (index, address) = (Int(entry.index), entry.recipient.address)
            guard let result = simulation.result(for: address) else { continue }
            let (kind, verdict) = result.answer(isFirst: row.attempts == 0)
            var details = EventDetails()
            (details.attempt, details.verdict) = (row.attempts + 1, verdict)
            self.record(kind, index, of: row.message, details)
            if kind == .deferred {
                self.keep(verdict, for: index, of: row.message)
                isDeferred = true
                continue
            }
            if result == .complained { self.simulateComplaint(index, of: row.message) }
            self.end(index, of: slot, .dropped)
            ended.recipients.append(EndedRecipients.Entry(address: address, reply: verdict.reply))
        }
        if !ended.recipients.isEmpty { effects.append(.ended(ended)) }
        guard isDeferred else { return false }
        var lines: [OwedReport.Line] = []
        self.deliveries[slot].attempts += 1
        self.putOff(slot, asked: Self.simulatedWait, &lines, &effects)
        self.owe(row.message, lines, from: .none, &effects)
        return true
    }

    /// Follows the recipient's `delivered`. It adds no entry to a suppression list.
    private mutating func simulateComplaint(_ recipient: Int, of message: UInt32) {
        self.record(.complained, recipient, of: message, EventDetails(reason: "abuse"))
    }

    /// Whether this recipient must cause no report.
    func isSimulated(_ address: String, of message: UInt32) -> Bool {
        self.messages[message].factTags.has(.simulation)
            && self.messages[message].head.envelope.isSimulated(address)
    }
}

extension SimulatedResult {
    fileprivate func answer(isFirst: Bool) -> (EventKind, Verdict) {
        switch self {
        case .deferred where isFirst:
            let reply = Reply(451, EnhancedCode(4, 3, 0), "Simulated: try again later")
            return (.deferred, Verdict(.deferred, reply, remoteHost: Self.domain))
        case .delivered, .deferred, .complained:
            let reply = Reply(250, EnhancedCode(2, 0, 0), "Simulated: the message has not left")
            return (.delivered, Verdict(.delivered, reply, remoteHost: Self.domain))
        case .bounced, .suppressed: return Self.refusal("no such mailbox")
        case .unknown:
            return Self.refusal("use delivered, bounced, deferred, suppressed or complained")
        }
    }

    private static func refusal(_ text: String) -> (EventKind, Verdict) {
        let reply = Reply(550, EnhancedCode(5, 1, 1), "Simulated: \(text)")
        var verdict = Verdict(.failed, reply, remoteHost: Self.domain)
        verdict.facts[number: .replyClass] = UInt64(ReplyClass.badMailbox.rawValue)
        verdict.facts[number: .scope] = UInt64(ReplyScope.recipient.rawValue)
        return (.returned, verdict)
    }
}
