// StatedRules.swift - applies a `[[provider.on]]` rule on top of the built-in judgement.

import SMTP
import Settings

enum StatedRules {
    /// Begins the name of each such rule in a judgement.
    static let namePrefix = "site "

    /// A reply as patterns see it.
    struct Text {
        private let whole: [UInt8]
        /// Senders choose addresses, so only a pattern with an "@" may match inside one.
        private let withoutAddresses: [UInt8]

        init(_ masked: Reply, whole: Reply) {
            self.whole = ReplyPattern.fold(whole.summary)
            let chunks = ReplyPattern.fold(masked.summary).split(separator: 0x20)
            self.withoutAddresses = Array(
                chunks.map { $0.contains(0x40) ? [0x40] : $0 }.joined(separator: [0x20]))
        }

        func matches(_ rule: Settings.ReplyRule) -> Bool {
            rule.reply.matches(
                rule.reply.text.utf8.contains(0x40) ? self.whole : self.withoutAddresses)
        }
    }

    static func apply(
        _ rule: Settings.ReplyRule, of provider: String, to builtIn: Judgement
    ) -> Judgement {
        var result = builtIn
        let isGuess = builtIn.rule == BuiltInRules.guess
        result.rule = "\(Self.namePrefix)\(provider): \(rule.reply.text)"
        switch rule.reaction {
        case .nothing: (result.action, result.alerts) = (.nothing, false)
        case .alert: result.alerts = true
        case .slower: result.action = .slower
        case .fewerConnections: result.action = .fewerConnections
        case .fewerMessages: result.action = .fewerMessages
        case .defer(let wait): result.action = .defer(wait)
        case .pause(let wait): result.action = .pause(wait)
        }
        if let scopes = rule.reaction.scopes {
            if !scopes.contains(result.scope.label) { result.scope = .source }
            let vague: [ReplyClass] = [.unknown, .badMailbox, .inactiveMailbox, .mailboxFull]
            if vague.contains(result.replyClass) || isGuess {
                result.replyClass =
                    if case .pause = result.action { .reputationBlock } else { .rateLimited }
            }
        }
        if let stated = ReplyClass.allCases.first(where: { $0.label == rule.replyClass }) {
            result.replyClass = stated
            // The operator confirms the guess, so it may count towards suppression.
            if isGuess, stated == .badMailbox, builtIn.replyClass == stated,
                result.scope == builtIn.scope
            {
                result.scope = .recipient
            }
        }
        if let stated = ReplyScope.allCases.first(where: { $0.label == rule.scope }) {
            // "alert" keeps the built-in action, which may not fit the stated scope.
            if rule.reaction == .alert, stated != result.scope, result.action != .nothing {
                result.action = .defer(nil)
            }
            result.scope = stated
        }
        return result
    }
}
