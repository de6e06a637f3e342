// Civil.swift - converts between a time and its date and time of day in UTC.
//
// Never     runs inside `apply`: the calendar is the library's.

import FoundationEssentials

/// A date and time of day in UTC.
package struct Civil: Sendable {
    private static let calendar: Calendar = {
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = .gmt
        return calendar
    }()
    private static let components: Set<Calendar.Component> = [
        .year, .month, .day, .hour, .minute, .second, .weekday,
    ]

    package let year: Int, month: Int, day: Int
    package let hour: Int, minute: Int, second: Int, millisecond: Int
    /// 0 = Sunday.
    package let weekday: Int

    /// Milliseconds since 1970-01-01T00:00:00Z.
    package init(milliseconds: Int64) {
        // A `Date` cannot hold every millisecond exactly, so the library gets whole seconds.
        let (seconds, rest) = milliseconds.quotientAndRemainder(dividingBy: 1000)
        let date = Date(timeIntervalSince1970: Double(rest < 0 ? seconds - 1 : seconds))
        let parts = Self.calendar.dateComponents(Self.components, from: date)
        self.year = parts.year ?? 1
        self.month = parts.month ?? 1
        self.day = parts.day ?? 1
        self.hour = parts.hour ?? 0
        self.minute = parts.minute ?? 0
        self.second = parts.second ?? 0
        self.millisecond = Int(rest < 0 ? rest + 1000 : rest)
        self.weekday = (parts.weekday ?? 1) - 1
    }

    /// The seconds from 1970 to the start of that day; nil if the calendar has no such date.
    static func midnight(year: Int, month: Int, day: Int) -> Int? {
        let parts = DateComponents(year: year, month: month, day: day)
        guard parts.isValidDate(in: Self.calendar) else { return nil }
        return Self.calendar.date(from: parts).map { Int($0.timeIntervalSince1970) }
    }
}
