// EventKind.swift - what can happen to a recipient of a message. Raw values are stored in history.

package enum EventKind: UInt8, Hashable, Sendable, CaseIterable {
    case accepted = 1
    case deferred, delivered, returned, expired, held, released, dropped
    case reportSent, possibleDuplicate
    case suppressed = 11
    /// These follow `delivered`, which stays the recipient's final event.
    case bounced = 12, complained, unsubscribed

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
        }
    }

    /// In any case, with `-` or `_`.
    package init?(label: some StringProtocol) {
        let wanted = String(label.lowercased().map { $0 == "-" ? "_" : $0 })
        guard let kind = Self.allCases.first(where: { $0.label == wanted }) else { return nil }
        self = kind
    }

    package static var labels: String { Self.allCases.map(\.label).joined(separator: ", ") }

    /// No attempt follows.
    package var isFinal: Bool {
        self == .delivered || self == .returned || self == .expired || self == .dropped
            || self == .suppressed
    }
}
