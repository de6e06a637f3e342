// WebhookFormat.swift - whose requests a webhook sends, and which events they can express.

/// Raw values are stored.
package enum WebhookFormat: String, Sendable, CaseIterable {
    case posthouse, ses, postmark

    package static let rule = "posthouse, ses or postmark"

    /// What a webhook gets that names no kinds. Other providers' handlers would count a deferral or
    /// a suppressed recipient as another bounce.
    package var defaultKinds: [EventKind] {
        switch self {
        case .posthouse: EventKind.allCases.filter { !$0.isOptIn }
        case .ses, .postmark:
            [.delivered, .returned, .expired, .bounced, .complained, .unsubscribed]
        }
    }

    private var kinds: [EventKind] {
        switch self {
        case .posthouse: EventKind.allCases
        case .ses: self.defaultKinds + [.deferred, .suppressed, .accepted]
        case .postmark: self.defaultKinds + [.deferred, .suppressed]
        }
    }

    /// If not, a request has one event.
    package var hasBatches: Bool { self == .posthouse }

    /// Why a webhook of this format cannot name these kinds.
    package func objection(to named: [EventKind]) -> String? {
        let known = self.kinds.map(\.label).joined(separator: ", ")
        return named.first { !self.kinds.contains($0) }
            .map { "the format \(self.rawValue) has no event for \($0.label), only for \(known)" }
    }
}
