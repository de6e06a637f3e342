// CaseFolding.swift - how a filter compares texts without regard to case.
//
// Why       the standard library's tables change with the Unicode version of the runtime. Two nodes
//           could then disagree on whether a standing rule names a message.
// Standard  Unicode's Case Pair Stability policy: two existing characters never become a pair of
//           upper and lower case, and never cease to be one.

enum CaseFolding {
    /// By the tables of this program. For listings, and for entries of older feature levels.
    case runtime
    /// By the case pairs of one fixed Unicode version, byte for byte.
    case stable

    private static let unicodeVersion = 14

    /// The folding for a log entry of this feature level.
    init(level: UInt8) { self = level >= FeatureLevel.stableCase ? .stable : .runtime }

    func lower(_ text: String) -> String {
        guard self == .stable, text.utf8.contains(where: { $0 >= 0x80 }) else {
            return text.lowercased()
        }
        return String(String.UnicodeScalarView(text.unicodeScalars.map(Self.lower)))
    }

    /// - Parameter wanted: a result of `lower`.
    func matches(_ text: String, _ wanted: String) -> Bool {
        let own = self.lower(text)
        return self == .stable ? own.utf8.elementsEqual(wanted.utf8) : own == wanted
    }

    /// - Parameter wanted: a result of `lower`.
    func matches(_ text: String, suffix wanted: String) -> Bool {
        let own = self.lower(text)
        guard self == .stable else { return own.hasSuffix(wanted) }
        return own.utf8.suffix(wanted.utf8.count).elementsEqual(wanted.utf8)
    }

    private static func lower(_ scalar: Unicode.Scalar) -> Unicode.Scalar {
        let mapped = scalar.properties.lowercaseMapping.unicodeScalars
        guard mapped.count == 1, let lower = mapped.first, Self.isOld(scalar), Self.isOld(lower),
            lower.properties.uppercaseMapping.unicodeScalars.elementsEqual([scalar])
        else { return scalar }
        return lower
    }

    static func isOld(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.age.map { $0.major <= Self.unicodeVersion } ?? false
    }
}
