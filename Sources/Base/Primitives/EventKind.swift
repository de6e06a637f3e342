// EventKind.swift - what can happen to a recipient of a message. Raw values are stored in history.

package enum EventKind: UInt8, Hashable, Sendable, CaseIterable {
    case accepted = 1
    case deferred, delivered, returned, expired, held, released, dropped
    case reportSent, possibleDuplicate
    case suppressed = 11
    /// These follow `delivered`, which stays the recipient's final event.
    case bounced = 12, complained, unsubscribed
    /// These concern an account, and no message.
    case domainVerified = 15, domainLost, accountPaused
    /// A client has sent the message again, and that copy was dropped.
    case repeated = 18
    /// The mail never entered the queue.
    case refused = 20

    /// Part of event ids, so it never changes.
    package var label: String {
        switch self {
        case .accepted: "accepted"
        case .deferred: "deferred"
        case .delivered: "delivered"
        case .returned: "returned"
        case .expired: "expired"
        case .held: "held"
        case .released: "released"
        case .dropped: "dropped"
        case .reportSent: "report_sent"
        case .possibleDuplicate: "possible_duplicate"
        case .suppressed: "suppressed"
        case .bounced: "bounced"
        case .complained: "complained"
        case .unsubscribed: "unsubscribed"
        case .domainVerified: "domain_verified"
        case .domainLost: "domain_lost"
        case .accountPaused: "account_paused"
        case .repeated: "repeated"
        case .refused: "refused"
        }
    }

    /// In any case, with `-` or `_`.
    package init?(label: some StringProtocol) {
        let wanted = String(label.lowercased().map { $0 == "-" ? "_" : $0 })
        guard let kind = Self.allCases.first(where: { $0.label == wanted }) else { return nil }
        self = kind
    }

    /// The name in output for people. The labels of the two bounces are easy to confuse.
    package var title: String {
        self == .returned ? "hard bounce" : self == .bounced ? "late bounce" : self.label
    }

    /// Returns the kinds that a word of a user's filter selects: a label, or a title with any of
    /// ` `, `-` and `_`. People who ask for `bounced` mail expect the hard bounces above all.
    package static func selected(by word: some StringProtocol) -> [EventKind]? {
        switch String(word.lowercased().map { "-_".contains($0) ? " " : $0 }) {
        case Self.bounced.label: [.returned, .bounced]
        case Self.bounced.title: [.bounced]
        case Self.returned.title: [.returned]
        case _: Self(label: word).map { [$0] }
        }
    }

    package static var labels: String { Self.allCases.map(\.label).joined(separator: ", ") }

    /// Webhooks and readers of the stream get it only if they name it.
    package var isOptIn: Bool { self == .refused || self == .repeated || self.isAboutAccount }

    package var isAboutAccount: Bool {
        self == .domainVerified || self == .domainLost || self == .accountPaused
    }

    /// No attempt follows.
    package var isFinal: Bool {
        self == .delivered || self == .returned || self == .expired || self == .dropped
            || self == .suppressed || self == .refused
    }
}
