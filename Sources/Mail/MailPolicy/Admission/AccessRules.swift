// AccessRules.swift - applies the `[[access]]` rules to one recipient of a message.
//
// Operators refuse or hold mail by its client, user, sender or recipient. A mistake in those rules
// must not create an open relay, so no result means "permitted". Mail that no rule refuses must
// still pass the rest of admission.
//
// The rules are grouped into lists, and the first matching rule of each list applies. `accept` only
// skips the rest of its own list, and a refusal overrides a hold. The rules' files are read with
// the settings, so no session waits for a disk. `AdmissionSession` calls `decide` twice:
//
// - At each recipient, before the relay check, it looks for a refusal.
// - At the end of the content, it looks for a hold, if any rule can hold mail. It checks only the
//   accepted recipients, so a refused recipient cannot hold the message, and the session needs no
//   state for each recipient.
//
// For example, a list accepts the sender boss@example.net, and then refuses all other senders of
// that domain. The boss passes the list, but still cannot relay to an outside address.
//
// See `RuleList` for the index, and Docs/Guides/Rules.md#access-rules.

import Primitives
package import SMTP
package import Settings

package struct AccessDecision: Equatable, Sendable {
    package struct Match: Equatable, Sendable {
        package let action: Settings.Access.Action
        /// The name is empty for the default list.
        package let list: String
        /// The place has the form "posthouse.toml:12" or "posthouse.toml:12, blocked.txt:17".
        package let place: String
    }

    /// Each list has at most one match, in the order of the lists. A refusal is the last match.
    package internal(set) var matches: [Match] = []
    package internal(set) var refusal: AdmissionRefusal?
    /// Why the message is held, if this recipient is accepted.
    package internal(set) var holdReason: String?
}

/// A reload builds a new value.
package struct AccessRules: Sendable {
    /// What a matching rule, or the row of its table, says.
    private struct Ruling {
        var action: Settings.Access.Action
        var reply: StatedReply?
        var place: String
    }

    private var lists: [RuleList] = []
    /// The recipients that a rule accepts by name, or exempts by name from its refusal.
    private var named: Set<String> = []
    private let local: LocalAddresses
    private let lookups: LookupTables
    private let postmaster: String
    private let tagSeparators: String
    /// For these submission methods, some rule needs to know the user.
    private let waysWithUsers: [SubmissionMethod]
    private let judgesRecipients: Bool
    package let mayHold: Bool

    init(_ settings: Settings, local: LocalAddresses) {
        var numbers: [String: Int] = [:]
        for rule in settings.joinedAccess {
            let number = numbers[rule.list] ?? self.lists.count
            numbers[rule.list] = number
            if number == self.lists.count { self.lists.append(RuleList()) }
            self.lists[number].append(MailRule(rule))
            for entry in rule.to.entries
            where rule.action == (entry.isException ? .refuse : .accept) {
                if let address = entry.pattern.address { self.named.insert(address) }
            }
        }
        (self.local, self.tagSeparators) = (local, settings.relay.recipientDelimiter)
        self.postmaster = "postmaster@\(settings.node.hostname)"
        self.judgesRecipients = settings.access.contains { $0.to.isStated || $0.toTable != nil }
        self.lookups = settings.lookups
        self.mayHold = settings.access.contains { $0.action == .hold || $0.action == .table }
        self.waysWithUsers = SubmissionMethod.allCases.filter { wayIn in
            settings.access.contains {
                $0.users.isStated && $0.listeners.isEmpty
                    && ($0.waysIn.isEmpty || $0.waysIn.contains(wayIn))
            }
        }
    }

    package var isEmpty: Bool { self.lists.isEmpty }

    /// Whether the rules list this very recipient, which therefore counts as known.
    package func names(_ recipient: Recipient) -> Bool {
        guard !self.named.isEmpty else { return false }
        let plain = recipient.addressWithoutTag(after: self.tagSeparators) ?? recipient.address
        return self.named.contains(recipient.address.lowercased())
            || self.named.contains(plain.lowercased())
    }

    /// - Parameters:
    ///   - sender: before it is rewritten; "" is the null sender.
    ///   - recipient: before aliases.
    package func decide(sender: String, recipient: String, of principal: Principal)
        -> AccessDecision
    {
        var decision = AccessDecision()
        guard !self.isEmpty, !principal.isRelay else { return decision }
        if self.waysWithUsers.contains(principal.wayIn),
            let reply = principal.refusalOfUnknownUser(neededBy: "access.users")
        {
            decision.refusal = .account(reply)
            return decision
        }
        let subject = self.subject(sender, recipient, principal)
        for list in self.lists {
            var ofRow: Ruling?
            let found = list.first(subject) { rule in
                guard let ruling = self.ruling(ofTableIn: rule.settings, subject, principal),
                    rule.matchesUser(of: subject, for: ruling.action)
                else { return false }
                ofRow = ruling
                return true
            }
            guard let rule = found else { continue }
            var ruling = Ruling(
                action: rule.settings.action, reply: rule.settings.reply,
                place: rule.place(for: subject))
            if rule.usesTable, let ofRow { ruling = ofRow }
            let place = ruling.place
            decision.matches.append(
                .init(action: ruling.action, list: rule.settings.list, place: place))
            switch ruling.action {
            case .accept, .table: break
            case .hold:
                // The operator's words come first, since lists show only the start.
                let reason = ruling.reply.map { "\($0.text) (access rule \(place))" }
                decision.holdReason =
                    decision.holdReason ?? reason ?? "Held by access rule \(place)"
            case .refuse:
                decision.refusal = .access(rule: place, Reply(ruling.reply, or: "Access denied"))
                decision.holdReason = nil
                return decision
            }
        }
        // A next host may forward ann%outside.example@ours.example to where no rule has looked.
        // The relay check refuses that for strangers.
        if self.judgesRecipients, principal.mayRelay,
            RelayPolicy.hasRoute(Recipient(address: recipient).local)
        {
            (decision.refusal, decision.holdReason) = (.relay(.routedAddress), nil)
        }
        return decision
    }

    /// Returns nil if the rule's table has nothing to say about this mail.
    private func ruling(
        ofTableIn rule: Settings.Access, _ subject: RuleSubject, _ principal: Principal
    ) -> Ruling? {
        let isByClient = rule.clientsTable != nil
        let pattern = rule.fromTable == nil ? subject.to : subject.from
        guard let table = rule.table,
            let text = isByClient ? principal.address?.description : pattern?.address
        else { return nil }
        let answer = self.lookups.find(text, in: table, for: isByClient ? .clients : .access)
        guard answer != .absent else { return nil }
        let place = "\(rule.place), table \(table)"
        let stated = AccessValue.act(rule.action, nil)
        switch answer.row.flatMap({ rule.action == .table ? AccessValue($0.value) : stated }) {
        case .skip?: return nil
        case .act(let action, let reply)?:
            return Ruling(action: action, reply: reply ?? rule.reply, place: place)
        case nil:
            return Ruling(action: .refuse, reply: StatedReply(lookupFailedIn: table), place: place)
        }
    }

    private func subject(
        _ sender: String, _ recipient: String, _ principal: Principal
    ) -> RuleSubject {
        // The postmaster has several names, and is queued under a bare one.
        let queued = Recipient(address: self.local.recipient(recipient))
        let isPostmaster = queued.domain.isEmpty && queued.isPostmaster
        // `root` and `root@localhost` count as the address that they stand for.
        var mail = MailTraits()
        mail.sender = self.local.sender(sender)
        mail.recipient = self.local.sender(isPostmaster ? self.postmaster : recipient)
        var subject = RuleSubject(
            mail, mayRelay: principal.mayRelay, tagSeparators: self.tagSeparators)
        subject.wayIn = principal.wayIn
        subject.client = principal.address.map { NetworkPattern($0) }
        subject.user = principal.userPattern
        if principal.keyAccount != nil, !principal.isHiddenOperator {
            subject.accountKeyID = principal.key?.id
        }
        subject.listener = principal.listener?.settings.address
        return subject
    }
}
