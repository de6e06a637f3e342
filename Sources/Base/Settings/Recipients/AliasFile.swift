// AliasFile.swift - reads a file like /etc/aliases, and the files that it includes.
//
// Never     runs a command or writes a file: such a target is a fault of its rule.
// Standard  aliases(5). A name may also be an address, or `*@` and a domain.
// See       AliasLine for continued lines, and AliasTargets for display names and groups.

import MemoryFiles
import Primitives

package struct AliasFile {
    /// In the file's order, but those with a `*` last.
    package private(set) var rules: [AliasRule] = []
    /// Lines that are no aliases.
    package private(set) var faults: [SettingsFault] = []
    /// Second lines for one name, and lines that may not mean what their author sees.
    package private(set) var warnings: [SettingsFault] = []
    /// False if an included file could not be read.
    package private(set) var isComplete = true

    private let files: FileAccess
    /// The value is nil unless the cluster stores the file.
    private let stored: MemoryFile?
    private var included: [String: Result<[AliasLine], FileAccess.Failure>] = [:]

    private var isStored: Bool { self.stored != nil }

    package var includedPaths: [String] { self.included.keys.sorted() }

    /// - Parameters:
    ///   - domains: where names without a domain apply; "" stands for the name alone.
    ///   - hasOnlyNames: aliases for addresses are left out.
    package init(
        _ path: String, domains: [String], hasOnlyNames: Bool = false, files: FileAccess
    ) throws(FileAccess.Failure) {
        self.files = files
        self.stored = MemoryFile.named(path)
        var places: [String: Place] = [:]
        var wide: [AliasRule] = []
        for line in try AliasLine.aliases(in: path, files) {
            let parts = AliasSyntax.split(line.text, at: ":", maxSplits: 1)
            let name = AliasSyntax.unquoted(parts[0]).lowercased()
            self.warnings += line.warnings
            if let flaw = SavedText.flaw(in: name) {
                self.warnings.append(line.place.fault("the name \(flaw.what)", flaw.remedy))
            }
            guard parts.count == 2, let patterns = Self.patterns(name, domains) else {
                let isWide = name.hasPrefix("@") || name.contains("*")
                let example = isWide ? "*@example.com" : "root"
                let fault = line.place.fault(
                    "the line \(SavedText.flaw(in: line.text)?.what ?? "is no alias")",
                    "write it like \(example): ann@example.org")
                if self.isStored, line.isRepaired {
                    self.warnings.append(fault.tolerated(in: fault.file))
                } else {
                    self.faults.append(fault)
                }
                continue
            }
            if let first = places[name] {
                self.warnings.append(
                    line.place.fault("line \(first.line) has \(name) already", "remove one"))
                continue
            }
            places[name] = line.place
            if hasOnlyNames, name.contains("@") { continue }
            var rule = AliasRule(at: line.place, mainFile: "")
            rule.patterns = patterns
            rule.toleratesFaults = self.isStored && line.isRepaired
            var walk = (open: [String](), done: Set<String>())
            self.add([AliasLine(place: line.place, text: parts[1])], of: name, to: &rule, &walk)
            if rule.targets.isEmpty, rule.faults.isEmpty {
                rule.faults.append(line.place.fault("\(name) has no target", "add an address"))
            }
            if name.contains("*") { wide.append(rule) } else { self.rules.append(rule) }
        }
        self.rules += wide
    }

    static func patterns(_ name: String, _ domains: [String]) -> [AddressPattern]? {
        guard !name.isEmpty else { return nil }
        guard name.contains("@") else {
            // Its writer means a wildcard, but it would match only itself.
            if name.contains("*") { return nil }
            return domains.map { AddressPattern(address: $0.isEmpty ? name : "\(name)@\($0)") }
        }
        // The caller reports the line.
        return (try? AddressPattern(parsing: name)).map { [$0] }
    }

    private typealias Includes = (open: [String], done: Set<String>)

    private mutating func add(
        _ lines: [AliasLine], of name: String, to rule: inout AliasRule, _ includes: inout Includes
    ) {
        for line in lines {
            let closesGroup = line.text.utf8.contains(UInt8(ascii: ";"))
            if AliasLine.hasInvisibleCharacters(line.text) { rule.toleratesFaults = self.isStored }
            for target in AliasSyntax.split(line.text, at: ",") where !target.isEmpty {
                let bare = AliasSyntax.unquoted(target)
                do throws(ValueFault) {
                    guard bare.lowercased().hasPrefix(AliasSyntax.includePrefix) else {
                        let read = try AliasTargets(target, closesGroup: closesGroup)
                        rule.targets += read.targets
                        self.warnings += read.doubts.map { line.place.fault($0.what, $0.remedy) }
                        if !read.doubts.isEmpty { rule.toleratesFaults = self.isStored }
                        continue
                    }
                    let file = SavedText.trimmed(bare.dropFirst(AliasSyntax.includePrefix.count))
                    try self.include(file, of: name, in: &rule, &includes)
                } catch {
                    rule.faults.append(line.place.fault(error.what, error.remedy))
                }
            }
        }
    }

    private mutating func include(
        _ file: String, of name: String, in rule: inout AliasRule, _ includes: inout Includes
    ) throws(ValueFault) {
        // Whoever may change the cluster's settings must not thereby read the nodes' files.
        guard let source = self.isStored ? self.stored?.included(file)?.name : file else {
            throw ValueFault(
                what: "a file that a command has stored cannot include \(file)",
                remedy: "write its addresses here, or move the [[alias]] to a node's settings file")
        }
        guard file.hasPrefix("/") else {
            throw ValueFault(what: ":include:\(file) is refused", remedy: "use an absolute path")
        }
        guard !includes.open.contains(file), includes.open.count < AliasTable.Limit.depth else {
            throw ValueFault(what: "aliases loop at \(file)", remedy: "remove this :include:")
        }
        guard includes.done.insert(file).inserted else { return }
        let lines =
            self.included[file]
            ?? Result { () throws(FileAccess.Failure) in
                try AliasLine.targets(in: source, self.files)
            }
        self.included[file] = lines
        do throws(FileAccess.Failure) {
            includes.open.append(file)
            defer { includes.open.removeLast() }
            self.add(try lines.get(), of: name, to: &rule, &includes)
        } catch {
            self.isComplete = false
            // The alias itself gets a copy, so that someone learns of the missed recipients.
            if let own = AddressTemplate(name) { rule.targets.append(.last(own)) }
            throw ValueFault(
                what: "\(file) \(error.text)",
                remedy: error == .tooLarge ? "divide it into several files" : "make it readable")
        }
    }
}
