// QueuedTraits.swift - what the queue knows about the provider, pool and source of its mail.

import Primitives
import QueueModel
import SMTP

/// A filter, prepared for a walk through the queue.
struct Selection {
    static let all = Selection(QueueFilter())

    let filter: QueueFilter
    let selector: MailSelector
    /// The mail of these selections is left out.
    var spared: [Selection] = []

    init(_ filter: QueueFilter) {
        self.filter = filter
        self.selector = filter.selector(in: MailSelector.Dialect(folding: .runtime))
    }

    init(_ filter: QueueFilter, in queue: MailQueue) {
        self.init(filter)
        if filter.sparesRules { self.spared = queue.holdingRules(besides: filter.heldBy) }
    }

    var selectsDeliveries: Bool {
        self.filter.state != nil || self.filter.heldBy != nil
            || !self.selector.conditions.isDisjoint(with: .ofRecipient)
    }
}

extension MailQueue {
    /// One call of `groupProviders` reads this many groups, so that the node's loop stays free.
    static let sliceGroups = 2000

    /// The next groups that have mail, each with the provider that a node has assigned to it.
    ///
    /// - Parameter start: 0, then the `next` of the call before; that is nil at the end.
    package func groupProviders(from start: Int) -> (
        found: [(name: String, provider: String?)], next: Int?
    ) {
        var groups: [(name: String, provider: String?)] = []
        let rest = self.core.destinations.slots.dropFirst(start)
        for slot in rest.prefix(Self.sliceGroups) where self.core.destinations[slot].live > 0 {
            let row = self.core.destinations[slot]
            groups.append(
                (row.name, row.provider == slot ? nil : self.core.destinations[row.provider].name))
        }
        return (groups, rest.count > Self.sliceGroups ? start + Self.sliceGroups : nil)
    }

    func traits(ofMessage slot: UInt32) -> MailTraits {
        let head = self.core.messages[slot].head
        var mail = MailTraits(
            head.envelope, receivedFrom: head.receivedFrom, bytes: head.originalBytes)
        mail.id = self.core.messages[slot].queueID
        return mail
    }

    /// Returns whether a pending recipient meets the conditions about recipients.
    func selects(_ recipient: Recipient, at index: Int, of message: UInt32, _ selection: Selection)
        -> Bool
    {
        guard selection.selectsDeliveries else { return true }
        let slot = self.core.messages[message].deliverySlot(of: index)
        if let cause = selection.filter.heldBy, self.holdCause(of: UInt16(index), in: slot) != cause
        {
            return false
        }
        var mail = MailTraits()
        mail.recipient = recipient.address
        self.describe(recipient: index, of: slot, for: selection.selector.conditions, in: &mail)
        if let provider = selection.filter.provider,
            selection.filter.providerGroups.contains(mail.group ?? "")
                || selection.filter.providerGroups.contains(String(recipient.domain))
        {
            mail.provider = provider
        }
        return selection.selector.matches(mail, ignoring: .ofMessage)
    }

    /// Sets the way of one recipient's mail, as far as the wanted conditions ask about it.
    func describe(
        recipient: Int, of slot: UInt32, for wanted: ConditionSet, in mail: inout MailTraits
    ) {
        let row = self.core[slot]
        mail.group = self.core.destinations[row.destination].name
        if wanted.has(.pool) { mail.pool = self.assignedPool(of: slot) }
        guard wanted.has(.provider) || wanted.has(.source) else { return }
        let last = self.core.verdict(recipient, of: row.message)?.facts
        mail.provider =
            self.core.group(of: slot).namedProvider ?? last?[text: .provider]
            ?? self.provider(ofGroup: row.destination)
        guard wanted.has(.source) else { return }
        // Mail has a source once an attempt has used one, or if its pool leaves no choice.
        let used = [VerdictFact.deferredFrom, .source, .refusedFrom].compactMap { last?[text: $0] }
        mail.source = used.first { IPAddress($0) != nil }
        guard mail.source == nil else { return }
        let possible = self.sources(ofDelivery: slot, self.level)
        if possible.allSatisfy({ $0 == possible.first }) { mail.source = possible.first }
    }

    /// A group is its own provider until a node has assigned another, or its route names one.
    private func provider(ofGroup group: UInt32) -> String {
        let provider = self.core.destinations[self.core.destinations[group].provider].group
        return provider.hostProvider ?? provider.host
    }

    /// A pool's overflow does not count, so that a release finds the mail that a hold has found.
    private func assignedPool(of slot: UInt32) -> String? {
        let row = self.core[slot]
        guard self.core.destinations[row.destination].group.usesPools else {
            return nil
        }
        let name = self.core.pool(ofLane: row.lane)
        return name.isEmpty ? self.roster.defaultPool : name
    }
}
