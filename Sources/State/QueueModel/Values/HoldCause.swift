// HoldCause.swift - the step that has put mail on hold, so that its end releases nothing else.
//
// An operator pauses the queue for maintenance, while other mail is in quarantine. All of that mail
// is in the state `held`. The end of the pause must release only what the pause has held.
//
// The cause is a fact of the recipient's last verdict, so the reply of a host stays beside it. A
// quarantine and an operator's own `queue hold` have no cause: only a filter releases that mail.
//
// Format    `VerdictFact.heldBy` is 0 for no cause, 1 for a recovery, 2 for the archive, and
//           otherwise the id of a rule plus 2. Without the fact, the reply may state the cause.
// See       MailQueue's HoldCauses.swift; Docs/Guides/Queue.md.

import Primitives
package import SMTP

package enum HoldCause: Hashable, Sendable {
    /// A standing rule with this id, which may have ended since.
    case rule(UInt64)
    /// `backup restore` or `cluster recover`.
    case recovery
    /// The recipient is an archive copy that could not be delivered.
    case archive

    private static let rulePrefix = "rule "
    private static let replyPrefix = "Held by "

    /// Reads the value of the filter `held-by`.
    package init?(text: String) {
        switch text {
        case "recovery": self = .recovery
        case "archive": self = .archive
        case _:
            guard let id = UInt64(text), id > 0, id < 1 << 63 else { return nil }
            self = .rule(id)
        }
    }

    /// Reads the beginning of `QueueAction.by`, such as "rule 32 of root".
    package init?(agent: some StringProtocol) {
        if agent.hasPrefix(Self.rulePrefix) {
            let digits = agent.dropFirst(Self.rulePrefix.count).prefix { $0.isASCII && $0.isNumber }
            self.init(text: String(digits))
        } else if let named = [Self.recovery, .archive].first(where: { $0.agent == agent }) {
            self = named
        } else {
            return nil
        }
    }

    /// Reads the first line of `reply`.
    package init?(reply line: String) {
        guard line.hasPrefix(Self.replyPrefix) else { return nil }
        self.init(agent: line.dropFirst(Self.replyPrefix.count))
    }

    /// The value of the filter `held-by`.
    package var text: String {
        switch self {
        case .rule(let id): String(id)
        case .recovery: "recovery"
        case .archive: "archive"
        }
    }

    /// Who holds the mail, in the words of events and replies.
    package var agent: String {
        switch self {
        case .rule(let id): Self.rulePrefix + String(id)
        case .recovery: "the recovery"
        case .archive: "a failure of the archive"
        }
    }

    /// The last reply of held mail that has no reply of a host.
    package func reply(reason: String = "") -> Reply {
        let text = Self.replyPrefix + self.agent + (reason.isEmpty ? "" : ": \(reason)")
        return Reply(451, EnhancedCode(4, 7, 1), text)
    }
}

extension Verdict {
    /// Means something only while the recipient is held.
    package var holdCause: HoldCause? {
        get {
            guard let number = self.facts[number: .heldBy] else { return self.statedHoldCause }
            return switch number {
            case 0: nil
            case 1: .recovery
            case 2: .archive
            case _: .rule(number - 2)
            }
        }
        set {
            self.facts[number: .heldBy] = nil
            guard newValue != self.statedHoldCause else { return }
            self.facts[number: .heldBy] =
                switch newValue {
                case nil: 0
                case .recovery: 1
                case .archive: 2
                case .rule(let id): id + 2
                }
        }
    }

    /// The cause that the reply states, unless a host has given the reply.
    package var statedHoldCause: HoldCause? {
        self.remoteHost == nil ? self.reply.lines.first.flatMap { HoldCause(reply: $0) } : nil
    }
}
