// SettingOrigins.swift - tells the commands which of a node's settings come from files.
//
// The commands change only their own part of the settings, but `config get` shows all parts. For
// example, route[1] may come from a file and route[2] from `config add`. A command must then name
// the file for the first, and find the second as the first route of the stored text.
//
// A relay without a settings file generates its files at each start. Messages name the option or
// variable instead of such a file.

import API
package import CommandIO
import Settings
package import SettingsFiles

package struct SettingOrigins {
    private static let furtherVariable = "POSTHOUSE_SETTINGS"
    /// The sources of the generated main file's keys, by the beginnings of those keys.
    private static let variables = [
        ("route", "--via or the variables POSTHOUSE_VIA…"),
        ("relay.allow", "--allow or POSTHOUSE_ALLOW"), ("listener", "--listen or POSTHOUSE_LISTEN"),
    ]

    private let values: [(key: String, origin: String)]
    /// The main file that the node has if it generates its files.
    private let generatedFile: String

    /// - Parameter values: as `config show --effective` lists them.
    /// - Parameter data: the node's data directory.
    package init(_ values: [(key: String, origin: String)], data: String) {
        self.values = values
        self.generatedFile = SetupFiles.settings(inData: data)
    }

    init(_ document: EffectiveConfigDocument) {
        let data = document.values.first { $0.key == "node.data" }?.value ?? ""
        self.init(
            document.values.map { (key: $0.key, origin: $0.origin) },
            data: String(data.dropFirst().dropLast()))
    }

    /// The places in files, such as "/etc/posthouse/posthouse.toml:12", among a value's origins.
    private static func places(in origin: String) -> [String] {
        origin.split(separator: ", ").map(String.init).filter {
            $0 != "default" && !$0.hasPrefix("cluster version") && $0 != "cluster settings"
        }
    }

    private func selected(by key: SettingKey) throws(SettingKey.Fault) -> [(String, String)] {
        try key.select(from: self.values.map(\.key)).map { self.values[$0] }
    }

    /// The files' places of all values that the key stands for.
    private func places(of key: SettingKey) -> [(key: String, place: String)] {
        // A table that the node does not have comes from no file.
        ((try? self.selected(by: key)) ?? []).flatMap { name, origin in
            Self.places(in: origin).map { (key: name, place: $0) }
        }
    }

    /// The lists of the main file replace their defaults, and those of posthouse.d do not.
    func isInMainFile(_ key: SettingKey) -> Bool {
        self.places(of: key).contains { !$0.place.contains("posthouse.d/") }
    }

    /// Says which file or variable provides the key, and how to change it, if one does.
    package func sentence(about key: SettingKey) -> String? {
        guard let (name, place) = self.places(of: key).first else { return nil }
        let variable = self.variable(at: place, key: name)
        let step = variable == nil ? "reload the node" : "restart the relay"
        let subject = key.isTable ? key.typed : StoredNames.current(name)
        if variable == "" {
            return Human.safe(subject) + " is set for each relay without a settings file; change "
                + "it in \(Self.furtherVariable) and \(step), or run posthouse config adopt first"
        }
        return Human.safe("\(subject) comes from \(variable ?? place); ")
            + "change it there and \(step), or run posthouse config adopt first"
    }

    package func refuseIfInFile(_ key: SettingKey) throws(CommandFailure) {
        guard let sentence = self.sentence(about: key) else { return }
        throw CommandFailure(.configuration, sentence)
    }

    /// Returns the key by which the commands' part has the table that `config get` shows.
    ///
    /// - Throws: if that table comes from a file, or the key chooses no single table.
    package func inCommandsPart(_ key: SettingKey) throws(CommandFailure) -> SettingKey {
        guard let table = key.chosenTable, !self.places(of: key.section).isEmpty else { return key }
        let keys = self.values.map(\.key)
        let chosen: [Int]
        do { chosen = try table.select(from: keys) } catch { throw CommandFailure(error) }
        try self.refuseIfInFile(table)
        let earlier = table.firstKeysOfTables(in: keys).filter { index in
            index < chosen.first ?? 0 && Self.places(in: self.values[index].origin).isEmpty
        }
        return table.isPositional ? key.choosing(position: earlier.count + 1) : key
    }

    /// Returns nil for a file of the operator, and an empty text for a key that no option gives.
    private func variable(at place: String, key: String) -> String? {
        let further =
            SettingsParser.folder(beside: self.generatedFile) + "/\(Self.furtherVariable)."
        if place.hasPrefix(further) { return Self.furtherVariable }
        guard place.hasPrefix(self.generatedFile) else { return nil }
        return Self.variables.first { key.hasPrefix($0.0) }?.1 ?? ""
    }

    /// Whether a message names a generated file.
    func namesGeneratedFile(_ message: String) -> Bool { self.namingVariables(message) != message }

    /// Replaces each generated file in a message, and its line, with the option or variable.
    func namingVariables(_ message: String) -> String {
        let words = message.split(separator: " ", omittingEmptySubsequences: false)
        return words.map { word -> String in
            guard let start = word.firstRange(of: SetupFiles.parent(of: self.generatedFile) + "/")
            else { return String(word) }
            var place = word[start.lowerBound...]
            while let last = place.last, ":;,.)".contains(last) { place = place.dropLast() }
            guard let name = self.variable(at: String(place), key: self.key(atOrAfter: place))
            else { return String(word) }
            let shown = name.isEmpty ? "the options and variables of serve" : name
            return String(word[..<start.lowerBound]) + shown + String(word[place.endIndex...])
        }.joined(separator: " ")
    }

    /// The key on a line of the generated main file, or the first key of a table there.
    private func key(atOrAfter place: Substring) -> String {
        guard let line = Int(place.dropFirst(self.generatedFile.count + 1)) else { return "" }
        let places = [line, line + 1].map { "\(self.generatedFile):\($0)" }
        return places.lazy.compactMap { place in
            self.values.first { Self.places(in: $0.origin).contains(place) }?.key
        }.first ?? ""
    }
}

extension AdminClient {
    func settingOrigins() throws(CommandFailure) -> SettingOrigins {
        SettingOrigins(try self.call(API.effectiveConfig).value)
    }
}
