// ColumnRules.swift - what the operator has said about the columns of an export.

package import CommandIO
import Primitives

package struct ColumnRules {
    /// A longer value is free text, and no state.
    static let wordBytesMax = 60
    /// Stands for every date.
    static let date = "date"

    /// The titles or numbers of the columns with the addresses. If empty, the titles decide.
    let addresses: [String]
    /// By normalized title: the values that stop mail. Without any, the column decides nothing.
    private(set) var stopping: [String: Set<String>] = [:]

    /// - Parameter conditions: each is `TITLE=VALUE`.
    package init(addresses: [String], stopIf conditions: [String], ignoring ignored: [String])
        throws(CommandFailure)
    {
        self.addresses = addresses
        for title in ignored { self.add(title, stopping: []) }
        for condition in conditions {
            guard let sign = condition.lastIndex(of: "=") else {
                throw CommandFailure(.usage, "--stop-if takes TITLE=VALUE")
            }
            let value = SavedText.trimmed(condition[sign...].dropFirst())
            self.add(String(condition[..<sign]), stopping: [Self.kind(of: value)])
        }
    }

    mutating func add(_ title: String, stopping kinds: [String]) {
        self.stopping[ExportField.normalized(title), default: []].formUnion(kinds)
    }

    func rule(for title: String) -> (name: String, stopping: Set<String>)? {
        guard !self.stopping.isEmpty else { return nil }
        let name = ExportField.normalized(title)
        return self.stopping[name].map { (name, $0) }
    }

    /// Whether a column such as "Accepts Marketing" selects rows.
    var selectsByConsent: Bool {
        self.stopping.contains { !$0.value.isEmpty && Self.isAboutConsent($0.key) }
    }

    /// - Parameter name: a normalized title.
    static func isAboutConsent(_ name: String) -> Bool {
        let words = ["marketing", "newsletter", "subscri", "optin", "optout", "opted", "consent"]
        return words.contains { name.contains($0) }
            && !["bounce", "spam", "complain"].contains { name.contains($0) }
    }

    /// Whether the column may say that an address gets no more mail.
    ///
    /// - Parameter name: a normalized title.
    static func isAboutStopping(_ name: String) -> Bool {
        let words = [
            "suppress", "bounce", "complain", "spam", "block", "blacklist", "unsub", "optout",
            "optedout", "donot",
        ]
        return words.contains { name.contains($0) }
    }

    /// Whether the column may say why an address is listed, or for which mail.
    ///
    /// - Parameter name: a normalized title.
    static func mayStateCause(_ name: String) -> Bool {
        let words = [
            "type", "kind", "category", "scope", "source", "reason", "cause", "status",
            "transactional",
        ]
        return words.contains { name.contains($0) } || Self.isAboutStopping(name)
            || Self.isAboutConsent(name)
    }

    /// The same for values that mean the same.
    static func kind(of value: String) -> String {
        let lower = value.lowercased()
        if lower == "null" || lower == "\\n" || ExportTime.isZero(value) { return "" }
        return ExportTime.looksLikeDate(value) ? Self.date : lower
    }
}
