// Timing.swift - when a sender wants a message sent, and until when it is of any use.
//
// See       Docs/Internals/Delivery.md#scheduling.

package import Primitives

/// Both times are by the wall clock, since senders mean that.
package struct Timing: Hashable, Sendable {
    /// How far ahead a message can be scheduled.
    package static let aheadMax = Duration.seconds(30 * 86_400)
    /// The values of `expires_in`.
    package static let limits = Duration.seconds(1)...Self.aheadMax

    /// No attempt begins earlier. A time that had passed at acceptance means that moment.
    package let start: WallTime
    package let isScheduled: Bool
    /// No final dot is sent from then on.
    package let end: WallTime?

    package init(_ facts: Facts<MessageFact>, acceptedAt: WallTime) {
        let asked = facts[number: .sendAt].map { WallTime(milliseconds: Int64(clamping: $0)) }
        let start = max(asked ?? acceptedAt, acceptedAt)
        self.start = start
        self.isScheduled = start > acceptedAt
        self.end = facts[number: .expiresIn].map { start + .milliseconds(UInt32(clamping: $0)) }
    }
}

extension Envelope {
    package var hasTiming: Bool { self.facts.has(.sendAt) || self.facts.has(.expiresIn) }

    /// A nil changes nothing. Of two limits, the shorter one counts.
    package mutating func setTiming(sendAt: WallTime? = nil, expiresIn: Duration? = nil) {
        if let sendAt { self.facts[number: .sendAt] = UInt64(max(0, sendAt.milliseconds)) }
        guard let expiresIn else { return }
        let limit = UInt64(max(0, expiresIn.inMilliseconds))
        self.facts[number: .expiresIn] = min(limit, self.facts[number: .expiresIn] ?? limit)
    }
}
