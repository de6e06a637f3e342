// Human.swift - numbers and untrusted text, as people read them.

import Primitives

/// Numbers and texts as people read them.
package enum Human {
    /// "1,234,567".
    package static func count(_ value: some BinaryInteger) -> String {
        let digits = String(value.magnitude)
        var text = ""
        for (index, digit) in digits.enumerated() {
            if index > 0 && (digits.count - index) % 3 == 0 { text += "," }
            text.append(digit)
        }
        return value < 0 ? "-" + text : text
    }

    /// "48 KB": three digits at most, by thousands.
    package static func bytes(_ value: UInt64) -> String {
        var rest = Double(value)
        for unit in ["B", "KB", "MB", "GB", "TB"] {
            if rest < 999.5 || unit == "TB" { return Self.number(rest, unit == "B") + " " + unit }
            rest /= 1000
        }
        return "\(value) B"
    }

    private static func number(_ value: Double, _ isWhole: Bool) -> String {
        if isWhole || value >= 9.95 { return String(Int64(value.rounded())) }
        let tenths = Int64((value * 10).rounded())
        return "\(tenths / 10).\(tenths % 10)"
    }

    /// "3h 2m": two units at most; "now" for nothing.
    package static func span(milliseconds: Int64) -> String {
        milliseconds < 1000 ? "now" : Duration.milliseconds(milliseconds).roughText
    }

    /// One digit behind the point under 10.
    package static func rate(_ value: Double) -> String {
        value >= 10 || value == 0 ? "\(Int64(value.rounded()))/s" : Self.number(value, false) + "/s"
    }

    /// Replaces control characters in untrusted text, so it is safe to print; cuts it at `limit`.
    package static func safe(_ text: String, limit: Int = .max) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            result.unicodeScalars.append(scalar.isControlling ? "?" : scalar)
        }
        return result.count > limit ? result.prefix(limit - 1) + "…" : result
    }

    /// Makes each line safe to print, and ends it.
    package static func lines(_ lines: [String]) -> String {
        lines.map { Self.safe($0) + "\n" }.joined()
    }

    /// "0.13%", of 0.0013.
    package static func percent(_ share: Double) -> String {
        let hundredths = Int64(min(max(share, 0), 1e9) * 10_000 + 0.5)
        return "\(hundredths / 100).\(hundredths / 10 % 10)\(hundredths % 10)%"
    }

    /// The form of a noun that follows `count`. Unless `many` says otherwise, the plural adds an s.
    package static func plural(_ count: some BinaryInteger, _ one: String, _ many: String? = nil)
        -> String
    {
        count == 1 ? one : many ?? one + "s"
    }
}

extension [String] {
    /// Applies `Human.safe` to each text.
    package var safeToPrint: [String] { self.map { Human.safe($0) } }
}

extension StringProtocol {
    package var withoutBrackets: String { String(self).filter { $0 != "[" && $0 != "]" } }
}
