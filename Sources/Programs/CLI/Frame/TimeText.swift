// TimeText.swift - reads the times that the admin interface writes and that operators type.
//
// Standard  RFC 3339 §5.6, §5.7.

import CommandIO
import Primitives
import Settings

extension Terminal {
    /// Milliseconds before now, of a `StatedTime`.
    func age(_ text: String, option: String = "--since") throws(CommandFailure) -> Int64 {
        let now = self.wallTime
        guard let time = StatedTime(text)?.time(at: now), time <= now else {
            throw CommandFailure(
                .usage,
                "\(option) takes an age such as 12h, or a past time such as 2026-03-02T22:00:00Z")
        }
        return now.milliseconds - time.milliseconds
    }
}

/// Milliseconds since 1970 of `2026-03-02T17:04:05.678Z`; nil: not such a time.
func milliseconds(ofRFC3339 text: String) -> Int64? { WallTime(rfc3339: text)?.milliseconds }
