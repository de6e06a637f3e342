// AliasFile.swift - reads a file like /etc/aliases, and the files that it includes.
//
// Never     runs a command or writes a file: such a target is a fault of its rule.
// Standard  aliases(5). A name may also be an address, or `*@` and a domain.

import MemoryFiles
import Primitives

package struct AliasFile {
    private static let includePrefix = ":include:"

    private struct Line {
        let place: Place
        var text: String
    }

    /// In the file's order, but those with a `*` last.
    package private(set) var rules: [AliasRule] = []
    /// Lines that are no aliases, and second lines for one name.
    package private(set) var faults: [SettingsFault] = []
    package private(set) var repeated: [SettingsFault] = []
    /// False if an included file could not be read.
    package private(set) var isComplete = true

    private let files: FileAccess
    private let mayInclude: Bool
    private var included: [String: Result<[Line], FileAccess.Failure>] = [:]

    /// - Parameters:
    ///   - domains: where names without a domain apply; "" stands for the name alone.
    ///   - hasOnlyNames: aliases for addresses are left out.
    package init(
        _ path: String, domains: [String], hasOnlyNames: Bool = false, files: FileAccess
    ) throws(FileAccess.Failure) {
        // Whoever may change the cluster's settings must not thereby read the nodes' files.
        (self.files, self.mayInclude) = (files, MemoryFile.named(path) == nil)
        var places: [String: Place] = [:]
        var wide: [AliasRule] = []
        for line in try self.lines(of: path, joinsIndented: true) {
            let parts = Self.split(line.text, at: ":", maxSplits: 1)
            let name = Self.unquoted(parts[0]).lowercased()
            guard parts.count == 2, let patterns = Self.patterns(name, domains) else {
                let isWide = name.hasPrefix("@") || name.contains("*")
                let example = isWide ? "*@example.com" : "root"
                self.faults.append(
                    line.place.fault(
                        "the line is no alias", "write it like \(example): ann@example.org"))
                continue
            }
            if let first = places[name] {
                self.repeated.append(
                    line.place.fault("line \(first.line) has \(name) already", "remove one"))
                continue
            }
            places[name] = line.place
            if hasOnlyNames, name.contains("@") { continue }
            var rule = AliasRule(at: line.place, mainFile: "")
            rule.patterns = patterns
            var walk = (open: [String](), done: Set<String>())
            self.add([Line(place: line.place, text: parts[1])], of: name, to: &rule, &walk)
            if rule.targets.isEmpty, rule.faults.isEmpty {
                rule.faults.append(line.place.fault("\(name) has no target", "add an address"))
            }
            if name.contains("*") { wide.append(rule) } else { self.rules.append(rule) }
        }
        self.rules += wide
    }

    private static func patterns(_ name: String, _ domains: [String]) -> [AddressPattern]? {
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
        _ lines: [Line], of name: String, to rule: inout AliasRule, _ includes: inout Includes
    ) {
        for line in lines {
            for target in Self.split(line.text, at: ",") where !target.isEmpty {
                let bare = Self.unquoted(target)
                do throws(ValueFault) {
                    guard bare.lowercased().hasPrefix(Self.includePrefix) else {
                        rule.targets += try Self.targets(target)
                        continue
                    }
                    let file = SavedText.trimmed(bare.dropFirst(Self.includePrefix.count))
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
        guard self.mayInclude else {
            throw ValueFault(
                what: "a file that the cluster keeps cannot include \(file)",
                remedy: "write its addresses here")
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
                try self.lines(of: file, joinsIndented: false)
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
            throw ValueFault(what: "\(file) \(error.text)", remedy: "make it readable")
        }
    }

    /// Words without a display name are separate targets, also where the comma is missing.
    private static func targets(_ text: String) throws(ValueFault) -> [AliasRule.Target] {
        let bare = Self.unquoted(text)
        if bare == "/dev/null" { return [.discard] }
        if bare.hasPrefix("|") || bare.hasPrefix("/") {
            throw ValueFault(
                what: "\(bare) is refused", remedy: "use an address instead of a pipe or file")
        }
        let isLast = text.hasPrefix("\\")
        var rest = text.dropFirst(isLast ? 1 : 0)
        if let open = rest.lastIndex(of: "<"), let close = rest[open...].firstIndex(of: ">") {
            rest = rest[open..<close].dropFirst()
        }
        // A group (RFC 5322 §3.4) has a name before its first member, and ends with a semicolon.
        if !rest.contains("[") { rest = Self.split(String(rest), at: ":").last?[...] ?? rest }
        if rest.last == ";" { rest.removeLast() }
        let words = Self.split(String(rest), at: " ").map { $0.prefix { $0 != "(" } }
        return try words.filter { !$0.isEmpty }.map { word throws(ValueFault) in
            guard let template = AddressTemplate(Self.unquoted(String(word))),
                !template.hasGroupInDomain
            else {
                throw ValueFault(
                    what: "\"\(text)\" is not an address", remedy: "write it like ann@example.org")
            }
            return isLast ? .last(template) : .address(template)
        }
    }
}

// MARK: The file's syntax

extension AliasFile {
    private func lines(of path: String, joinsIndented: Bool) throws(FileAccess.Failure) -> [Line] {
        let text = SavedText.readLeniently(try self.files.read(path))
        let name = MemoryFile.path(of: path)
        var lines: [Line] = []
        let all = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, line) in all.enumerated() {
            let content = Self.withoutComment(line)
            if content.isEmpty { continue }
            if joinsIndented, line.first?.isWhitespace == true, !lines.isEmpty {
                lines[lines.count - 1].text += " " + content
            } else {
                lines.append(Line(place: Place(file: name, line: index + 1), text: content))
            }
        }
        return lines
    }

    /// A comment begins with `#` at the start of a word, outside quotes.
    private static func withoutComment(_ line: Substring) -> String {
        var (isQuoted, startsWord) = (false, true)
        return SavedText.trimmed(
            line.prefix { letter in
                if letter == "\"" { isQuoted.toggle() }
                defer { startsWord = letter.isWhitespace }
                return letter != "#" || isQuoted || !startsWord
            })
    }

    /// Splits outside quotes and parentheses. A space stands for any white space.
    private static func split(
        _ text: String, at separator: Character, maxSplits: Int = .max
    ) -> [String] {
        var closing: Character?
        return text.split(maxSplits: maxSplits, omittingEmptySubsequences: false) { letter in
            if closing == nil {
                closing = letter == "\"" ? "\"" : letter == "(" ? ")" : nil
                return letter == separator || separator == " " && letter.isWhitespace
            }
            if letter == closing { closing = nil }
            return false
        }.map(SavedText.trimmed)
    }

    private static func unquoted(_ text: String) -> String {
        text.hasPrefix("\"") && text.hasSuffix("\"") ? String(text.dropFirst().dropLast()) : text
    }
}
