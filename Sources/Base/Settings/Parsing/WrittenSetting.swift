// WrittenSetting.swift - splits a settings file into comparable units, and hashes them.
//
// A unit is one key of a single table, such as `relay.allow`, or all tables of a repeated one, such
// as every `[[route]]`.
//
// After `config adopt` has moved a unit into the cluster, each node must recognize and ignore the
// copy in its own files. The cluster stores two hashes for that purpose, and a match of either is
// sufficient:
//
// - `writtenHash` covers the values as written, with the paths of files. For example, it still
//   matches an adopted listener after certbot has renewed the listener's certificate.
// - `meaningHash` covers the content of files instead of their paths. For example, it matches a
//   route whose password is in a file on one node, and inline on another.
//
// The hashes are not cryptographic. The lowest bit marks a hash that may depend on a secret, and
// such a hash is stored only in encrypted form.

import MemoryFiles
package import Primitives

/// One key as a file states it.
package struct WrittenValue: Sendable {
    /// This prefix begins the reference that replaces a secret in a bundle's text.
    package static let secretPrefix = MemoryFile.prefix + "secret-"

    package var key: SectionText.KeyText
    /// The value in canonical TOML.
    package var toml: String
    /// The text is set only if the value is a string.
    var text: String?
    package var place: Place

    /// The file's path or the inline secret. It is nil for other keys and for an empty value.
    package var held: String? { self.key.content == .plain || self.text == "" ? nil : self.text }

    /// The IP address in a value like "10.0.0.1:25".
    package var address: IPAddress? {
        self.text.flatMap { Syntax.endpoint($0) }.flatMap { IPAddress($0.host) }
    }

    /// The name of the bundle's file that the value refers to.
    package var reference: String? {
        let prefix = self.key.content == .secret ? Self.secretPrefix : MemoryFile.prefix
        guard let held, held.hasPrefix(prefix) else { return nil }
        return String(held.dropFirst(MemoryFile.prefix.count))
    }
}

/// One table, with the keys that it states.
package struct WrittenTable: Sendable {
    /// The table's name, such as "relay", "route" or "provider.on".
    package var section: String
    package var place: Place
    package var values: [WrittenValue]

    var isNested: Bool { self.section.contains(".") }
}

/// One key of a single table, or all tables of a repeated one.
package struct WrittenSetting: Sendable {
    /// The setting's name, such as "relay.allow" or "route".
    package var name: String
    package var isRepeated: Bool
    package var owner: KeyOwner
    package var place: Place
    /// A setting that is not repeated has one table with one value.
    package var tables: [WrittenTable]

    package var values: [WrittenValue] { self.tables.flatMap(\.values) }

    /// Returns all stated settings, in the order of the catalogue.
    package static func all(of reading: Reading) -> [WrittenSetting] {
        let bySection = Dictionary(grouping: reading.tables) { $0.section.prefix { $0 != "." } }
        return Catalogue.all.filter { !$0.name.contains(".") }.flatMap { section in
            let tables = bySection[section.name[...]] ?? []
            guard let place = reading.places.written[section.name] else { return [Self]() }
            if section.isArray {
                return [
                    Self(
                        name: section.name, isRepeated: true, owner: section.owner, place: place,
                        tables: tables)
                ]
            }
            return tables.flatMap(\.values).map { value in
                let name = "\(section.name).\(value.key.name)"
                let isOwn =
                    name == "admin.listen" && value.address?.isUnspecified != true
                    || name == "api.listen" && value.address?.isUnspecified == false
                    || name == "acme.listen" && value.address?.isUnspecified == false
                        && value.address != IPAddress("127.0.0.1")
                return Self(
                    name: name, isRepeated: false,
                    owner: isOwn ? .machine : value.key.owner, place: value.place,
                    tables: [WrittenTable(section: section.name, place: place, values: [value])])
            }
        }
    }

    /// This hash is equal for settings that are written alike. It omits default values in a
    /// repeated table, so the keys of a later release do not change it.
    package var writtenHash: UInt64 {
        self.hash(isSecret: self.values.contains { $0.key.content == .secret }) {
            ($0.key.name, $0.toml)
        }
    }

    /// Returns a hash that does not depend on where the setting's files and secrets are stored.
    ///
    /// - Parameter content: returns the bytes of the file or secret that a value refers to.
    package func meaningHash(_ content: (WrittenValue) -> [UInt8]?) -> UInt64 {
        self.hash(isSecret: self.values.contains { $0.held != nil }) { value in
            guard value.held != nil else { return (value.key.name, value.toml) }
            let name = value.key.name
            let hash = content(value).map { "\(Self.hash(ofContent: $0))" }
            return (name.hasSuffix("_file") ? String(name.dropLast(5)) : name, hash ?? value.toml)
        }
    }

    /// Returns a hash that ignores a text's encoding, line ends and blank lines.
    package static func hash(ofContent bytes: [UInt8]) -> UInt64 {
        var hash = StableHash()
        for line in SavedText.entries(of: SavedText.readLeniently(bytes), edges: .secret) {
            hash.add(line.text)
        }
        return hash.value | 1
    }

    /// The lowest bit marks a hash of a secret; see `SettingsBundle.plainAdoptedHashes`.
    private func hash(isSecret: Bool, _ describe: (WrittenValue) -> (String, String)) -> UInt64 {
        var hash = StableHash()
        hash.add(StoredNames.stored(self.name))
        for table in self.tables {
            hash.add(StoredNames.stored(table.section))
            let stated = table.values.filter { !self.isRepeated || $0.toml != $0.key.preset }
            for (name, value) in stated.map(describe).sorted(by: <) {
                hash.add(StoredNames.stored(key: name, of: table.section))
                hash.add(value)
            }
        }
        return isSecret ? hash.value | 1 : hash.value & ~1
    }
}
