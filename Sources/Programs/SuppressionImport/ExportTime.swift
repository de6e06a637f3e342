// ExportTime.swift - reads the times in providers' exports.
//
// Takes     seconds or milliseconds since 1970; RFC 3339, also with a space, with slashes, and
//           with a shorter offset or none; RFC 5322 §3.3. A time without a zone is taken as UTC.
// Never     guesses what 01/02/2026 means.

import Primitives
import Settings

enum ExportTime {
    /// In 2001. A smaller number is a spreadsheet's day, or stands for no time at all.
    private static let earliestSeconds = 1e9
    private static let months = [
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ]

    /// Nil unless it is such a time, and not after `now`.
    static func read(_ text: String, now: WallTime) -> WallTime? {
        let isPast = { $0 >= Self.earliestSeconds * 1000 && $0 <= Double(now.milliseconds) }
        let candidates = Double(text).map { [$0 * 1000, $0] } ?? Self.written(text).map { [$0] }
        return candidates?.first(where: isPast).map { WallTime(milliseconds: Int64($0)) }
    }

    private static func written(_ text: String) -> Double? {
        var words = text.split(whereSeparator: \.isWhitespace).map(String.init)
        if words.first?.hasSuffix(",") == true { words.removeFirst() }
        if words.count >= 3, let day = Int(words[0]),
            let month = Self.months.firstIndex(of: words[1].lowercased())
        {
            let padded = [month + 1, day].map { $0 < 10 ? "0\($0)" : "\($0)" }
            words[..<3] = ["\(words[2])-\(padded[0])-\(padded[1])"]
        }
        var zone = words.count == 3 ? words.removeLast() : ""
        if zone == "UTC" || zone == "GMT" { zone = "" }
        // Only a date that begins with its year passes below, so slashes leave no doubt.
        let time = (words.joined(separator: " ") + zone).replacing("/", with: "-")
        guard case .absolute(let found, _)? = StatedTime(time) else { return nil }
        return Double(found.milliseconds)
    }
}
