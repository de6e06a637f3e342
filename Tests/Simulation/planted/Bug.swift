// Bug.swift - a mistake that somebody could make, as a change of the text.

/// One place that is changed. `find` must occur there exactly once.
struct Edit {
    /// `TARGET/NAME.swift`, without the folders above the target and within it.
    let file: String
    let find: String
    let replace: String

    init(_ file: String, _ find: String, _ replace: String) {
        self.file = file
        self.find = find
        self.replace = replace
    }

    /// In `replace`: a Boolean that is true while the environment's PLANTED_BUG names this bug.
    static let switchWord = "PLANTED"

    /// With the bug switched on, the expression has another value.
    init(_ file: String, value: String, becomes wrong: String) {
        self.init(file, value, "(\(Self.switchWord) ? \(wrong) : \(value))")
    }

    /// With the bug switched on, another statement runs, or none.
    init(_ file: String, statement: String, becomes wrong: String = "") {
        self.init(file, statement, "if \(Self.switchWord) { \(wrong) } else { \(statement) }")
    }
}

/// A mistake, and why it is one.
struct Bug {
    let name: String
    let why: String
    let edits: [Edit]
    /// What the checker needs in order to reach the mistake.
    let options: [String]

    init(_ name: String, _ why: String, options: [String] = [], _ edits: Edit...) {
        self.name = name
        self.why = why
        self.edits = edits
        self.options = options
    }
}
