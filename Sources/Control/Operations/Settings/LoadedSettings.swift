// LoadedSettings.swift - a machine's keys with one version, and those that a process starts with.

import QueueModel
package import Settings
import SettingsFiles

package struct LoadedSettings: Sendable {
    /// The value is nil if the cluster has no version, or if the node lacks it.
    private(set) var version: OpenVersion?
    /// That version with its parts. It is nil if the node runs with its files alone.
    let bundle: SettingsBundle?
    let own: NodeFiles
    private(set) var combined: CombinedSettings
    let files: ReadFiles
    /// The version that the origins of the commands' values name, or nil for a candidate.
    private var number: UInt64?

    package var settings: Settings { self.combined.settings }

    /// Whether the commands have stored any of these settings.
    package var hasStoredSettings: Bool { self.version?.row.text.isEmpty == false }

    /// - Parameter bundle: that of `version`, converted if it has no parts; or else a candidate.
    init(
        _ own: NodeFiles, _ files: ReadFiles, over bundle: SettingsBundle, of version: OpenVersion?,
        isCandidate: Bool = false
    ) throws(SettingsRefusal) {
        let number = isCandidate ? nil : version?.row.number ?? 0
        self.number = number
        self.own = own
        self.files = files
        self.version = version
        self.bundle = bundle
        self.combined = try SettingsRefusal.wrap { () throws(SettingsFaults) in
            try CombinedSettings(own, over: bundle, version: number)
        }
    }

    /// The files alone, for a node that handles no mail until it has the cluster's settings. They
    /// may have left all listeners to the cluster.
    init(alone path: String, files: ReadFiles = ReadFiles()) throws(SettingsRefusal) {
        self.files = files
        self.version = nil
        self.bundle = nil
        self.own = try SettingsRefusal.wrap { () throws(SettingsFaults) in
            try NodeFiles(path, files.access)
        }
        do {
            self.combined = try CombinedSettings(alone: path, files.access)
        } catch {
            let standIn = "[[listener]]\naddress = \"127.0.0.1:25\"\n"
            // If that does not help, the first faults are the right ones.
            guard var combined = try? CombinedSettings(alone: path, files.access, adding: standIn)
            else { throw SettingsRefusal(error) }
            combined.settings.listeners = []
            self.combined = combined
        }
    }

    /// Reads the machine's keys again, and combines them with another version.
    ///
    /// - Parameter insists: faulty files are refused, instead of being left as they were.
    func moved(to version: OpenVersion?, insists: Bool) throws(SettingsRefusal) -> LoadedSettings {
        try self.loading(version?.bundle ?? SettingsBundle(), of: version, insists: insists)
    }

    /// Tests a candidate for the next version. Only the faults that the files already have with the
    /// present version are excused.
    func loading(candidate: SettingsBundle) throws(SettingsRefusal) -> LoadedSettings {
        do {
            return try self.loading(candidate, of: nil, insists: true, isCandidate: true)
        } catch {
            guard error.faults.allSatisfy(self.faultsOfFiles().contains) else { throw error }
            return try self.loading(candidate, of: nil, insists: false, isCandidate: true)
        }
    }

    private func faultsOfFiles() -> [String] {
        do {
            _ = try self.moved(to: self.version, insists: true)
            return []
        } catch {
            return error.faults
        }
    }

    private func loading(
        _ given: SettingsBundle, of version: OpenVersion?, insists: Bool, isCandidate: Bool = false
    ) throws(SettingsRefusal) -> LoadedSettings {
        let bundle = try self.withParts(given)
        func load(_ own: NodeFiles, _ files: ReadFiles) throws(SettingsRefusal) -> Self {
            try Self(own, files, over: bundle, of: version, isCandidate: isCandidate)
        }
        do throws(SettingsRefusal) {
            let files = ReadFiles()
            let own = try SettingsRefusal.wrap { () throws(SettingsFaults) in
                try NodeFiles(self.own.path, files.access)
            }
            return try load(own, files)
        } catch {
            // A file that somebody is editing must not keep a change from this node.
            guard !insists, let loaded = try? load(self.own, self.files) else { throw error }
            return loaded
        }
    }

    /// Whether loading this candidate now would give these settings.
    func isCandidate(_ candidate: SettingsBundle) -> Bool {
        self.number == nil && self.bundle == candidate && self.files.areUnchanged
    }

    /// Returns these settings as those of a version, if loading it now would give the same.
    func reused(for version: OpenVersion?) -> LoadedSettings? {
        guard let version, self.bundle == version.bundle,
            self.number == version.row.number || version.bundle.text.isEmpty,
            self.files.areUnchanged
        else { return nil }
        var loaded = self
        loaded.version = version
        return loaded
    }

    /// A version of 0.6.0 takes the parts that the node uses now, until one with parts is stored.
    private func withParts(_ bundle: SettingsBundle) throws(SettingsRefusal) -> SettingsBundle {
        guard bundle.parts == nil else { return bundle }
        let earlier = self.bundle ?? SettingsBundle()
        return try SettingsRefusal.wrap { () throws(SettingsFaults) in
            try bundle.converted(with: earlier.parts ?? self.own.readInputs(), after: earlier)
        }
    }

    /// The same settings, but for the content of one of the machine's files.
    func replacing(_ file: String, with content: ReadFiles.Content) throws(SettingsRefusal) -> Self
    {
        let files = self.files.replacing([(file, content)])
        guard let bundle else { return try Self(alone: self.own.path, files: files) }
        let own = NodeFiles(self.own.path, machine: self.own.machine, files.access)
        return try Self(own, files, over: bundle, of: self.version)
    }
}

/// What a process finds when it starts.
package struct StartingSettings: Sendable {
    package let loaded: LoadedSettings
    /// Why the saved version is not used, if that is so.
    package private(set) var unused: SettingsRefusal?
    /// Why the files are not used, if the node starts with its last version instead.
    package private(set) var refusal: SettingsRefusal?
    /// Those of the node's files. Some concern the permissions of files on this machine.
    package private(set) var warnings: [SettingsFault] = []
    /// The node has refused its files and has no last version, so it must get one from its peers.
    package private(set) var needsVersion = false
    private(set) var record: MachineRecord?
    /// The files as they were read. The value is nil if they could not be read.
    private(set) var submission: FileProposal?

    /// The files alone, without the cluster's settings.
    package init(alone path: String) throws(SettingsRefusal) {
        self.loaded = try LoadedSettings(alone: path)
        self.warnings = self.loaded.settings.warnings
    }

    /// The machine's keys with the last version that the node has applied.
    package init(_ path: String) throws(SettingsRefusal) {
        let files = ReadFiles()
        let own = Result { () throws(SettingsFaults) in try NodeFiles(path, files.access) }
        // A faulty file is reported below.
        let machine = try? own.get().machineSettings()
        let saved = SavedSettings(machine: machine, path: path)
        self.record = saved.record
        self.unused = saved.fault
        do throws(SettingsFaults) {
            let submission = FileProposal(try own.get())
            self.submission = submission
            let present = saved.version?.bundle ?? SettingsBundle()
            let load = { (bundle: SettingsBundle) in
                // The check below reports the faults.
                try? LoadedSettings(submission.files, files, over: bundle, of: saved.version)
            }
            if submission.needsNoCheck(over: present), let last = load(present) {
                self.loaded = last
                self.warnings = last.settings.warnings.map { warning in
                    var named = warning
                    named.what = last.settings.withPaths(warning.what)
                    return named
                }
                return
            }
            let (bundle, checked) = try submission.checked(
                over: present, version: saved.version?.row.number)
            // The secrets of shared entries are watched by `InputSubmitter`.
            files.forgetSecrets()
            self.warnings = checked.settings.warnings
            // The saved version may need a listener that the files have given up with their rule.
            // A member that has worked without a version must not use files that may not apply.
            let isMember =
                saved.version == nil && saved.record != nil && submission.files.isClustered
            let last = isMember ? .withoutSettings : present
            guard let loaded = (last.parts == nil ? nil : load(last)) ?? load(bundle) else {
                throw SettingsFaults(
                    path: path,
                    faults: [Place().fault("the files have just changed", "start again")])
            }
            self.loaded = loaded
        } catch {
            // If the files cannot be read, `error` says why.
            let (refusal, own) = (SettingsRefusal(error), try? own.get())
            if let (loaded, isAlone) = Self.despiteFaults(of: own, files, saved, path) {
                self.loaded = loaded
                if isAlone { self.unused = saved.fault ?? refusal } else { self.refusal = refusal }
                return
            }
            guard let own, own.isClustered,
                // If the machine's keys do not load either, the first faults are the right ones.
                let bare = try? LoadedSettings(own, files, over: .withoutSettings, of: nil)
            else { throw refusal }
            self.loaded = bare
            self.refusal = refusal
            self.needsVersion = true
        }
    }

    /// A member starts with its last version whatever its files say. A single relay does so unless
    /// its files are faulty by themselves, since no other node would reveal that they do not apply.
    /// If only the files can be used, the node starts with them, votes, and fetches a version.
    private static func despiteFaults(
        of own: NodeFiles?, _ files: ReadFiles, _ saved: SavedSettings, _ path: String
    ) -> (LoadedSettings, isAlone: Bool)? {
        // Each attempt that fails leaves the first faults as the right ones.
        let alone = try? LoadedSettings(alone: path, files: files)
        let recorded = saved.record.flatMap {
            $0.machine.isEmpty ? nil : NodeFiles(path, machine: $0.machine, files.access)
        }
        let isMember = (recorded ?? own)?.isClustered == true
        let bundle = saved.version?.bundle ?? .withoutSettings
        let hasWorked = saved.version == nil ? recorded != nil : bundle.parts != nil
        if hasWorked, saved.fault == nil, isMember || alone != nil {
            for machine in [own, recorded].compactMap(\.self) {
                // The next keys may fit the version.
                let loaded = try? LoadedSettings(machine, files, over: bundle, of: saved.version)
                if let loaded { return (loaded, false) }
            }
        }
        guard let alone, saved.version != nil || saved.fault != nil else { return nil }
        return (alone, true)
    }
}
