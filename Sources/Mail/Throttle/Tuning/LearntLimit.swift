// LearntLimit.swift - a rate or a number of connections that follows a provider's replies.
//
// The limit rises by a tenth after each clean period, and halves when most attempts are
// refused. A single refusal lowers the limit by one step, so that the limit settles just below a
// real limit. But a provider may also defer some mail at any speed. Single refusals therefore
// never cost more than half of the limit.
//
// For example, a rate is 36,000 an hour, and the provider defers one attempt in ten at random. The
// rate falls to 18,000 and stays there, until a period passes without a refusal.

import Primitives

package struct LearntLimit: Hashable, Sendable {
    /// Zero stands for the provider's start value.
    package private(set) var value: UInt32 = 0
    /// Single refusals do not lower the limit below this value.
    private var floor: UInt32 = 0

    init() {}

    mutating func halve(from current: UInt32, least: UInt32) {
        self.value = max(1, min(least, current), current / 2)
        self.floor = max(least, self.value / 2)
    }

    mutating func stepDown(from current: UInt32) {
        if self.floor == 0 { self.floor = current / 2 }
        self.value = min(current, max(self.floor, current - current / 11))
    }

    mutating func stepUp(from current: UInt32, most: UInt32) {
        self.floor = max(self.floor, current / 2)
        self.value = current + min(max(1, current / 10), most - current)
    }

    mutating func divide(by parts: Int, least: UInt32) {
        self.value = max(min(self.value, least), self.value / UInt32(clamping: parts))
        self.floor /= UInt32(clamping: parts)
    }

    mutating func double(from current: UInt32, most: UInt32) { self.value = min(2 * current, most) }

    /// Releases before 0.6.0 read the floor as a value that the provider has accepted, and the
    /// third number as a value that the provider has refused.
    func encode(into writer: inout ByteWriter) {
        for number in [self.value, self.floor, 0] { writer.varint(UInt64(number)) }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.value = UInt32(clamping: try reader.varint())
        self.floor = UInt32(clamping: try reader.varint())
        _ = try reader.varint()
    }
}
