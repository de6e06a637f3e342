// NodeSettings.swift - a node's settings after its next reload, for commands that need no node.
//
// Takes     the node's files; the last version in its data directory.

import CommandIO
import Glibc
import Operations
import Settings
import SettingsFiles

struct NodeSettings {
    let combined: CombinedSettings
    /// The version that the files are combined with, if the commands have stored settings in it.
    let version: UInt64?
    /// The newest version that the node has applied.
    let newest: UInt64?
    let submission: FileProposal
    let saved: SavedSettings
    /// The version in which the files apply.
    let bundle: SettingsBundle

    var settings: Settings { self.combined.settings }

    private init(_ path: String, over saved: SavedSettings, _ access: FileAccess)
        throws(SettingsFaults)
    {
        self.submission = FileProposal(try NodeFiles(path, access))
        (self.bundle, self.combined) = try self.submission.checked(
            over: saved.bundle ?? SettingsBundle(), version: saved.number)
        self.saved = saved
        self.version = saved.bundle?.text.isEmpty == false ? saved.number : nil
        self.newest = saved.number
    }

    /// Faults go to standard error.
    init(_ path: String, _ terminal: Terminal) throws(CommandFailure) {
        self = try Self.load(path, over: Self.saved(path, terminal), .system, terminal)
        self.settings.lookups.attach(RemoteTables(config: path))
    }

    static func load(_ path: String, _ terminal: Terminal) throws(CommandFailure) -> Settings {
        try Self(path, terminal).settings
    }

    /// For recovery, when nobody can change a stored version that does not fit the files any more.
    static func loadForRecovery(
        _ path: String, _ terminal: Terminal
    ) throws(CommandFailure) -> Settings {
        let saved = Self.saved(path, terminal)
        if saved.bundle != nil {
            do {
                return try Self(path, over: saved, .system).settings
            } catch {
                terminal.tell("note: the cluster's settings are left out: \(error)")
            }
        }
        return try Self.load(path, over: SavedSettings(), .system, terminal).settings
    }

    /// Also tells which files the relay's user could not read.
    ///
    /// - Parameter withCluster: false to read only the files.
    static func forCheck(
        _ path: String, withCluster: Bool = true, _ terminal: Terminal
    ) throws(CommandFailure) -> (NodeSettings, RelayUserCheck.Result) {
        let saved = withCluster ? Self.saved(path, terminal) : SavedSettings()
        let check = RelayUserCheck()
        let node = try Self.load(path, over: saved, check.files, terminal)
        let access = check.result(node.settings, at: path) { files throws(SettingsFaults) in
            _ = try Self(path, over: saved, files)
        }
        return (node, access)
    }

    private static func load(
        _ path: String, over saved: SavedSettings, _ files: FileAccess, _ terminal: Terminal
    ) throws(CommandFailure) -> NodeSettings {
        do {
            return try Self(path, over: saved, files)
        } catch {
            terminal.tell(error.description)
            throw CommandFailure(.configuration)
        }
    }

    private static func saved(_ path: String, _ terminal: Terminal) -> SavedSettings {
        // Loading reports these faults again.
        guard let machine = try? NodeFiles(path).machineSettings() else { return SavedSettings() }
        if machine.isClustered, access(machine.node.data, X_OK) != 0, errno == EACCES {
            terminal.tell("note: settings that the cluster keeps are left out; run this as root")
            return SavedSettings()
        }
        let saved = SavedSettings(machine: machine, path: path)
        if let fault = saved.fault {
            terminal.tell("note: the cluster's settings are left out: \(fault)")
        }
        return saved
    }
}
