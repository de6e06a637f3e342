// AliasTargets.swift - keeps the targets of aliases out of a report for a stranger or a customer.
//
// An alias often exists to keep a mailbox private. For example, sales@example.com leads to
// jo@example.net. A report about mail for that alias names only sales@example.com. The report also
// leaves out the name and the words of the host that has answered, because both can name the
// target. The status code stays.
//
// Standard  RFC 3464 §4.2 (confidentiality of forwarding addresses).

import Primitives

extension [DeliveryReport.Line] {
    /// The lines without the targets of aliases. The targets of one alias share one line, so that
    /// the report does not reveal their number either.
    package var hidingAliasTargets: Self { self.hiding { $0.publicRecipient } }

    /// The same for an account's message, whose envelope tells which recipients the account has
    /// named. Those keep their lines, whatever ORCPT the account has given them.
    package func hidingAliasTargets(of envelope: Envelope) -> Self {
        let roles = RecipientRoles(in: envelope.facts)
        let aliases = envelope.hiddenAliases
        let indexes = [Recipient: Int](zip(envelope.recipients, 0...)) { first, _ in first }
        return self.hiding { recipient in
            // A report about suppressed mail also has the lines of other messages.
            guard let index = indexes[recipient] else { return recipient.publicRecipient }
            switch roles[index] {
            case .given: return nil
            case .alias: return recipient.standIn(named: aliases[index])
            case .copy: return Recipient(address: Recipient.undisclosed, notify: recipient.notify)
            }
        }
    }

    /// - Parameter standIn: returns the recipient to name instead, or nil to keep the line.
    private func hiding(_ standIn: (Recipient) -> Recipient?) -> Self {
        var lines = Self()
        var named: Set<[String]> = []
        for line in self {
            guard let shown = standIn(line.recipient) else {
                lines.append(line)
                continue
            }
            guard named.insert([shown.address, line.action.rawValue]).inserted else { continue }
            lines.append(
                DeliveryReport.Line(
                    recipient: shown, action: line.action, verdict: line.anonymousVerdict,
                    status: line.status))
        }
        return lines
    }
}

extension Recipient {
    fileprivate static let undisclosed = "undisclosed-recipient"

    /// The recipient to name instead of this one, or nil if the sender has named this very mailbox.
    ///
    /// An alias keeps the client's ORCPT. So a recipient whose ORCPT names another address, or
    /// cannot be read, may be an alias's target.
    fileprivate var publicRecipient: Recipient? {
        // Only the settings know the mailbox of the postmaster.
        if self.domain.isEmpty, self.orcpt == nil { return self }
        guard let orcpt else { return nil }
        let written = Recipient(address: "", orcpt: orcpt).original
        if written != nil, self.original == nil, !self.domain.isEmpty { return nil }
        return self.standIn(named: nil)
    }

    /// - Parameter alias: nil if the ORCPT names the alias.
    fileprivate func standIn(named alias: String?) -> Recipient {
        let written = Recipient(address: "", orcpt: self.orcpt).original
        let address = alias ?? written.flatMap { Path.address($0) }?.address ?? Self.undisclosed
        return Recipient(address: address, notify: self.notify, orcpt: self.orcpt)
    }
}

extension DeliveryReport.Line {
    /// The verdict with its status code, but without the name and the words of the host.
    package var anonymousVerdict: Verdict {
        let text =
            switch self.action {
            case .failed, .delayed: "A mailbox behind this address has not accepted the message"
            case .delivered, .relayed: "Accepted"
            }
        var code = self.verdict.reply.enhanced
        // Without a host, x.7.0 would read as if an administrator had returned the message.
        if self.verdict.remoteHost != nil, code?.subject == 7, code?.detail == 0 {
            code?.detail = 1
        }
        return Verdict(self.verdict.kind, Reply(self.verdict.reply.code, code, text))
    }
}

extension Envelope {
    /// Whether an account has sent the message, and the operator's rules have made this recipient.
    package func hidesRecipient(at index: Int) -> Bool {
        self.facts.has(.recipientRoles) && self.facts.has(.account)
            && RecipientRoles(in: self.facts)[index] != .given
    }
}

extension Notify {
    /// The NOTIFY for the next host of a hidden recipient. That host's reports would name the
    /// recipient, so it is asked only for the one that nobody else can make: a later failure.
    package var ofHiddenRecipient: Notify {
        self.contains(.failure) && !self.contains(.never)
            ? [.explicit, .failure] : [.explicit, .never]
    }
}
