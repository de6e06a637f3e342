// StatedTime.swift - the one grammar of times in commands and in HTTP requests.
//
// Takes     an age such as `2h`, or RFC 3339 §5.6. The latter may have small letters, a blank for
//           the T, and `+0100` or `+01`. It may lack its seconds, its time of day or its zone.

package import Primitives

package enum StatedTime: Equatable, Sendable {
    case age(Duration)
    /// Without a zone, the time is read as UTC.
    case absolute(WallTime, hasZone: Bool)

    /// Continues "since takes".
    package static let form = "an age such as 2h, or a time such as 2026-03-02T22:00:00Z"

    package init?(_ text: String) {
        if let age = Quantity.duration(text) {
            self = .age(age)
            return
        }
        let whole = text.uppercased()
        var rest = whole.dropFirst(10)
        var clock: Substring = "00:00"
        if rest.first == "T" || rest.first == " " {
            clock = rest.dropFirst().prefix { !"Z+- ".contains($0) }
            rest = rest[clock.endIndex...]
        }
        let seconds = clock.count == 5 ? ":00" : ""
        let complete = "\(whole.prefix(10))T\(clock)\(seconds)\(Self.offset(rest))"
        guard let time = WallTime(rfc3339: complete) else { return nil }
        self = .absolute(time, hasZone: !rest.isEmpty)
    }

    /// A zone as RFC 3339 writes it.
    private static func offset(_ text: Substring) -> String {
        var zone = String(text.trimmingPrefix(" "))
        // In a query, a plus arrives as a blank unless it is encoded.
        if text.first == " ", zone.first?.isNumber == true { zone = "+" + zone }
        if text.isEmpty { return "Z" }
        if zone.count == 3 { return zone + ":00" }
        return zone.count == 5 ? "\(zone.prefix(3)):\(zone.suffix(2))" : zone
    }

    /// An age that reaches beyond 1970 ends there.
    package func time(at now: WallTime) -> WallTime {
        switch self {
        case .age(let age): WallTime(milliseconds: max(1, now.milliseconds - age.inMilliseconds))
        case .absolute(let time, _): time
        }
    }
}
