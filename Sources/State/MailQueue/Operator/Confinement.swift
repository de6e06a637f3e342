// Confinement.swift - what an account's own key may see of the queue, and do to it.
//
// Rule      `heldBySender` says that only the account has held a delivery, or deferred verbs on it.
//           Any other hold clears it. So an account undoes only what it has done itself.
// See       Docs/Internals/Access.md.

package import QueueModel
import SMTP

extension QueueFilter {
    /// Selects only this account's mail, and shows it as the account may see it.
    package mutating func confine(to account: String, isOwn: Bool = false, keyID: String? = nil) {
        (self.account, self.isConfined, self.keyID) = (account, true, keyID)
        self.isOfOwnAccount = isOwn
    }
}

enum Confinement {
    /// The recipients under the addresses that the filter's caller sees; nil for hidden ones.
    static func shownRecipients(of envelope: Envelope, _ filter: QueueFilter) -> [Recipient?] {
        guard filter.isConfined else { return envelope.recipients }
        let roles = RecipientRoles(in: envelope.facts)
        return envelope.recipients.enumerated().map { index, recipient in
            roles.address(at: index, queued: recipient.address, original: recipient.original)
                .map { Recipient(address: $0) }
        }
    }

    /// Removes nodes, next hosts, and words that are not about the account's own recipient.
    static func confine(
        _ view: inout DeliveryView, _ slot: UInt32, of envelope: Envelope, in core: QueueCore
    ) {
        let domains = Set(view.recipients.map { Recipient(address: $0).domain })
        view.destination = domains.count == 1 ? domains.map(String.init).joined() : "*"
        let isPaused = view.state == .held && core[slot].state != .held
        (view.node, view.stop) = (nil, nil)
        view.rules = []
        view.heldBy = nil
        if isPaused { return }
        if view.state == .held {
            let isOwn = core[slot].flags.contains(.heldBySender)
            view.lastReply = isOwn ? nil : Reply(451, EnhancedCode(4, 7, 1), "Held by the operator")
            return
        }
        let (row, roles) = (
            core.message(of: slot), RecipientRoles(in: envelope.facts)
        )
        let heard = view.indexes.map(Int.init).first { row.verdict($0) != 0 }
        if let heard, let verdict = core.verdicts[row.verdict(heard)] {
            view.lastReply = verdict.replyForAccount(isOwn: roles[heard] == .given)
        } else {
            view.lastReply = view.lastReply.map {
                Verdict(.deferred, $0).replyForAccount(isOwn: false)
            }
        }
    }

    /// Whether the action may touch the delivery. Also notes whose hold it is from now on.
    static func permits(_ action: QueueAction, on slot: UInt32, in core: inout QueueCore) -> Bool {
        let row = core[slot]
        let isOwn = row.flags.contains(.heldBySender)
        guard action.isBySender else {
            if isOwn, action.verb == .hold || row.state == .leased && action.verb != .retry {
                core[slot].flags.remove(.heldBySender)
            }
            return true
        }
        if isOwn { return true }
        if row.state == .held { return action.verb == .drop }
        guard row.state == .leased else { return true }
        guard !core.hasDeferredAction(slot) else { return false }
        if action.verb != .retry, action.verb != .release {
            core[slot].flags.insert(.heldBySender)
        }
        return true
    }
}
