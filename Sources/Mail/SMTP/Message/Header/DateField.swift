// DateField.swift - a date as header fields print it, written without making a string.
//
// Standard  RFC 5322 §3.3.

package import Primitives

package import struct NIOCore.ByteBuffer

package enum DateField {
    private static let weekdays: StaticString = "SunMonTueWedThuFriSat"
    private static let months: StaticString = "JanFebMarAprMayJunJulAugSepOctNovDec"

    /// Appends `Mon, 2 Mar 2026 17:04:05 +0000`.
    package static func write(_ time: WallTime, into out: inout ByteBuffer) {
        let space = UInt8(ascii: " ")
        let colon = UInt8(ascii: ":")
        let civil = Civil(milliseconds: time.milliseconds)
        Self.three(Self.weekdays, civil.weekday, into: &out)
        out.writeStaticString(", ")
        if civil.day >= 10 { out.writeInteger(UInt8(0x30 + civil.day / 10)) }
        out.writeMultipleIntegers(UInt8(0x30 + civil.day % 10), space)
        Self.three(Self.months, civil.month - 1, into: &out)
        out.writeMultipleIntegers(
            space, Self.two(civil.year / 100), Self.two(civil.year % 100), space,
            Self.two(civil.hour), colon, Self.two(civil.minute), colon, Self.two(civil.second))
        out.writeStaticString(" +0000")
    }

    private static func three(_ names: StaticString, _ index: Int, into out: inout ByteBuffer) {
        out.writeBytes(UnsafeBufferPointer(start: names.utf8Start + index * 3, count: 3))
    }

    /// Returns two ASCII digits, with the first one in the high byte.
    private static func two(_ value: Int) -> UInt16 {
        UInt16(truncatingIfNeeded: (0x30 + value / 10 % 10) << 8 | (0x30 + value % 10))
    }
}
