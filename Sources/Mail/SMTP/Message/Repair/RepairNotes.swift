// RepairNotes.swift - what was wrong with a message's form, and whether it was repaired.

/// For the log line of an accepted message.
package struct RepairNotes: Equatable, Sendable {
    package struct Flaws: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let emptyLine = Flaws(rawValue: 1)
        package static let fold = Flaws(rawValue: 2)
        package static let name = Flaws(rawValue: 4)
        package static let domain = Flaws(rawValue: 8)
        package static let longLine = Flaws(rawValue: 16)
        /// NUL, or a byte above 127 where `RepairGoal` allows none.
        package static let bytes = Flaws(rawValue: 32)
        package static let repeatedField = Flaws(rawValue: 64)
        package static let authorWithoutAddress = Flaws(rawValue: 128)

        fileprivate var text: String? {
            guard !self.isEmpty else { return nil }
            let names: [(flaw: Flaws, text: String)] = [
                (.emptyLine, "missing empty line"), (.fold, "broken fold"),
                (.name, "unquoted name"), (.domain, "domain in Unicode"),
                (.longLine, "line longer than 998 bytes"), (.bytes, "8-bit text"),
                (.repeatedField, "repeated field"),
                (.authorWithoutAddress, "From without an address"),
            ]
            return names.filter { self.contains($0.flaw) }.map(\.text).joined(separator: ", ")
        }
    }

    package var done = Flaws()
    package var left = Flaws()
    /// Something was left because the sender has signed it.
    package var isSigned = false

    package init() {}

    package mutating func add(_ other: RepairNotes) {
        self.done.formUnion(other.done)
        self.left.formUnion(other.left)
        self.isSigned = self.isSigned || other.isSigned
    }

    /// Records that a signature forbids all that was meant to be done.
    mutating func withdraw() {
        self.left.formUnion(self.done)
        self.done = []
        self.isSigned = !self.left.isEmpty
    }

    package var doneText: String? { self.done.text }

    package var leftText: String? {
        let reason =
            self.isSigned ? "the sender has signed it" : "a repair would change its meaning"
        return self.left.text.map { "\($0): \(reason)" }
    }
}
