// Judgement.swift - what a refusal means, and what to do about it.

package import SMTP
import Settings

package struct Judgement: Equatable, Sendable {
    /// Every action but `nothing` turns a 5xx into a deferral.
    package enum Action: Equatable, Sendable, CustomStringConvertible {
        /// As the reply's first digit says.
        case nothing
        /// Nil: by the retry schedule.
        case `defer`(Duration?)
        case slower
        case fewerConnections
        /// On each connection.
        case fewerMessages
        /// Only an operator states a duration. Nil: the pause doubles while its probes are refused.
        case pause(Duration?)

        /// As `do` of a rule in the settings.
        package var description: String {
            let reaction: Settings.Reaction? =
                switch self {
                case .nothing: .nothing
                case .defer(let wait): .defer(wait)
                case .slower: .slower
                case .fewerConnections: .fewerConnections
                case .fewerMessages: .fewerMessages
                case .pause(let wait): wait.map { .pause($0) }
                }
            return reaction?.description ?? "pause"
        }
    }

    package static let unmatched = Judgement(replyClass: .unknown, scope: .message, rule: "none")

    /// The host wants fewer messages on each connection.
    package static let messageLimit = Judgement(
        replyClass: .rateLimited, scope: .source, rule: "messages-per-connection",
        action: .fewerMessages)

    /// The refusal may be due to the length of its connection, so a new one must confirm it.
    package static let unconfirmed = Judgement(
        replyClass: .unknown, scope: .message, rule: "long-connection", action: .fewerMessages)

    package var replyClass: ReplyClass
    package var scope: ReplyScope
    /// The name of a built-in rule, or the provider and pattern of one in the settings.
    package var rule: String
    package var action: Action
    /// A person should look at it.
    package var alerts: Bool
    /// The provider asks senders to wait this long once it keeps giving this reply.
    package var publishedWait: Duration?

    package init(
        replyClass: ReplyClass, scope: ReplyScope, rule: String, action: Action = .nothing,
        alerts: Bool = false
    ) {
        self.replyClass = replyClass
        self.scope = scope
        self.rule = rule
        self.action = action
        self.alerts = alerts
    }

    /// Call this for a 4xx greeting of a host that serves other connections. If the reply gives no
    /// cause, the number of connections is the likely one.
    package mutating func assumeConnectionLimit() {
        guard self.replyClass == .temporary, self.action == .nothing, !self.isStated else { return }
        self = Judgement(
            replyClass: .rateLimited, scope: .source, rule: "connections", action: .fewerConnections
        )
    }
}

/// The command that a reply answers.
package enum ReplyStage: String, Equatable, Sendable, CaseIterable {
    /// The greeting, and EHLO.
    case connect
    case mail, recipient, data, unknown
}
