// LoadedSettings.swift - a node's files over one version, and those that a process starts with.

import MailQueue
package import Settings

package struct LoadedSettings: Sendable {
    /// Nil: the node's own files alone.
    let version: OpenVersion?
    let layered: LayeredSettings

    package var settings: Settings { self.layered.settings }

    package var hasVersion: Bool { self.version != nil }

    init(_ path: String, over version: OpenVersion?) throws(SettingsRefusal) {
        self.version = version
        do {
            self.layered = try SettingsParser.load(
                path, over: version?.bundle, version: version?.row.number)
        } catch {
            throw SettingsRefusal(error)
        }
    }

    /// The files over the last version that the node has applied. If only they can be used, the
    /// node starts with them alone, so that it can vote and fetch the version again.
    ///
    /// - Returns: also why the version is not used, if that is so.
    package static func atStart(
        _ path: String, ignoresCluster: Bool
    ) throws(SettingsRefusal) -> (LoadedSettings, unused: SettingsRefusal?) {
        // The full load below reports the faults of the files.
        guard !ignoresCluster, let machine = try? SettingsParser.machine(in: path),
            StoredSettings.exists(machine)
        else { return (try Self(path, over: nil), nil) }
        do {
            return (try Self(path, over: StoredSettings.open(machine)), nil)
        } catch {
            // Without the version, faults may show that are none.
            guard let alone = try? Self(path, over: nil) else { throw error }
            return (alone, error)
        }
    }
}

extension LayeredSettings.Note {
    var text: String { "\(self.key) (\(self.place))" }
}
