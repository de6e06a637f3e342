// ExportTime.swift - reads the times in providers' exports.
//
// Takes     seconds or milliseconds since 1970; RFC 3339, also with a space, with slashes, and
//           with a shorter offset or none; RFC 5322 §3.3; 14.03.2026.
//           A time without a zone is taken as UTC.
// Never     guesses what 01/02/2026 means.

import Primitives
import Settings

enum ExportTime {
    /// In 2001. A smaller number is a spreadsheet's day, or stands for no time at all.
    private static let earliestSeconds = 1e9
    /// In 2286. With it, no number of milliseconds passes for seconds.
    static let latest = WallTime(milliseconds: 10_000_000_000_000)
    private static let months = [
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ]

    /// Nil unless it is such a time, and not after `now`.
    static func read(_ text: String, now: WallTime) -> WallTime? {
        let isPast = { $0 >= Self.earliestSeconds * 1000 && $0 <= Double(now.milliseconds) }
        let candidates = Double(text).map { [$0 * 1000, $0] } ?? Self.written(text).map { [$0] }
        return candidates?.first(where: isPast).map { WallTime(milliseconds: Int64($0)) }
    }

    /// What databases and Go write for no time.
    static func isZero(_ text: String) -> Bool {
        ["0000-00-00", "0001-01-01", "1970-01-01"].contains { text.hasPrefix($0) }
    }

    /// Also true for a date that `read` finds ambiguous.
    static func looksLikeDate(_ text: String) -> Bool {
        let isDigit = { (byte: UInt8) in byte &- 0x30 < 10 }
        guard (6...50).contains(text.utf8.count), text.utf8.count(where: isDigit) >= 4 else {
            return false
        }
        if let seconds = Int(text) { return (1_000_000_000..<2_000_000_000).contains(seconds) }
        let day = text.utf8.prefix { isDigit($0) || "-./".utf8.contains($0) }
        if day.count <= 10, day.split(whereSeparator: { !isDigit($0) }).count == 3 { return true }
        return text.lowercased().split(separator: " ").contains { word in
            Self.months.contains { word.hasPrefix($0) }
        }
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
        // Whoever writes dots puts the day first.
        if let parts = words.first?.split(separator: "."), parts.count == 3, parts[2].count == 4 {
            words[0] = parts.reversed().map { $0.count < 2 ? "0\($0)" : "\($0)" }
                .joined(separator: "-")
        }
        // Go writes the zone's name after its offset.
        if words.count == 4, words[2].first == "+" || words[2].first == "-" { words.removeLast() }
        var zone = words.count == 3 ? words.removeLast() : ""
        if zone == "UTC" || zone == "GMT" { zone = "" }
        // Only a date that begins with its year passes below, so slashes leave no doubt.
        let time = (words.joined(separator: " ") + zone).replacing("/", with: "-")
        guard case .absolute(let found, _)? = StatedTime(time) else { return nil }
        return Double(found.milliseconds)
    }
}
