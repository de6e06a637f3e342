// Judgement+Readings.swift - one judgement from the two readings of a masked reply.
//
// Rule      a reaction, an alert or evidence for suppression must follow from both readings.
//           If they differ, the reply decides only about its own message.
// See       MaskedReply; Docs/Internals/Delivery.md#replies.

package import SMTP

extension Judgement {
    /// Stands for the rule's name where the sender's words would have decided.
    package static let doubt = "sender-text"

    /// By the built-in rules alone, for a reply that a report quotes.
    package init(of reply: MaskedReply, at stage: ReplyStage) {
        self.init(of: reply) { BuiltInRules.judge($0, at: stage) }
    }

    /// - Parameter judge: applies the rules to one reading.
    init(of reply: MaskedReply, _ judge: (Reply) -> Judgement) {
        self = judge(reply.lenient)
        if reply.strict != reply.lenient {
            self.reconcile(with: judge(reply.strict), ofOwnAddress: reply.doubtsOnlyRecipient)
        }
        if reply.namesAnother { self.spareRecipient() }
    }

    /// Whether it says that the recipient's mailbox or domain is gone.
    package var blamesAddress: Bool {
        self.replyClass == .badDomain
            ? self.scope == .organisation
            : self.scope == .recipient && [.badMailbox, .inactiveMailbox].contains(self.replyClass)
    }

    /// The scope `message` never counts towards suppression.
    private mutating func spareRecipient() {
        if self.blamesAddress { self.scope = .message }
    }

    private mutating func reconcile(with strict: Judgement, ofOwnAddress: Bool) {
        let isSameKind = self.replyClass == strict.replyClass && self.scope == strict.scope
        // Two rules with one action are no agreement: the sender may have added the words of one,
        // and hidden those that kept the other from fitting.
        let isSameReaction = self == strict || !self.reacts && !strict.reacts
        if isSameKind, self.alerts == strict.alerts, isSameReaction { return }
        if strict.isRuled, strict.action == .nothing, !strict.alerts,
            BuiltInRules.aboutRecipient.contains(strict.replyClass)
        {
            // The host's other words explain the refusal.
            self = strict
            self.spareRecipient()
        } else if self.reacts || self.alerts {
            self = Judgement(
                replyClass: self.replyClass, scope: .message, rule: Self.doubt,
                action: self.action == .nothing ? .nothing : .defer(nil))
        } else if !ofOwnAddress {
            self.spareRecipient()
        }
    }

    /// Whether the action affects other mail.
    private var reacts: Bool {
        switch self.action {
        case .nothing, .defer: false
        case .slower, .fewerConnections, .fewerMessages, .pause: true
        }
    }

    private var isRuled: Bool { self.rule != BuiltInRules.guess && self.rule != BuiltInRules.none }

    /// Whether a rule in the settings has decided.
    package var isStated: Bool { self.rule.hasPrefix(StatedRules.namePrefix) }

    /// Whether the reply gives a cause that lies in this one message or its recipient.
    package var blamesMail: Bool {
        self.isRuled && self.scope != .source && self.scope != .provider
            && self.replyClass != .temporary && self.replyClass != .greylisted
    }

    /// Whether it may be about the sender's domain as well: it names a list, but not what is on it.
    package var isVague: Bool { self.rule == "public-list" }
}

extension SenderText {
    /// Rules read a domain as a mere placeholder. Only those that they would read as more, such as
    /// a block list or an IP address, need a mask. Operators' patterns may name the others.
    package mutating func keepDomainsToMask() {
        self.domains.removeAll { domain in
            Words(Reply(550, nil, domain)).row.dropFirst().elementsEqual([Word(exactly: Word.host)])
        }
    }
}
