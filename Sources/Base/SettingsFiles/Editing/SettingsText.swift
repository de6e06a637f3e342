// SettingsText.swift - edits the TOML text of the cluster's settings, and verifies each edit.
//
// A command must change a setting without destroying the operator's comments and layout. For
// example, `config set delivery.expire 3d` should replace only the "5d" in this line:
//
//     expire = "5d"  # agreed with the support team
//
// This type computes the wanted values, and lets `TextRewriter` replace the bytes that differ. It
// then parses the result. If the result does not have exactly the wanted values, it prints the
// values from scratch, and moves the comments to the end. A bug in the rewriter can therefore
// damage comments and layout, but cannot change a setting or leave a secret value in the text.
//
// The mechanism has three uses:
//
// - `config set`, `unset` and `add` edit the newest stored text, in the command.
// - A node that stores an operator's file replaces the file's secrets with references.
// - A node that receives values without a layout writes them into the newest stored text. This
//   applies to `setup`, `config refresh` and `config adopt`.
//
// The text must have LF line ends, as `SavedText` returns it. SettingsFragment has `config add`.

import MemoryFiles
import Primitives
package import Settings

package struct SettingsText {
    private static let movedCommentsHeading =
        "# Posthouse could not keep the layout of these settings, and has moved the comments here:"
    /// A command prints this note if `hasMovedComments` is true.
    package static let movedCommentsNote =
        "note: the layout of the settings cannot be kept, so their comments move to the end; "
        + "posthouse config edit lets you put them back"

    package internal(set) var text: String
    package private(set) var hasMovedComments = false
    /// The lists whose defaults a file has replaced. `add` does not bring those defaults back.
    package var replacedDefaults: Set<String> = []
    private(set) var values: RawNode
    let catalogue = CatalogueIndex()

    /// - Parameter name: the file's name, for error messages.
    package init(_ text: String, name: String = "cluster settings") throws(SettingsFaults) {
        self.text = text
        do {
            self.values = .table(try SettingsParser.document(text, file: nil).entries)
        } catch {
            throw SettingsFaults(path: name, faults: [error])
        }
    }

    /// Gives one setting a new value.
    ///
    /// - Parameters:
    ///   - typed: the value as a person types it in a shell. A string needs no quotes, and the
    ///     entries of a list may be separated by commas.
    ///   - folder: the absolute path from which a relative path is resolved.
    package mutating func set(
        _ key: SettingKey, to typed: String, folder: String
    ) throws(SettingKey.Fault) {
        guard let setting = key.setting else { throw key.faultOfTable }
        var value = try key.value(typed: typed)
        if setting.content == .file { value = Self.resolving(value, in: folder) }
        let path = try key.path(in: self.values)
        var values = self.values
        if setting.name == "via", let route = values[Array(path.dropLast())],
            Self.hasLogin(route), Self.host(of: route["via"]) != Self.host(of: value)
        {
            throw SettingKey.Fault(
                kind: .badValue,
                message: "this route has a login, which the new host must not get. Give the route "
                    + "with its new login to posthouse config add, or use posthouse config edit")
        }
        values[path] = value
        if let rival = self.rival(of: path) { values[rival] = nil }
        self.change(to: values)
    }

    /// Whether the text states the setting or table.
    package func has(_ key: SettingKey) -> Bool {
        // The search fails if no table matches.
        (try? key.path(in: self.values)).flatMap { self.values[$0] } != nil
    }

    /// Removes a setting, so that its default applies, or removes a whole table.
    package mutating func unset(_ key: SettingKey) throws(SettingKey.Fault) {
        let path = try key.path(in: self.values)
        var values = self.values
        guard values[path] != nil else { return }
        values[path] = nil
        self.change(to: values)
    }

    /// Whether a key of a route belongs to its present host, and must not pass to another host.
    static func isOfHost(_ key: String) -> Bool {
        ["tls", "ca", "user", "password", "password_file"].contains(key) || key.hasPrefix("oauth_")
    }

    private static func hasLogin(_ route: RawNode) -> Bool {
        route.entries.contains { $0.key != "tls" && $0.key != "ca" && Self.isOfHost($0.key) }
    }

    /// Returns the host of a route's `via`, or nil if the value is not a valid `via`.
    static func host(of via: RawNode?) -> String? {
        guard case .text(let text)? = via else { return nil }
        // The name of a stored URL consists of its host, a hyphen and a hash.
        if text.hasPrefix(WrittenValue.secretPrefix), let end = text.lastIndex(of: "-") {
            return text[..<end].dropFirst(WrittenValue.secretPrefix.count).lowercased()
        }
        return Settings.Route.host(inVia: text)
    }

    /// Lists what a colleague has changed from `old` to `new`, and this text does not preserve.
    package func undoneChanges(from old: SettingsText, to new: SettingsText) -> [String] {
        self.undone(old.values, new.values, by: self.values, at: "")
    }

    private func undone(_ old: RawNode?, _ new: RawNode?, by own: RawNode?, at name: String)
        -> [String]
    {
        if self.catalogue.areSame(old, new, at: name) { return [] }
        if self.catalogue.areSame(new, own, at: name) { return [] }
        if case .table? = new ?? old {
            let entries = (old?.entries ?? []) + (new?.entries ?? [])
            return Set(entries.map(\.key)).sorted().flatMap { key -> [String] in
                let inner = name.isEmpty ? key : "\(name).\(key)"
                return self.undone(old?[key], new?[key], by: own?[key], at: inner)
            }
        }
        if case .list? = new ?? old {
            let lists: [[RawNode]] = [old, new, own].map { $0?.elements ?? [] }
            if self.catalogue.keys[name] == nil, Set(lists.map(\.count)).count == 1 {
                return lists[0].indices.flatMap { index -> [String] in
                    self.undone(lists[0][index], lists[1][index], by: lists[2][index], at: name)
                }
            }
            let sets: [Set<String>] = lists.map { Set($0.map(\.toml)) }
            let keepsAdded = sets[1].subtracting(sets[0]).isSubset(of: sets[2])
            let keepsRemoved = sets[0].subtracting(sets[1]).isDisjoint(with: sets[2])
            if keepsAdded, keepsRemoved { return [] }
        }
        guard let new else { return ["- \(name)"] }
        return ["+ \(name) = \(new.toml)"]
    }

    /// A secret can be given as itself or as a file, but not as both. Returns the other form.
    func rival(of path: [PathStep]) -> [PathStep]? {
        guard let key = path.last?.key else { return nil }
        let other = key.hasSuffix("_file") ? String(key.dropLast(5)) : key + "_file"
        let rival = Array(path.dropLast()) + [.key(other)]
        let isPair = [path, rival].contains { self.catalogue.keys[$0.name]?.content == .secret }
        return isPair ? rival : nil
    }

    static func resolving(_ file: RawNode, in folder: String) -> RawNode {
        guard case .text(let path) = file, !path.isEmpty, !path.hasPrefix("/"),
            !path.hasPrefix(MemoryFile.prefix)
        else { return file }
        return .text("\(folder)/\(path)")
    }

    /// If the rewritten text does not have exactly the new values, the values are printed anew. So
    /// a spelling that the rewriter does not understand can cost the layout, but never a setting.
    mutating func change(to new: RawNode, excerpts: [String: [RawNode: String]] = [:]) {
        guard !self.catalogue.areSame(self.values, new, at: "") else { return }
        let rewritten = TextRewriter(self.text, self.catalogue, excerpts: excerpts)
            .text(changing: self.values, to: new)
        // A result that is not TOML is handled like one with wrong values.
        if let entries = try? RawNode.document(rewritten),
            self.catalogue.areSame(.table(entries), new, at: "")
        {
            self.text = rewritten
            self.values = .table(entries)
        } else {
            self.printAnew(new)
        }
    }

    /// Prints the values without the old layout. The comments follow them, under an explanation.
    mutating func printAnew(_ new: RawNode) {
        let comments = Self.comments(in: self.text).filter { $0 != Self.movedCommentsHeading }
        self.text = TextRewriter("", self.catalogue).text(changing: .table([]), to: new)
        self.values = new
        guard !comments.isEmpty else { return }
        self.text += "\n\(Self.movedCommentsHeading)\n\(comments.joined(separator: "\n"))\n"
        self.hasMovedComments = true
    }

    /// Returns a stored version as people read and edit it.
    ///
    /// - Parameter written: the version's text with comments. Up to release 0.6.0, nodes have
    ///   stored it with `scope = "site"`.
    package static func editable(_ text: String, written: String?) -> String {
        guard let written else { return StoredNames.current(toml: text) }
        return written.contains("\"site\"") ? Self.layout(of: written, for: text) : written
    }

    /// Returns the values of `target`, with the comments and the layout of `source`.
    static func layout(of source: String, for target: String) -> String {
        let target = StoredNames.current(toml: target)
        let plain = SettingsHeading.removed(from: SavedText.readLeniently(Array(source.utf8)))
        let current = StoredNames.current(toml: String(plain.drop { $0 == "\n" }))
        // A source that is not TOML has no layout to keep.
        guard var result = try? Self(current) else { return target }
        // The reader of the settings reports a target that is not TOML.
        guard let values = try? RawNode.document(target) else { return target }
        result.change(to: .table(values))
        let text = result.maskingCommentedSecrets()
        return text.isEmpty || text.hasSuffix("\n") ? text : text + "\n"
    }

    static func comments(in text: String) -> [String] {
        let bytes = Array(text.utf8)
        return Self.commentRanges(in: bytes).map { String(decoding: bytes[$0], as: UTF8.self) }
    }

    static func commentRanges(in bytes: [UInt8]) -> [Range<Int>] {
        var scanner = TOMLScanner(bytes)
        while scanner.next() != nil {}
        return scanner.comments
    }

    /// People keep a former password as `# password = "…"`, which `config show` must not print.
    func maskingCommentedSecrets() -> String {
        let secrets = Set(self.catalogue.keys.values.filter { $0.content == .secret }.map(\.name))
        let bytes = Array(self.text.utf8)
        var masked: [UInt8] = []
        var copied = 0
        for range in Self.commentRanges(in: bytes) {
            var start = range.lowerBound
            while let equals = bytes[start..<range.upperBound].firstIndex(of: UInt8(ascii: "=")) {
                let words = String(decoding: bytes[start..<equals], as: UTF8.self)
                    .split { "#.,;{(".contains($0) || $0.isWhitespace }
                let value = equals..<range.upperBound
                start = equals + 1
                let isURL =
                    words.last == "via"
                    && WebURL.isMeant(by: String(decoding: bytes[value], as: UTF8.self))
                guard let key = words.last, isURL || secrets.contains(String(key)),
                    !bytes[value].elementsEqual("= \"\"".utf8)
                else { continue }
                masked += bytes[copied..<equals]
                masked += "= \"(not stored)\"".utf8
                copied = value.upperBound
                break
            }
        }
        return String(decoding: masked + bytes[copied...], as: UTF8.self)
    }
}
