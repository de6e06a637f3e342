// SettingsFaults.swift - everything that is wrong with a settings file, told in one run.

/// One fault or warning, with what to do about it.
package struct SettingsFault: Error, Hashable, Sendable, CustomStringConvertible {
    /// A file of posthouse.d; nil: the main settings file.
    package var file: String?
    /// Counts from 1; 0: the file as a whole.
    package var line: Int
    package var what: String
    package var remedy: String
    /// Set in a warning that would be a fault, if the cluster did not store this file already.
    package var storedFile: String?

    package init(file: String? = nil, line: Int, what: String, remedy: String) {
        self.file = file
        self.line = line
        self.what = what.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
            .map { $0.contains("://") ? hidingPassword(in: $0) : $0 }.joined(separator: " ")
        self.remedy = remedy
    }

    /// Returns the fault as a warning. A version that a release has stored must load in all later
    /// ones, even if they read its files more strictly.
    func tolerated(in storedFile: String?) -> Self {
        var warning = self
        warning.storedFile = storedFile
        return warning
    }

    /// `what; remedy`.
    package var description: String { "\(self.what); \(self.remedy)" }

    /// One line for people: `file:line: note what; remedy`.
    package func text(in path: String, note: String = "") -> String {
        "\(self.file ?? path)\(self.line > 0 ? ":\(self.line)" : ""): \(note)\(self)"
    }
}

/// The faults of the settings, ordered by file and line; at least one.
package struct SettingsFaults: Error, Hashable, Sendable, CustomStringConvertible {
    package var path: String
    package var faults: [SettingsFault]

    package init(path: String, faults: [SettingsFault]) {
        self.path = path
        self.faults = faults.enumerated()
            .sorted {
                ($0.element.file ?? "", $0.element.line, $0.offset) < (
                    $1.element.file ?? "", $1.element.line, $1.offset
                )
            }
            .map(\.element)
    }

    /// One line for each fault: `file:line: what; remedy`.
    package var description: String {
        self.faults.map { $0.text(in: self.path) }.joined(separator: "\n")
    }
}

/// What is wrong with one value, before its place is known.
package struct ValueFault: Error, Equatable {
    package var what: String
    package var remedy: String

    /// `"text" is not a URL` becomes `the value is not a URL`.
    package var whatWithoutValue: String {
        guard let end = self.what.ranges(of: "\" is not ").last else { return self.what }
        return "the value is not \(self.what[end.upperBound...])"
    }
}
