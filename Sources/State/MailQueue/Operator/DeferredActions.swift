// DeferredActions.swift - operator actions on recipients in flight, deferred until the lease ends.
//
// Takes     verbs on leased deliveries, for all recipients or some.
// Gives     when the lease ends: recipients ended, held in a separate delivery, or unchanged.
// Order     for each recipient, the last verb wins.
// See       Operator.swift (the verbs); `DeferredVerb` in rows of the first release.

package import Primitives
package import QueueModel
import SMTP

/// One verb, for all recipients of a delivery or for some.
struct DeferredAction: Equatable, StoredValue {
    /// Envelope indexes, ascending. Empty: all recipients that no other action names.
    var recipients: [UInt16]
    /// `.nothing` exempts these recipients from the action on the others.
    var verb: DeferredVerb
    /// Set for a bounce.
    var verdict: Verdict?
    /// See `QueueAction.by`.
    var by: String

    // Format: count of recipients, each; u8 verb; [verdict]; by.

    func encode(into writer: inout ByteWriter) {
        writer.list(self.recipients)
        writer.u8(self.verb.rawValue)
        writer.optional(self.verdict)
        writer.string(self.by)
    }
}

extension DeferredAction {
    init(from reader: inout ByteReader) throws(CodecError) {
        let recipients: [UInt16] = try reader.list(atMost: Enqueue.recipientsMax)
        let verb: DeferredVerb = try reader.tag("afterwards")
        let verdict = try reader.optional(Verdict.self)
        self.init(
            recipients: recipients, verb: verb, verdict: verdict,
            by: try reader.string())
    }
}

extension MailQueue {
    /// Records an operator action on a leased delivery. `request.recipients` must be empty or name
    /// only pending recipients.
    mutating func note(_ request: DeferredAction, of slot: UInt32) {
        self.convertDeferredVerb(slot)
        var action = request
        if action.recipients.count == Int(self.core[slot].pending) { action.recipients = [] }
        var actions: [DeferredAction] = []
        if !action.recipients.isEmpty {
            let chosen = Set(action.recipients)
            for var old in self.core.deferredActions[slot] ?? [] {
                let isWhole = old.recipients.isEmpty
                old.recipients.removeAll { chosen.contains($0) }
                if isWhole || !old.recipients.isEmpty { actions.append(old) }
            }
        }
        actions.append(action)
        let isNothing = actions.allSatisfy { $0.verb == .nothing }
        self.core.setDeferred(actions: isNothing ? [] : actions, of: slot)
    }

    /// Converts a verb stored in the row at the first release's level into the first action.
    private mutating func convertDeferredVerb(_ slot: UInt32) {
        let verb = self.core[slot].deferredVerb
        guard verb != .nothing else { return }
        let verdict = self.core.reasons[slot].flatMap { self.core.verdicts[$0] }
        self.core.setDeferred(
            actions: [DeferredAction(recipients: [], verb: verb, verdict: verdict, by: "")],
            of: slot)
        self.core[slot].deferredVerb = .nothing
        self.core.setReason(0, of: slot)
    }

    /// The pending recipients of a leased delivery whose deferred action satisfies `isWanted`.
    func recipients(
        of slot: UInt32, among chosen: [UInt16]?, where isWanted: (DeferredVerb) -> Bool
    ) -> [UInt16] {
        var others = self.core[slot].deferredVerb
        var named: [UInt16: DeferredVerb] = [:]
        for action in self.core.deferredActions[slot] ?? [] {
            if action.recipients.isEmpty { others = action.verb }
            for recipient in action.recipients { named[recipient] = action.verb }
        }
        return (chosen ?? self.core.pendingRecipients(of: slot)).filter {
            isWanted(named[$0] ?? others)
        }
    }

    /// The action that applies to this recipient when the delivery's lease ends.
    func deferredAction(for recipient: UInt16, of slot: UInt32) -> DeferredAction? {
        let actions = self.core.deferredActions[slot] ?? []
        return actions.first { $0.recipients.contains(recipient) }
            ?? actions.first { $0.recipients.isEmpty }
    }

    /// Whether the delivery is leased and has a deferred operator action.
    package func hasDeferredAction(_ id: DeliveryID) -> Bool {
        let slot = self.core.slot(of: id)
        return slot != Slot.none && self.core[slot].state == .leased
            && self.isRecalled(slot)
    }

    private func isRecalled(_ slot: UInt32) -> Bool {
        self.core.hasDeferredAction(slot) || self.core.deferredSteering[slot] != nil
    }

    /// The node session's leases that have a deferred action or a paused account, ascending.
    package func recalledLeases(of session: SessionID) -> [DeliveryID] {
        guard let index = self.roster.sessionIndex(of: session) else { return [] }
        var found: [DeliveryID] = []
        for slot in self.core.leaseSlots(of: self.roster.sessions[index]) {
            if self.isRecalled(slot) || self.core.isPaused(slot) {
                found.append(self.core.id(of: slot))
            }
        }
        return found.sorted()
    }

    /// Applies the deferred actions after the lease has ended. The delivery must be in no list.
    ///
    /// - Returns: true if unaffected recipients remain. False if the delivery has ended, or is held
    ///   and already in its lists.
    mutating func applyDeferredActions(
        _ slot: UInt32, _ lines: inout [OwedReport.Line]
    ) -> Bool {
        guard !self.core.deferredActions.isEmpty, let actions = self.core.deferredActions[slot]
        else {
            return true
        }
        self.core.setDeferred(actions: [], of: slot)
        var others = self.core.pendingRecipients(of: slot)
        var held: [UInt16] = []
        var isDone = false
        defer { self.events.by = "" }
        // Apply the catch-all action last.
        for action in actions.filter({ !$0.recipients.isEmpty })
            + actions.filter(\.recipients.isEmpty)
        {
            var chosen = others
            if !action.recipients.isEmpty {
                let named = Set(action.recipients)
                chosen = others.filter { named.contains($0) }
                others.removeAll { named.contains($0) }
            }
            if !chosen.isEmpty, action.verb != .nothing { isDone = true }
            switch action.verb {
            case .nothing: break
            case .hold:
                held += chosen
                self.events.by = action.by
                self.recordHold(of: chosen, in: slot, by: action.by)
            case .drop: self.end(chosen, of: slot, .dropped(by: action.by), &lines)
            case .bounce:
                let verdict = action.verdict ?? Self.bounced("")
                self.end(chosen, of: slot, .failed(verdict, by: action.by), &lines)
            }
        }
        if isDone { self.effects.append(.deferredActionApplied(self.core.id(of: slot))) }
        let pending = Int(self.core[slot].pending)
        if pending == 0 {
            self.core.removeDelivery(slot)
            return false
        }
        if held.isEmpty { return true }
        if held.count == pending {
            self.enter(slot, .held)
            return false
        }
        self.enter(self.core.split(slot, held.sorted()), .held)
        return true
    }
}
