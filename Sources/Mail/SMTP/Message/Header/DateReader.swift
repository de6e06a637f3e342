// DateReader.swift - reads the value of a Date field while it streams in, without allocating.
//
// Standard  RFC 5322 §3.3; §4.3 (short years and named zones; an unknown zone counts as UTC).

import Primitives

struct DateReader: Sendable {
    private static let months: [UInt32] = Self.words(
        "jan feb mar apr may jun jul aug sep oct nov dec")
    /// Each pair is one hour further west, and daylight saving time is one hour east.
    private static let zones: [UInt32] = Self.words("edt est cdt cst mdt mst pdt pst")
    private static let numberMax = 99_999

    /// The field is being read.
    var isOpen = false
    /// The day, the year, the hour, the minute and the second.
    private var numbers = InlineArray<5, Int>(repeating: 0)
    private var count = 0
    private var month: Int?
    /// As it is written, so -130 is an hour and a half west.
    private var zone = 0
    private var sign = 0
    private var number: Int?
    /// The last four letters.
    private var word: UInt32 = 0

    private static func words(_ text: String) -> [UInt32] {
        text.utf8.split(separator: 0x20).map { $0.reduce(0) { $0 << 8 | UInt32($1) } }
    }

    private var hasClock: Bool { self.count >= 4 }

    mutating func take(_ byte: UInt8) {
        switch Syntax.lower(byte) {
        case UInt8(ascii: "0")...UInt8(ascii: "9"):
            self.number = min((self.number ?? 0) * 10 + Int(byte & 15), Self.numberMax)
        case UInt8(ascii: "a")...UInt8(ascii: "z"):
            self.word = self.word << 8 | UInt32(Syntax.lower(byte))
        case _:
            self.endToken()
            guard self.hasClock else { return }
            if byte == UInt8(ascii: "+") { self.sign = 1 }
            if byte == UInt8(ascii: "-") { self.sign = -1 }
            if byte == UInt8(ascii: "(") { self.isOpen = false }
        }
    }

    private mutating func endToken() {
        if let number = self.number.take() {
            if self.sign != 0 {
                (self.zone, self.isOpen) = (self.sign * number, false)
            } else if self.count < self.numbers.count {
                self.numbers[self.count] = number
                self.count += 1
            }
        }
        guard self.word != 0 else { return }
        if self.month == nil {
            self.month = Self.months.firstIndex(of: self.word)
        } else if let index = Self.zones.firstIndex(of: self.word) {
            self.zone = -100 * (4 + (index + 1) / 2)
        }
        self.word = 0
    }

    /// The time is nil unless the value has a day, a month, a year, an hour and a minute.
    var time: WallTime? {
        guard self.hasClock, let month else { return nil }
        // With years that begin in March, the leap day is the last one.
        let year = self.numbers[1] + (self.numbers[1] < 100 ? 2000 : 0) - (month < 2 ? 1 : 0)
        let leapDays = year / 4 - year / 100 + year / 400
        let dayOfYear = (153 * ((month + 10) % 12) + 2) / 5 + self.numbers[0] - 1
        let days = 365 * year + leapDays + dayOfYear - 719_468
        let hours = days * 24 + self.numbers[2] - self.zone / 100
        let minutes = hours * 60 + self.numbers[3] - self.zone % 100
        return WallTime(milliseconds: Int64(minutes * 60 + self.numbers[4]) * 1000)
    }
}
