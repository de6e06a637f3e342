// LayeredSettings.swift - a node's own files over the cluster's settings, and each value's origin.
//
// Never     a secret in `values`, `overrides` or `differing`.

package import Settings

package struct LayeredSettings: Sendable {
    /// A setting in a node's own files.
    package struct Note: Hashable, Sendable {
        /// "relay.allow", "route".
        package var key: String
        /// "/etc/posthouse/posthouse.toml:12".
        package var place: String
        /// The node's list lacks entries of the cluster's list, and no override.toml says so.
        package var hidesEntries = false

        package init(key: String, place: String) { (self.key, self.place) = (key, place) }
    }

    package struct Value: Hashable, Sendable {
        /// `relay.allow`, `route["*"].via`.
        package var key: String
        /// As TOML.
        package var value: String
        /// "default", "cluster version 7", or a file and line.
        package var origin: String
    }

    package var settings: Settings
    /// The cluster has these too, and the node's own value counts.
    package let overrides: [Note]
    /// These do not count, although they or their files differ from what the cluster has.
    package let differing: [Note]

    fileprivate let path: String
    fileprivate let version: String
    /// On demand, since it costs as much as loading.
    fileprivate let own: @Sendable () -> [WrittenSetting]
    fileprivate let stored: [ShownValue]

    /// Describes the files that turn stored routes, rules or networks off.
    ///
    /// - Parameter isIncluded: takes the name of a setting.
    package func hidingFaults(where isIncluded: (String) -> Bool) -> [SettingsFault] {
        self.overrides.filter { $0.hidesEntries && isIncluded($0.key) }.map {
            SettingsFault(
                file: $0.place, line: 0,
                what: "\($0.key) in this node's files turns off entries that the cluster stores",
                remedy: "to combine both, remove the lines here and pass them to posthouse config "
                    + "add; to replace the stored entries, move the lines to "
                    + "posthouse.d/override.toml")
        }
    }

    /// Every value that counts, in the order of the reference.
    package var values: [Value] {
        let own = self.own().flatMap { $0.shown { $0.held.map { Array($0.utf8) } } }.map {
            ($0.setting, Value(key: $0.key, value: $0.text, origin: $0.place.text(self.path)))
        }
        let stored = self.stored.map {
            ($0.setting, Value(key: $0.key, value: $0.text, origin: self.version))
        }
        let stated = Dictionary(grouping: own + stored, by: \.0).mapValues { $0.map(\.1) }
        return Catalogue.all.flatMap { section -> [Value] in
            if section.isArray { return stated[section.name] ?? [] }
            if section.name == "cluster", !self.settings.isClustered { return [] }
            return section.keys.flatMap { key in
                let name = "\(section.name).\(key.name)"
                return stated[name] ?? [
                    Value(key: StoredNames.stored(name), value: key.preset ?? "", origin: "default")
                ]
            }
        }
    }
}

extension SettingsParser {
    /// Reads and checks a node's files over the settings of its cluster.
    ///
    /// - Parameters:
    ///   - bundle: nil if the cluster keeps no settings.
    ///   - version: of `bundle`; nil if it is not stored yet.
    package static func load(
        _ path: String, over bundle: SettingsBundle?, version: UInt64?, files: FileAccess = .system
    ) throws(SettingsFaults) -> LayeredSettings {
        let name = SettingsBundle.name(ofVersion: version)
        // This tells all faults in one run. With a bundle, those of single values come first.
        guard let bundle else {
            let documents = try Self.documents(path, files)
            return LayeredSettings(
                settings: try Self.checked(documents, path: path, files: files), overrides: [],
                differing: [], path: path, version: name,
                own: { WrittenSetting.all(of: Reading(documents, mainFile: path, isLayer: true)) },
                stored: [])
        }
        let layers = try Layers(path, over: bundle, version: version, files: files.withMemoryFiles)
        return LayeredSettings(
            settings: try layers.checked(), overrides: layers.overrides,
            differing: layers.differing,
            path: path, version: name, own: { [own = layers.own] in own },
            stored: layers.stored.flatMap { $0.shown { bundle.content(of: $0) } })
    }
}

extension SettingsBundle {
    package var emptyConditions: [EmptyCondition] {
        // Loading the bundle reports a text that cannot be read.
        guard let document = try? self.document(version: nil) else { return [] }
        return Reading([document], mainFile: "", isLayer: true).emptyConditions
    }

    /// Lists the keys and forms that the bundle uses, on a node that has the given settings.
    package func features(on node: Settings) -> [SettingsFeature] {
        // Loading the bundle reports a text that cannot be read.
        guard let document = try? self.document(version: nil) else { return [] }
        let layer = Reading([document], mainFile: "", isLayer: true)
        return Catalogue.all.flatMap { $0.features(layer, node) }
    }
}
