// HostRole.swift - what a next host is to us, and how that changes the meaning of its limits.

import SMTP

package enum HostRole: String, Sendable {
    /// A host of the recipient's domain.
    case exchanger = "mx"
    /// A route names it. It may keep the recipient's mailbox.
    case routed = "route"
    /// A route names it, and it passes our mail on: we sign in, or the route is for all domains.
    case smartHost = "smart-host"

    private static let lists: (phrases: Phrases, quota: Int, ofMailbox: Int, ofUs: Int) = {
        var phrases = Phrases()
        let quota = phrases.add("quota|overquota|credits")
        let ofMailbox = phrases.add(
            """
            x.2.2|mailbox|inbox|maildir|mailfolder|postfach|boite|disk|storage|space|size,
            recipient|user|#address ~ quota|overquota, tried to reach
            """)
        let ofUs = phrases.add("you ~ \(Term.exceeded), your ~ quota, sender|sending|relay ~ quota")
        return (phrases, quota, ofMailbox, ofUs)
    }()

    private static let sending: (phrases: Phrases, limit: Int, period: Int, size: Int, box: Int) = {
        var phrases = Phrases()
        let (limit, mail) = ("limit|limits|quota|allowance", "email|emails|mail|message|messages")
        let sending = phrases.add(
            """
            outgoing|outbound|sending|send|submission \(mail)|smtp? \(limit),
            \(limit) for|of|on outgoing|outbound|sending
            """)
        let period = phrases.add(
            "hour|hourly|day|daily|monthly \(mail)? \(limit), \(limit) ~ per hour|day|month")
        let size = phrases.add("x.3.4|x.2.3|size|large|big|full")
        let box = phrases.add("x.2.2|inbox|maildir|disk|storage|space, mailbox ~ \(limit)")
        return (phrases, sending, period, size, box)
    }()

    /// The limits of a host that the operator chose are ours, so they fail no recipient.
    func adjust(_ judgement: Judgement, of reply: Reply, at stage: ReplyStage) -> Judgement {
        guard self != .exchanger, reply.isPermanent, judgement.action == .nothing else {
            return judgement
        }
        var result = judgement
        if judgement.replyClass == .rateLimited {
            result.action = .defer(nil)
        } else if Self.namesSendingLimit(reply)
            || [.mailboxFull, .reputationBlock, .unknown].contains(judgement.replyClass)
                && self.isOurQuota(reply, at: stage)
        {
            result = Judgement(
                replyClass: .rateLimited, scope: .source, rule: "smart-host-quota", action: .slower)
        }
        return result
    }

    /// Such words count whatever else the reply says: a "user" in it is our account.
    private static func namesSendingLimit(_ reply: Reply) -> Bool {
        let lists = Self.sending
        let found = lists.phrases.find(in: Words(reply).row)
        return !found[lists.size]
            && (found[lists.limit] || found[lists.period] && !found[lists.box])
    }

    private func isOurQuota(_ reply: Reply, at stage: ReplyStage) -> Bool {
        let found = Self.lists.phrases.find(in: Words(reply).row)
        guard found[Self.lists.quota] else { return false }
        // No recipient has been named yet.
        if stage == .connect || stage == .mail { return true }
        guard self == .smartHost else { return false }
        return !found[Self.lists.ofMailbox] || found[Self.lists.ofUs]
    }
}
