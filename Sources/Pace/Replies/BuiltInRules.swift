// BuiltInRules.swift - finds the first built-in rule that fits a refusal.
//
// The order is the design. What a reply says about us is tried before what it says about the
// mailbox, because a blocked address often hears "mailbox unavailable". Codes alone come last.
// See       Docs/Sites.md; Phrases for the notation.

import SMTP

struct Rule {
    var judgement: Judgement
    /// Lists of phrases; one phrase of each must occur.
    var needs: [String]
    /// None of these may occur.
    var unless: String?
    /// The first digit of the reply.
    var digit: UInt16?

    init(
        _ name: String, _ replyClass: ReplyClass, _ scope: ReplyScope,
        _ action: Judgement.Action = .nothing, alerts: Bool = false, digit: UInt16? = nil,
        when needs: String..., unless: String? = nil
    ) {
        self.judgement = Judgement(
            replyClass: replyClass, scope: scope, rule: name, action: action, alerts: alerts)
        (self.needs, self.unless) = (needs, unless)
        self.digit = digit
    }
}

package enum BuiltInRules {
    package static let date = "2026-12"
    /// Of a wait that a reply names.
    private static let waitMax = Duration.seconds(3600)

    private struct Index {
        var phrases = Phrases()
        var rules: [(rule: Rule, needs: [Int], unless: Int?)] = []
    }

    private static let index = {
        var index = Index()
        for rule in Rule.greylisting + Rule.providerCodes + Rule.sender + Rule.limits + Rule.blocks
            + Rule.message + Rule.mailbox + Rule.lastResort
        {
            let needs = rule.needs.map { index.phrases.add($0) }
            index.rules.append((rule, needs, rule.unless.map { index.phrases.add($0) }))
        }
        return index
    }()

    /// What each rule says, in their order.
    package static var all: [Judgement] { Self.index.rules.map(\.rule.judgement) }

    static func judge(_ reply: Reply, at stage: ReplyStage) -> Judgement {
        let words = Words(reply)
        let found = Self.index.phrases.find(in: words.row)
        let match = Self.index.rules.first { entry in
            entry.needs.allSatisfy { found[$0] } && entry.unless.map { found[$0] } != true
                && (entry.rule.digit ?? reply.code / 100) == reply.code / 100
        }
        let unmatched = Judgement(
            replyClass: reply.isTransient ? .temporary : .unknown, scope: stage.subject,
            rule: "none")
        guard var judgement = match?.rule.judgement else { return unmatched }
        let mailbox: [ReplyClass] = [.badMailbox, .inactiveMailbox, .mailboxFull, .badDomain]
        if mailbox.contains(judgement.replyClass), stage == .connect || stage == .mail {
            // No recipient has been named yet, so the address is the sender's or none.
            let isSender = stage == .mail && judgement.replyClass != .mailboxFull
            return isSender
                ? Judgement(
                    replyClass: .policyAuth, scope: .senderDomain, rule: "sender-address",
                    alerts: true) : unmatched
        }
        if judgement.replyClass == .greylisted, let wait = words.wait, wait > .zero {
            judgement.action = .defer(min(wait, Self.waitMax))
        }
        return judgement
    }
}

extension ReplyStage {
    /// What a reply is about if it does not say.
    fileprivate var subject: ReplyScope {
        switch self {
        case .connect: .source
        case .mail, .data, .unknown: .message
        case .recipient: .recipient
        }
    }
}
