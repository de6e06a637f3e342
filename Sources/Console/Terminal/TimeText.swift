// TimeText.swift - reads the times that the admin interface writes and that operators type.
//
// Standard  RFC 3339 §5.6, §5.7.

import Primitives
import Settings

extension Terminal {
    /// Milliseconds before now, of `12h` or of a time: `2026-03-02T22:00:00+01:00`, or as tables
    /// print it, also without its seconds or its time of day. Without an offset it is UTC.
    func age(_ text: String, option: String = "--since") throws(CommandFailure) -> Int64 {
        if let duration = Quantity.duration(text) { return duration.inMilliseconds }
        let now = self.now()
        guard let time = milliseconds(ofTyped: text), time <= now else {
            throw CommandFailure(
                .usage,
                "\(option) takes an age such as 12h, or a past time such as 2026-03-02T22:00:00Z")
        }
        return now - time
    }
}

/// Milliseconds since 1970 of a time that may lack its offset, seconds or time of day.
func milliseconds(ofTyped text: String) -> Int64? {
    let whole = text.uppercased().replacing(" ", with: "T")
    let end = whole.dropFirst(10).firstIndex { "Z+-".contains($0) } ?? whole.endIndex
    let (start, offset) = (String(whole[..<end]), String(whole[end...]))
    let rest = [10: "T00:00:00", 16: ":00"][start.count] ?? ""
    return milliseconds(ofRFC3339: start + rest + (offset.isEmpty ? "Z" : offset))
}

/// Milliseconds since 1970 of `2026-03-02T17:04:05.678Z`; nil: not such a time.
func milliseconds(ofRFC3339 text: String) -> Int64? { WallTime(rfc3339: text)?.milliseconds }
