// WallTime.swift - wall-clock time, for display, senders' times and full-cluster downtime.
//
// Standard  RFC 3339 (admin interfaces), RFC 5322 §3.3 (message headers).

/// Milliseconds since 1970-01-01T00:00:00Z, as the wall clock said.
package struct WallTime: Comparable, Hashable, Sendable {
    package var milliseconds: Int64

    package init(milliseconds: Int64) {
        self.milliseconds = milliseconds
    }

    package static func < (a: WallTime, b: WallTime) -> Bool { a.milliseconds < b.milliseconds }

    package static func + (a: WallTime, b: Duration) -> WallTime {
        WallTime(milliseconds: a.milliseconds &+ b.inMilliseconds)
    }

    package static func - (a: WallTime, b: WallTime) -> Duration {
        .milliseconds(a.milliseconds &- b.milliseconds)
    }

    /// `2026-03-02T17:04:05.678Z` (RFC 3339 §5.6).
    package var rfc3339: String {
        let c = Civil(milliseconds: self.milliseconds)
        return "\(pad(c.year, 4))-\(pad(c.month, 2))-\(pad(c.day, 2))T\(pad(c.hour, 2)):"
            + "\(pad(c.minute, 2)):\(pad(c.second, 2)).\(pad(c.millisecond, 3))Z"
    }

    /// `Mon, 2 Mar 2026 17:04:05 +0000` (RFC 5322 §3.3).
    package var rfc5322: String {
        let c = Civil(milliseconds: self.milliseconds)
        return
            "\(Self.weekdays[c.weekday]), \(c.day) \(Self.months[c.month - 1]) \(pad(c.year, 4)) "
            + "\(pad(c.hour, 2)):\(pad(c.minute, 2)):\(pad(c.second, 2)) +0000"
    }

    private static let weekdays = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]
}

/// Decimal digits of a number that is not negative, with zeros in front up to `width`.
private func pad(_ value: Int, _ width: Int) -> String {
    String(value).zeroPadded(to: width)
}
