// LearntLimit.swift - a rate or a number of connections that follows a provider's replies.
//
// When most attempts are refused for their rate, the limit becomes a little less than the provider
// has just accepted. After each clean period, the limit rises by a tenth, or by a twentieth while
// it is near the last refusal. A single refusal lowers the limit by at least one step, so that the
// limit settles just below a real limit. But a provider may also defer some mail at any speed.
// Single refusals therefore never cost more than half of the limit.
//
// For example, a rate is 36,000 an hour, and the provider defers one attempt in ten at random. The
// rate falls to 18,000 and stays there, until a period passes without a refusal. If the provider
// instead accepts 30 messages in a minute and refuses the rest, the rate becomes 1,710 an hour.

import Primitives

package struct LearntLimit: Hashable, Sendable {
    /// Zero stands for the provider's start value.
    package private(set) var value: UInt32 = 0
    /// Single refusals do not lower the limit below this value.
    private var floor: UInt32 = 0

    /// The last refusal for the rate has lowered the limit to this value; 0: unknown.
    private var lowered: UInt32 = 0

    init() {}

    /// Whether the provider's real limit is probably close.
    var isNearRefusal: Bool { self.value - self.value / 3 < self.lowered }

    /// Whether the provider has accepted half as much again since its last refusal. The limit that
    /// the refusal has shown then no longer exists.
    var hasOutgrownRefusal: Bool { self.lowered != 0 && !self.isNearRefusal }

    /// The margin keeps evenly spaced messages inside the provider's window.
    private static func justBelow(_ accepted: UInt32) -> UInt32 { accepted - accepted / 20 }

    /// Lowers the limit to what the provider has accepted before a confirmed refusal.
    mutating func learn(accepted: UInt32, from current: UInt32, least: UInt32) {
        let value = max(least, Self.justBelow(accepted))
        guard value < current else { return }
        self.value = value
        self.lowered = value
        self.floor = max(least, value / 2)
    }

    mutating func halve(from current: UInt32, least: UInt32) {
        self.value = max(1, min(least, current), current / 2)
        self.floor = max(least, self.value / 2)
        self.lowered = 0
    }

    /// - Parameter accepted: the rate that the provider has lately accepted; 0: unknown.
    mutating func stepDown(from current: UInt32, accepted: UInt32) {
        if self.floor == 0 { self.floor = current / 2 }
        let wanted = min(current - current / 11, accepted == 0 ? .max : Self.justBelow(accepted))
        self.value = min(current, max(self.floor, wanted))
        self.lowered = self.value
    }

    mutating func stepUp(from current: UInt32, most: UInt32) {
        self.floor = max(self.floor, current / 2)
        let step = current / (self.isNearRefusal ? 20 : 10)
        self.value = current + min(max(1, step), most - current)
    }

    mutating func divide(by parts: Int, least: UInt32) {
        self.value = max(min(self.value, least), self.value / UInt32(clamping: parts))
        self.floor /= UInt32(clamping: parts)
        self.lowered /= UInt32(clamping: parts)
    }

    mutating func double(from current: UInt32, most: UInt32) {
        self.floor = max(self.floor, current / 2)
        self.value = current + min(current, most - current)
    }

    /// Release 0.7.0 ignores the third number, and writes 0 in its place.
    func encode(into writer: inout ByteWriter) {
        for number in [self.value, self.floor, self.lowered] { writer.varint(UInt64(number)) }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.value = UInt32(clamping: try reader.varint())
        self.floor = UInt32(clamping: try reader.varint())
        self.lowered = UInt32(clamping: try reader.varint())
    }
}
