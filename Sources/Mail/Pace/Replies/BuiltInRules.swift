// BuiltInRules.swift - finds the first built-in rule that fits a refusal.
//
// The order is the design. What a reply says about us is tried before what it says about the
// mailbox, because a blocked address often hears "mailbox unavailable". Codes alone come last,
// and `Evidence` may overrule them.
// See       Docs/Reference/SMTPOut.md#classes-of-replies; Phrases for the notation.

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
    /// The longest wait that a reply can ask for.
    private static let waitMax = Duration.seconds(3600)

    /// Stands for the rule's name where the score has chosen the class.
    static let guess = "guess"
    /// Stands for the rule's name where nothing is known.
    static let none = "none"
    private static let endsMailbox: [ReplyClass] = [.badMailbox, .inactiveMailbox]
    static let aboutRecipient = Self.endsMailbox + [.mailboxFull, .badDomain]

    private struct Index {
        var phrases = Phrases()
        var rules: [(rule: Rule, needs: [Int], unless: Int?)] = []
        /// Where the last-resort rules begin.
        var firstWeak = 0
    }

    private static let index = {
        var index = Index()
        for rule in Rule.greylisting + Rule.providerCodes + Rule.accountLimits + Rule.sender
            + Rule.limits + Rule.blocks + Rule.message + Rule.mailbox + Rule.lastResort
        {
            let needs = rule.needs.map { index.phrases.add($0) }
            index.rules.append((rule, needs, rule.unless.map { index.phrases.add($0) }))
        }
        index.firstWeak = index.rules.count - Rule.lastResort.count
        return index
    }()

    /// What each rule says, in their order.
    package static var all: [Judgement] { Self.index.rules.map(\.rule.judgement) }

    static func judge(_ reply: Reply, at stage: ReplyStage) -> Judgement {
        let words = Words(reply)
        let found = Self.index.phrases.find(in: words.row)
        let match = Self.index.rules.firstIndex { entry in
            entry.needs.allSatisfy { found[$0] } && entry.unless.map { found[$0] } != true
                && (entry.rule.digit ?? reply.code / 100) == reply.code / 100
        }
        let unmatched = Judgement(
            replyClass: reply.isTransient ? .temporary : .unknown, scope: stage.subject,
            rule: Self.none)
        var judgement = match.map { Self.index.rules[$0].rule.judgement } ?? unmatched
        let isWeak = match.map { $0 >= Self.index.firstWeak && !judgement.alerts } ?? true
        if isWeak || Self.endsMailbox.contains(judgement.replyClass) {
            let evidence = Evidence(words, isTransient: reply.isTransient)
            let ruled = match == nil ? nil : judgement.replyClass
            let best = Self.best(evidence, ruled: ruled, reply, at: stage)
            if isWeak || evidence.blamesUs, best != judgement.replyClass {
                // The scope `message` never counts towards suppression, and a guess must not.
                let isDead = Self.endsMailbox.contains(best) || best == .badDomain
                let scope = isDead ? .message : stage.subject
                let guess = Judgement(replyClass: best, scope: scope, rule: Self.guess)
                return best == unmatched.replyClass ? unmatched : guess
            }
        }
        if Self.aboutRecipient.contains(judgement.replyClass), stage.isBeforeRecipient {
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

    /// - Parameter ruled: the class of the rule that fits, if any.
    private static func best(
        _ evidence: Evidence, ruled: ReplyClass?, _ reply: Reply, at stage: ReplyStage
    ) -> ReplyClass {
        var excluded: [ReplyClass] = reply.isTransient ? [.unknown] : [.greylisted]
        if stage.isBeforeRecipient { excluded += Self.aboutRecipient.filter { $0 != ruled } }
        if evidence.mentionsUs { excluded += Self.endsMailbox.filter { $0 != ruled } }
        if evidence.blamesUs { excluded += Self.endsMailbox }
        return evidence.best(favourite: ruled, except: excluded)
    }
}

extension ReplyStage {
    fileprivate var isBeforeRecipient: Bool { self == .connect || self == .mail }

    /// What a reply is about if it does not say.
    fileprivate var subject: ReplyScope {
        switch self {
        case .connect: .source
        case .mail, .data, .unknown: .message
        case .recipient: .recipient
        }
    }
}
