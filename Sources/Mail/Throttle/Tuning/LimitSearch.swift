// LimitSearch.swift - finds the highest value of one limit that a provider bears.
//
// Takes     refusals, and periods without one in which the limit was used.
// Gives     the next value and when it is due: down by half, up by at most a quarter.

import Primitives

package struct LimitSearch: Hashable, Sendable {
    private enum Wait {
        /// Below a value that the provider has borne.
        static let recovering = Duration.seconds(10)
        /// No refusal is known.
        static let climbing = Duration.seconds(30)
        /// For the first step, and below a refused value. Providers count by the minute.
        static let narrowing = Duration.seconds(60)
        /// Just below a refused value.
        static let settled = Duration.seconds(900)
        static let coarse = Duration.seconds(180)
    }

    /// 0: the provider's start value.
    package private(set) var value: UInt32 = 0
    /// The highest value that was borne, and the lowest that was refused; 0: none.
    package private(set) var borne: UInt32 = 0
    package private(set) var refused: UInt32 = 0

    init() {}

    /// - Parameter used: an estimate of how much of `current` was in use.
    mutating func halve(from current: UInt32, used: UInt32, least: UInt32) {
        // A refusal far below the limit says nothing about where the edge is.
        let isAtLimit = used >= current / 2
        let base = isAtLimit ? current : max(1, used, current / 4)
        self.refused = isAtLimit ? current : 0
        if self.borne >= base { self.borne = base - max(1, base / 5) }
        self.value = max(1, min(least, current), base / 2)
    }

    /// Sets a value without learning anything about the edge.
    mutating func set(_ value: UInt32) { self.value = value }

    /// - Returns: how long `current` must be borne, and the value that follows.
    func step(from current: UInt32) -> (wait: Duration, next: UInt32) {
        let quarter = UInt32(clamping: UInt64(current) + UInt64(max(1, current / 4)))
        if current < self.borne { return (Wait.recovering, min(quarter, self.borne)) }
        if self.refused == 0 { return (self.borne == 0 ? Wait.narrowing : Wait.climbing, quarter) }
        let gap = self.refused - min(current, self.refused)
        if gap > max(1, current / 12) { return (Wait.narrowing, min(quarter, current + gap / 2)) }
        // One more of very few connections is a large gain, so it is tried sooner.
        if current < 12 { return (Wait.coarse, current + 1) }
        return (Wait.settled, UInt32(clamping: UInt64(current) + UInt64(max(1, current / 25))))
    }

    mutating func rise(from current: UInt32, to next: UInt32) {
        self.borne = max(self.borne, current)
        // The provider has borne what it once refused, so the edge has moved up.
        if self.refused <= current { self.refused = 0 }
        self.value = next
    }

    func encode(into writer: inout ByteWriter) {
        for number in [self.value, self.borne, self.refused] { writer.varint(UInt64(number)) }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.value = UInt32(clamping: try reader.varint())
        self.borne = UInt32(clamping: try reader.varint())
        self.refused = UInt32(clamping: try reader.varint())
    }
}
