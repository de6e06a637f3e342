// ReplyClass.swift - what a refusal means, and whom it concerns. Raw values are stored in the log.

import Primitives

package enum ReplyClass: UInt8, Sendable, CaseIterable {
    case unknown = 0
    case badMailbox, inactiveMailbox, mailboxFull, badDomain, messageTooLarge, spamContent
    case policyAuth, reputationBlock, rateLimited, greylisted, temporary, relayDenied, loop
    case `protocol`, tlsRequired

    package var label: String {
        switch self {
        case .unknown: "unknown"
        case .badMailbox: "bad_mailbox"
        case .inactiveMailbox: "inactive_mailbox"
        case .mailboxFull: "mailbox_full"
        case .badDomain: "bad_domain"
        case .messageTooLarge: "message_too_large"
        case .spamContent: "spam_content"
        case .policyAuth: "policy_auth"
        case .reputationBlock: "reputation_block"
        case .rateLimited: "rate_limited"
        case .greylisted: "greylisted"
        case .temporary: "temporary"
        case .relayDenied: "relay_denied"
        case .loop: "loop"
        case .protocol: "protocol"
        case .tlsRequired: "tls_required"
        }
    }
}

package enum ReplyScope: UInt8, Sendable, CaseIterable {
    case recipient = 0
    /// The recipient's organisation: one customer of a provider.
    case organisation
    case message
    case senderDomain
    /// This source address at this provider.
    case source
    /// All source addresses at this provider.
    case provider

    package var label: String {
        switch self {
        case .recipient: "recipient"
        case .organisation: "organisation"
        case .message: "message"
        case .senderDomain: "sender_domain"
        case .source: "source"
        case .provider: "site"
        }
    }
}

extension Verdict {
    /// Nil for a success, and for a verdict that no next host gave.
    package var replyClass: ReplyClass? {
        self.facts[number: .replyClass].flatMap { ReplyClass(rawValue: UInt8(clamping: $0)) }
    }

    package var scope: ReplyScope? {
        self.facts[number: .scope].flatMap { ReplyScope(rawValue: UInt8(clamping: $0)) }
    }
}

extension ReplyClass {
    /// Whether the mail must return from the same address. Another one would look like evasion.
    package var keepsAddress: Bool {
        self == .greylisted || self == .rateLimited || self == .reputationBlock
    }
}
