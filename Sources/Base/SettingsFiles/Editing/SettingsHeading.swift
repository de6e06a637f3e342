// SettingsHeading.swift - the comment by which a file from `config show` names its version.
//
// The line is `# Version 4, stored 2026-03-01 09:30:00 UTC by anna.` Its time tells a version of
// this cluster from the version with the same number in another cluster. A further sentence
// asks the node to check the file's age. An export has none.

package struct SettingsHeading: Equatable, Sendable {
    /// The sentences that may end the line.
    package enum AgeCheck: String, CaseIterable, Sendable {
        /// From `config show`. Without the line, the file can be applied any number of times.
        case copy = " Delete this line if the file is your master copy."
        /// From `config edit`. The text is applied once.
        case draft = " Keep this line while you edit."
    }

    private static let opening = "# Version "

    package let version: UInt64
    private let time: String
    /// The check for an outdated file, or nil if the file is never refused as outdated.
    package let ageCheck: AgeCheck?

    /// - Parameter time: when the version was stored, in the form of RFC 3339.
    package init(version: UInt64, time: String, ageCheck: AgeCheck? = nil) {
        self.version = version
        self.ageCheck = ageCheck
        self.time = String(time.prefix(19).replacing("T", with: " "))
    }

    /// Finds the first heading that asks for the check, on any line of the text.
    package init?(in text: String) {
        let headings = text.split(separator: "\n").compactMap { Self(line: $0) }
        guard let found = headings.first(where: { $0.ageCheck != nil }) else { return nil }
        self = found
    }

    private init?(line: Substring) {
        guard line.hasPrefix(Self.opening) else { return nil }
        let parts = line.dropFirst(Self.opening.count).split(separator: ", stored ", maxSplits: 1)
        guard parts.count == 2, let version = UInt64(parts[0]),
            parts[1].dropFirst(19).hasPrefix(" UTC by ")
        else { return nil }
        let ageCheck = AgeCheck.allCases.first { line.contains($0.rawValue) }
        self.init(version: version, time: String(parts[1]), ageCheck: ageCheck)
    }

    package func line(by author: String) -> String {
        let end = self.ageCheck?.rawValue ?? ""
        return "\(Self.opening)\(self.version), stored \(self.time) UTC by \(author).\(end)\n"
    }

    static func removed(from text: String) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false)
            .filter { Self(line: $0) == nil }.joined(separator: "\n")
    }
}
