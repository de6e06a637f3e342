// Submission.swift - computes the version that results when a node submits its files.
//
// A node submits only what has changed in its files since its own last submission. For example,
// node a adds a rule and is reloaded. Node b then restarts with the old file. Nothing has changed
// in b's file, so b submits nothing, and the rule goes on applying on both nodes.
//
// Never     reads the cluster or a disk, apart from the node's files that it is given.
// See       InputSubmitter, which stores the result; Docs/Internals/Secrets.md#inputs.

import Primitives
package import Settings

package struct Submission: Sendable {
    /// What the node's files are compared with.
    package enum Basis: Equatable, Sendable {
        /// The node is new, or has lost its data. It submits only the parts that the cluster lacks.
        case newNode
        /// The node has run 0.6.0 with these files, and must keep its effective settings.
        case upgradedNode
        /// The node has been restored from a backup, which may be older than its files.
        case restoredNode
        case lastSubmission(FileParts)
        /// The operator wants these files to count as they are.
        case operatorsWish
    }

    package let files: NodeFiles
    package var inputs: FileParts
    package var basis: Basis

    /// - Parameter inputs: by default, those of the files.
    package init(_ files: NodeFiles, inputs: FileParts? = nil, basis: Basis) {
        self.files = files
        self.inputs = inputs ?? files.readInputs()
        self.basis = basis
    }

    /// The settings in which an upgraded node differs from the nodes that were upgraded before it.
    /// See `differingUsers` for `relay.users`.
    package func upgradeDifferences(from present: SettingsBundle) throws(SettingsFaults) -> [String]
    {
        guard self.basis == .upgradedNode, let parts = present.parts else { return [] }
        func differences(_ a: SettingsBundle, _ b: SettingsBundle) throws(SettingsFaults) -> Set<
            String
        > {
            let (first, second) = (try OpenParts(a).meanings, try OpenParts(b).meanings)
            return Set(first.keys).union(second.keys).filter { first[$0] != second[$0] }
        }
        let own = try present.converted(with: self.inputs)
        // If the files agree, a command has added to them since the first node's upgrade.
        let ofFiles = try differences(
            SettingsBundle(parts: own.parts ?? FileParts()), SettingsBundle(parts: parts))
        return try differences(own, present).intersection(ofFiles).subtracting(["relay.users"])
            .sorted()
    }

    /// The users whose lines have a new password since the node's last submission.
    package var editedUsers: [(name: String, hash: String, place: Place)] {
        guard case .lastSubmission(let last) = self.basis, let now = self.inputs.usersFile,
            last.usersFile?.content.isSame(as: now.content) != true
        else { return [] }
        // The last submission has passed `checked`, so its file has no fault.
        let before = try? UserFile(saved: last.usersFile?.content ?? [])
        // `checked` refuses a faulty file, and names the line.
        let after = try? UserFile(saved: now.content)
        return (after?.users ?? []).filter { before?.hash(of: $0.name) != $0.hash }
            .map { ($0.name, $0.hash, Place(file: now.path, line: $0.line)) }
    }

    /// Whether `checked` can find nothing that loading the version does not find.
    package func needsNoCheck(over present: SettingsBundle) -> Bool {
        present.parts != nil && self.basis == .lastSubmission(self.inputs)
            && !self.inputs.namesExposedFile(self.files.access)
    }

    /// Returns the next version, and this node's settings with that version.
    ///
    /// - Throws: the faults of the files, and their contradictions with the commands' part.
    package func checked(over present: SettingsBundle, version: UInt64?) throws(SettingsFaults)
        -> (bundle: SettingsBundle, settings: CombinedSettings)
    {
        try self.refuseFaults(of: present)
        let bundle = try self.applied(to: present)
        try bundle.refuseContradictions(mainFile: self.files.path)
        let settings = try CombinedSettings(
            self.files, over: bundle, version: version, checking: self.inputs)
        return (bundle, settings)
    }

    /// Reports also the faulty entries that would not be submitted, so that none is recorded.
    private func refuseFaults(of present: SettingsBundle) throws(SettingsFaults) {
        let path = self.files.path
        guard self.inputs.fileBytes <= FileParts.bytesMax else {
            let fault = Place().fault(
                "the named files are larger than the \(FileParts.bytesMax >> 20) MiB that a "
                    + "cluster keeps", "move the longest lists into lookup tables")
            throw SettingsFaults(path: path, faults: [fault])
        }
        let differing = try self.upgradeDifferences(from: present)
        guard differing.isEmpty else {
            throw SettingsFaults(path: path, faults: [Self.fault(ofUpgradeWith: differing)])
        }
        if case .lastSubmission(let last) = self.basis, !self.files.hasFolder,
            last.names.contains(where: { $0 != FileParts.mainName && !last[$0].entries.isEmpty })
        {
            let fault = Place(file: SettingsParser.folder(beside: path)).fault(
                "the folder does not exist", "restore it; to remove its settings, leave it empty")
            throw SettingsFaults(path: path, faults: [fault])
        }
        guard present.parts != nil, self.basis != .lastSubmission(self.inputs) else { return }
        let documents = self.inputs.names.map {
            PartEntry.document(
                of: self.inputs[$0].entries, file: FileParts.file(of: $0, beside: path))
        }
        let faults = Reading(documents, mainFile: path, isLayer: true).faults
        guard faults.isEmpty else { throw SettingsFaults(path: path, faults: faults) }
    }

    package static func fault(ofUpgradeWith differing: [String]) -> SettingsFault {
        SettingsFault(
            line: 0,
            what: "this node differs from other nodes in \(differing.joined(separator: ", ")), "
                + "and all nodes of this release obey the same settings",
            remedy: "give all nodes the same settings files, and reload them")
    }

    private func applied(to present: SettingsBundle) throws(SettingsFaults) -> SettingsBundle {
        guard var parts = present.parts else { return try present.converted(with: self.inputs) }
        var bundle = present
        switch self.basis {
        case .upgradedNode: parts = try present.parts(afterUpgradeOf: self.inputs)
        case .newNode:
            for (name, part) in try self.countingInputs(present).parts
            where parts.parts[name] == nil {
                parts[name] = part
            }
        case .restoredNode: parts.parts.merge(try self.countingInputs(present).parts) { $1 }
        case .operatorsWish:
            let inputs = try self.countingInputs(present)
            for name in self.files.machine.names where !FileParts.joinCopies.contains(name) {
                if parts.parts[name] != nil || inputs.parts[name] != nil {
                    parts[name] = inputs[name]
                }
            }
        case .lastSubmission(let last):
            let adopted = present.files.isEmpty ? [] : try last.adopted(by: present.adoptedHashes)
            for name in Set(last.names + self.inputs.names) where last[name] != self.inputs[name] {
                let paths = last[name].otherPaths(in: parts[name], notIn: self.inputs[name])
                parts[name] = parts[name].merging(
                    from: last[name].moved(to: paths), to: self.inputs[name].moved(to: paths))
                bundle.updateFiles(
                    from: last[name].removing { !adopted.contains($0.setting) },
                    to: self.inputs[name])
            }
        }
        bundle.parts = parts
        return bundle
    }

    /// The inputs without adopted lines, and without the copies that `join` of 0.6.0 has made.
    private func countingInputs(_ present: SettingsBundle) throws(SettingsFaults) -> FileParts {
        var inputs = self.inputs.removing(try self.inputs.adopted(by: present.adoptedHashes))
        for name in FileParts.joinCopies { inputs.parts[name] = nil }
        return inputs
    }

    /// The settings in which the files differ from the version, each with its file and line.
    package func differences(from bundle: SettingsBundle) throws(SettingsFaults) -> [String] {
        let parts = bundle.parts ?? FileParts()
        let names = (self.inputs.names + parts.names).withoutDuplicates.filter {
            parts[$0] != self.inputs[$0] && !FileParts.joinCopies.contains($0)
        }
        guard !names.isEmpty else { return [] }
        let inputs = try self.countingInputs(bundle)
        // A node without shared entries, such as one that has joined, is not managed by files.
        guard !inputs.isEmpty else { return [] }
        let commands = FilePart(
            entries: PartEntry.all(in: try bundle.openCommands(version: nil)), files: bundle.files)
        let stated = Dictionary(
            grouping: commands.entries + parts.parts.values.flatMap(\.entries), by: \.identity)
        let present = Set(self.inputs.parts.values.flatMap(\.entries))
        return names.flatMap { name in
            let stored = parts[name]
            let own = inputs[name].moved(to: inputs[name].otherPaths(in: stored))
            let file = FileParts.file(of: name, beside: self.files.path) ?? self.files.path
            let unused = own.entries.filter { entry in
                stated[entry.identity]?.contains(where: entry.meansSame) != true
                    || entry.namedFiles.contains {
                        own.differs(
                            from: stored.files[$0.path] == nil ? commands : stored, in: $0.path)
                    }
            }
            let known = present.union(own.entries)
            let lacking = stored.entries.filter { !known.contains($0) }
            let places =
                unused.map { ($0.setting, "\(file):\($0.line)") }
                + lacking.map { ($0.setting, "missing in \(file)") }
            return places.withoutDuplicates(by: \.0).map { "\($0) (\($1))" }
        }
    }

    /// Says which entries other parts still give to the lists that these files have narrowed.
    package func narrowingNotes(in bundle: SettingsBundle) throws(SettingsFaults) -> [String] {
        guard case .lastSubmission(let last) = self.basis else { return [] }
        var notes: [String] = []
        for name in last.names where last[name] != self.inputs[name] {
            let own = Set(self.inputs[name].entries.map(\.setting))
            let stored = Set(bundle.parts?[name].entries.map(\.setting) ?? [])
            // Deleting a whole adopted line narrows nothing.
            let isAdopted =
                bundle.adoptedHashes.isEmpty
                ? [] : Set(last[name].entries.map(\.setting)).subtracting(own).subtracting(stored)
            let before = last[name].entries.filter { !isAdopted.contains($0.setting) }
            notes += try bundle.narrowingNotes(
                from: before, to: self.inputs[name].entries, mainFile: self.files.path)
        }
        return notes.withoutDuplicates
    }
}

extension FilePart {
    fileprivate func differs(from other: FilePart, in path: String) -> Bool {
        guard let own = self.files[path], let stored = other.files[path] else { return false }
        return !own.isSame(as: stored)
            && WrittenSetting.hash(ofContent: own) != WrittenSetting.hash(ofContent: stored)
    }
}

extension SettingsBundle {
    /// An adopted setting goes on following the file that the node's own settings name.
    fileprivate mutating func updateFiles(from base: FilePart, to ours: FilePart) {
        for (key, path) in ours.namedFiles where self.files[path] != nil && base.files[path] != nil
        {
            self.files[path] = FilePart.content(
                of: key, base: base.files[path], ours: ours.files[path], theirs: self.files[path])
        }
    }

    package func refuseContradictions(mainFile: String) throws(SettingsFaults) {
        guard !self.text.isEmpty else { return }
        let faults = try OpenParts(self, mainFile: mainFile).contradictions
        guard faults.isEmpty else { throw SettingsFaults(path: mainFile, faults: faults) }
    }

    /// Says which entries the files still give to the lists that the commands have narrowed.
    package func narrowingNotes(since old: SettingsBundle, mainFile: String) throws(SettingsFaults)
        -> [String]
    {
        guard self.parts?.isEmpty == false, self.text != old.text else { return [] }
        func keys(of bundle: SettingsBundle) throws(SettingsFaults) -> [PartEntry] {
            var document = try bundle.document(version: nil)
            // Repeated tables have no lists that files add to.
            document.entries.removeAll { CatalogueIndex.shared.sections[$0.key]?.isArray == true }
            return PartEntry.all(in: document)
        }
        return try self.narrowingNotes(from: keys(of: old), to: keys(of: self), mainFile: mainFile)
    }

    fileprivate func narrowingNotes(from old: [PartEntry], to new: [PartEntry], mainFile: String)
        throws(SettingsFaults) -> [String]
    {
        let kept = Set(new)
        let narrowed = Set(old.filter { $0.isOfAdditiveList && !kept.contains($0) }.map(\.setting))
        guard !narrowed.isEmpty else { return [] }
        return try OpenParts(self, mainFile: mainFile).documents.flatMap { document in
            let others = PartEntry.all(in: document).filter {
                narrowed.contains($0.setting) && !kept.contains($0) && !$0.value.elements.isEmpty
            }
            return Dictionary(grouping: others, by: \.setting).byName.map { setting, entries in
                let values = entries.flatMap(\.value.elements).map(\.toml)
                let more = values.count > 10 ? " and \(values.count - 10) more" : ""
                let origin =
                    document.isOfCommands
                    ? "the config commands" : document.place(setting).text(mainFile)
                let shown = values.prefix(10).joined(separator: ", ")
                return "\(setting) still has \(shown)\(more) from \(origin)"
            }
        }
    }
}
