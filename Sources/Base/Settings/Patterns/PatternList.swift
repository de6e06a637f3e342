// PatternList.swift - a setting that lists patterns, in the settings file or in a file of its own.
//
// Takes     `from = […]` and `from_file = "…"`; "!" before a pattern makes it an exception.
// Gives     the entries with their lines, and whether an address is in the list.
// See       Docs/Guides/Rules.md#patterns.
// Build     `@_semantics` compiles a generic function once, and not for each type that uses it.

import MemoryFiles
import Primitives

package struct PatternList<Pattern: RulePattern>: Hashable, Sendable {
    package struct Entry: Hashable, Sendable, CustomStringConvertible {
        package let pattern: Pattern
        /// What it matches is not in the list, wherever it stands.
        package let isException: Bool
        /// In the list's file; 0 for an entry of the settings file.
        package let line: Int

        package init(parsing text: String, line: Int = 0) throws(PatternFault) {
            self.isException = text.utf8.first == UInt8(ascii: "!")
            self.pattern = try Pattern(parsing: self.isException ? String(text.dropFirst()) : text)
            self.line = line
        }

        package var description: String { "\(self.isException ? "!" : "")\(self.pattern)" }
    }

    /// Those of the settings file, then those of `file`.
    package var entries: [Entry] = []
    /// "": none.
    package var file = ""

    package init() {}

    /// A list that is not stated is no condition. One whose file is empty matches nothing.
    package var isStated: Bool { !self.entries.isEmpty || !self.file.isEmpty }

    /// Whether it matches all but its exceptions, since it has nothing else. A list with a file
    /// never does: it must not turn round when the file is emptied.
    package var isOpen: Bool { self.file.isEmpty && self.entries.allSatisfy(\.isException) }

    /// "blocked.txt:17"; nil for an entry of the settings file.
    package func place(of entry: Entry) -> String? {
        entry.line == 0 ? nil : "\(MemoryFile.path(of: self.file)):\(entry.line)"
    }

    fileprivate var written: [Entry] {
        get { self.entries.filter { $0.line == 0 } }
        set { self.entries = newValue }
    }
}

/// A list, made ready for look-ups whose cost does not grow with it.
package struct PatternSet<Pattern: RulePattern>: Sendable {
    package let list: PatternList<Pattern>
    private let isOpen: Bool
    private let hasExceptions: Bool
    /// Nil for a list so short that trying each entry is as fast.
    private var indexes: (members: PatternIndex<Pattern>, exceptions: PatternIndex<Pattern>)?

    package init(_ list: PatternList<Pattern>) {
        (self.list, self.isOpen) = (list, list.isOpen)
        self.hasExceptions = list.entries.contains(where: \.isException)
        guard list.entries.count > 4 else { return }
        var (members, exceptions) = (PatternIndex<Pattern>(), PatternIndex<Pattern>())
        for (index, entry) in list.entries.enumerated() {
            if entry.isException {
                exceptions.add(entry.pattern, rule: index)
            } else {
                members.add(entry.pattern, rule: index)
            }
        }
        self.indexes = (members, exceptions)
    }

    /// True for a list that is not stated.
    ///
    /// - Parameter subject: nil if the client has no such thing, as a user. It matches no entry.
    package func contains(_ subject: Pattern?) -> Bool {
        guard let subject else { return self.isOpen }
        return self.contains(subject, unlessExcepting: subject)
    }

    /// Compares the exceptions with `other`, and all other entries with `subject`.
    func contains(_ subject: Pattern, unlessExcepting other: Pattern) -> Bool {
        (self.isOpen || self.entry(for: subject) != nil)
            && (!self.hasExceptions || self.entry(for: other, isException: true) == nil)
    }

    /// Whether it contains all that one entry of another list matches. False if that is unclear.
    func covers(_ pattern: Pattern, of other: PatternList<Pattern>) -> Bool {
        self.hasExceptions ? self.list == other : self.contains(pattern)
    }

    func covers(_ other: PatternList<Pattern>) -> Bool {
        guard self.list.isStated else { return true }
        guard !self.hasExceptions, !other.isOpen else { return self.list == other }
        return other.entries.allSatisfy { $0.isException || self.contains($0.pattern) }
    }

    /// The line of the list's file that matches; nil if none does.
    package func place(of subject: Pattern?) -> String? {
        guard let subject, !self.list.file.isEmpty else { return nil }
        return self.entry(for: subject).flatMap(self.list.place)
    }

    /// The first entry that matches.
    package func entry(
        for subject: Pattern, isException: Bool = false
    ) -> PatternList<Pattern>.Entry? {
        guard let (members, exceptions) = self.indexes else {
            return self.list.entries.first {
                $0.isException == isException && $0.pattern.covers(subject)
            }
        }
        return (isException ? exceptions : members).first(subject).map { self.list.entries[$0] }
    }
}

/// The limits of one list.
package enum PatternLimit {
    package static let entries = 1_000_000
    /// At most this many faults are reported for one file.
    static let faults = 10
}

extension Kind {
    /// One pattern.
    static func pattern(like example: String) -> Kind where Value: RulePattern {
        Self.parsed("pattern", like: example) { text throws(PatternFault) in
            try Value(parsing: text)
        }
    }

    fileprivate static func parsed(
        _ name: String, like example: String,
        _ read: @escaping @Sendable (String) throws(PatternFault) -> Value
    ) -> Kind where Value: CustomStringConvertible {
        let plain = Kind<String>.plain(name, like: example)
        return Kind(
            name: name,
            parse: { node throws(ValueFault) in
                let text = try plain.parse(node)
                do throws(PatternFault) {
                    return try read(text)
                } catch {
                    throw ValueFault(what: error.what, remedy: error.remedy)
                }
            }, print: { plain.print($0.description) })
    }
}

extension Key {
    /// The keys `NAME` and `NAME_file` of one list. `Check.load` reads the file.
    ///
    /// - Parameter example: one entry, as TOML.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    static func patterns<Pattern>(
        _ name: String, _ path: any WritableKeyPath<Table, PatternList<Pattern>> & Sendable,
        example: String, _ text: String
    ) -> [Key] {
        typealias Entry = PatternList<Pattern>.Entry
        let entry = Kind<Entry>.parsed("pattern", like: example) { text throws(PatternFault) in
            try Entry(parsing: text)
        }
        let entries = Kind<[Entry]>.list(
            of: entry, limit: PatternLimit.entries, name: "list of \(Pattern.pluralName)")
        var list = Key(
            name, Kind(name: entries.name, parse: { _ in .init() }, print: { _ in "[]" }), path,
            text)
        var file = list
        list.print = { entries.print($0[keyPath: path].written) }
        list.read = { node, table throws(ValueFault) in
            table[keyPath: path].written = try entries.parse(node)
        }
        let kind = Kind<String>.file
        (file.name, file.kind, file.content) = ("\(name)_file", kind.name, kind.content)
        (file.preset, file.example) = ("\"\"", nil)
        file.text = "A file with additional entries for `\(name)`, one per line."
        file.print = { kind.print($0[keyPath: path].file) }
        file.read = { node, table throws(ValueFault) in
            table[keyPath: path].file = try kind.parse(node)
        }
        // An empty list is a fault, so the example file shows a value instead.
        return [list.shown(as: "[\(example)]"), file]
    }
}

extension Check {
    /// Adds the entries of the list's file.
    ///
    /// - Parameter path: of the list's key, as "access[2].from".
    mutating func load<Pattern>(_ list: inout PatternList<Pattern>, _ path: String) {
        guard !list.file.isEmpty, let text = self.text(list.file, "\(path)_file") else { return }
        var faults: [SettingsFault] = []
        var doubts: [SettingsFault] = []
        for line in SavedText.entries(of: text, comments: .atWordStart)
        where faults.count < PatternLimit.faults {
            let flaw = SavedText.flaw(in: line.text).map {
                Place(of: line, in: list.file).fault("the entry \($0.what)", $0.remedy)
            }
            do {
                list.entries.append(try .init(parsing: line.text, line: line.number))
                if let flaw { doubts.append(flaw) }
            } catch {
                let fault = flaw ?? Place(of: line, in: list.file).fault(error.what, error.remedy)
                if MemoryFile.named(list.file) != nil, Self.mayBeStored(line, as: Pattern.self) {
                    doubts.append(fault.tolerated(in: fault.file))
                } else {
                    faults.append(fault)
                }
            }
        }
        self.faults += faults
        self.warnings += doubts.prefix(PatternLimit.faults)
        guard list.entries.count > PatternLimit.entries else { return }
        self.fault(
            "\(path)_file", "\(list.entries.count) entries, \(PatternLimit.entries) are allowed",
            "shorten \(MemoryFile.path(of: list.file))")
    }

    /// A stored list may have an invisible character before `@example.org`. That entry never
    /// matches, but the version must still load.
    private static func mayBeStored<Pattern: RulePattern>(
        _ line: SavedText.Line, as _: Pattern.Type
    ) -> Bool {
        guard let margin = line.margin, !margin.isASCII else { return false }
        // The caller reports the line.
        return (try? Pattern(parsing: "\(margin)\(line.text)")) != nil
    }
}
