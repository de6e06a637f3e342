// FileProposal.swift - one reading of a node's files, and the version in which those files apply.
//
// The files replace the files' part of a version as a whole. The commands' part stays.
//
// Never     reads the cluster or a disk, apart from the node's files that it is given.
// See       FileElection, which decides whether that version is stored.

package import Primitives
package import Settings

package struct FileProposal: Sendable {
    /// How the files compare with a version.
    package struct Comparison: Sendable {
        /// The inputs without adopted lines, and without the copies that `join` has made.
        package let parts: FileParts
        package let set: FileSet
        /// The settings in which the set differs from the stored one, each with its place.
        package let differing: [String]
        /// The version has the same entries and contents, and under the same names and paths.
        package let isVerbatim: Bool
        /// The version has these entries in files of other names.
        package let isRenamed: Bool
        /// Whether files have ever provided some of the version's settings.
        package let hasHadFiles: Bool
    }

    package let files: NodeFiles
    package let inputs: FileParts
    /// If a time is set, a certificate of the version that is valid and newer then stays.
    package var keepsCertificatesAt: WallTime?

    /// - Parameter inputs: by default, those of the files.
    package init(_ files: NodeFiles, inputs: FileParts? = nil) {
        self.files = files
        self.inputs = inputs ?? files.readInputs()
    }

    package func comparison(with present: SettingsBundle) throws(SettingsFaults) -> Comparison {
        let (own, stored) = (try self.counting(over: present), self.counting(of: present))
        let set = FileSet(own)
        let isVerbatim = own == stored
        return Comparison(
            parts: own, set: set,
            differing: isVerbatim
                ? [] : set.differences(from: FileSet(stored), mainFile: self.files.path),
            isVerbatim: isVerbatim, isRenamed: own.names != stored.names,
            hasHadFiles: present.parts?.names.contains { !self.files.copies.contains($0) } == true)
    }

    /// The users whose lines have another password than in the version.
    package func editedUsers(since present: SettingsBundle)
        -> [(name: String, hash: String, place: Place)]
    {
        let stored = present.parts?.usersFile?.content
        guard let now = self.inputs.usersFile, stored?.isSame(as: now.content) != true else {
            return []
        }
        // The version has passed `checked`, so its file has no fault.
        let before = try? UserFile(saved: stored ?? [])
        // `checked` refuses a faulty file, and names the line.
        let after = try? UserFile(saved: now.content)
        return (after?.users ?? []).filter { before?.hash(of: $0.name) != $0.hash }
            .map { ($0.name, $0.hash, Place(file: now.path, line: $0.line)) }
    }

    /// Whether `checked` can find nothing that loading the version does not find.
    package func needsNoCheck(over present: SettingsBundle) -> Bool {
        // `checked` reports the faults.
        present.parts != nil && (try? self.counting(over: present)) == self.counting(of: present)
            && !self.inputs.namesExposedFile(self.files.access)
    }

    /// Returns the version in which the files apply, and this node's settings with that version.
    ///
    /// - Throws: the faults of the files, and their contradictions with the commands' part.
    package func checked(over present: SettingsBundle, version: UInt64?) throws(SettingsFaults)
        -> (bundle: SettingsBundle, settings: CombinedSettings)
    {
        guard self.inputs.fileBytes <= FileParts.bytesMax else {
            let fault = Place().fault(
                "the named files are larger than the \(FileParts.bytesMax >> 20) MiB that a "
                    + "cluster keeps", "move the longest lists into lookup tables")
            throw SettingsFaults(path: self.files.path, faults: [fault])
        }
        // An unknown table without keys would vanish when the parts are combined.
        let documents = self.inputs.names.map {
            PartEntry.document(
                of: self.inputs[$0].entries, file: FileParts.file(of: $0, beside: self.files.path))
        }
        let faults = Reading(documents, mainFile: self.files.path, isLayer: true).faults
        guard faults.isEmpty else { throw SettingsFaults(path: self.files.path, faults: faults) }
        let bundle = try self.applied(to: present)
        try bundle.refuseContradictions(mainFile: self.files.path)
        let settings = try CombinedSettings(
            self.files, over: bundle, version: version, checking: self.inputs)
        return (bundle, settings)
    }

    /// A volume that is not mounted must not remove the settings that only this node provides.
    package func refuseMissingFolder(over present: SettingsBundle) throws(SettingsFaults) {
        guard !self.files.hasFolder,
            self.counting(of: present).names.contains(where: { $0 != FileParts.mainName })
        else { return }
        let fault = Place(file: SettingsParser.folder(beside: self.files.path)).fault(
            "the folder does not exist", "restore it; to remove its settings, leave it empty")
        throw SettingsFaults(path: self.files.path, faults: [fault])
    }

    private func applied(to present: SettingsBundle) throws(SettingsFaults) -> SettingsBundle {
        guard let stored = present.parts else { return try present.converted(with: self.inputs) }
        var own = try self.counting(over: present)
        if let now = self.keepsCertificatesAt {
            own = own.withNewerCertificates(of: stored, takesEqual: false, at: now)
        }
        // The copies may be all that is left of a node's files, so only an original replaces one.
        let rest = stored.parts.filter { self.files.copies.contains($0.key) }
        var bundle = present
        bundle.parts = FileParts(stored.parts.mapValues { _ in FilePart() })
            .adding(FileParts(rest).removing(own.settings)).adding(own)
        return bundle
    }

    /// A setting that the files' part provides is not adopted, whatever value it had before.
    private func counting(over present: SettingsBundle) throws(SettingsFaults) -> FileParts {
        let adopted = try self.inputs.adopted(by: present.adoptedHashes)
        let provided = adopted.isEmpty ? [] : self.counting(of: present).settings
        return self.originals(in: self.inputs.removing(adopted.subtracting(provided)))
    }

    private func counting(of present: SettingsBundle) -> FileParts {
        self.originals(in: present.parts ?? FileParts())
    }

    private func originals(in parts: FileParts) -> FileParts {
        FileParts(parts.parts.filter { !$1.entries.isEmpty && !self.files.copies.contains($0) })
    }
}

extension SettingsBundle {
    package func refuseContradictions(mainFile: String) throws(SettingsFaults) {
        guard !self.text.isEmpty else { return }
        let faults = try OpenParts(self, mainFile: mainFile).contradictions
        guard faults.isEmpty else { throw SettingsFaults(path: mainFile, faults: faults) }
    }

    /// Says which entries the files or the commands still give to a list that the other has
    /// narrowed.
    package func narrowingNotes(since old: SettingsBundle, mainFile: String) throws(SettingsFaults)
        -> [String]
    {
        guard !self.text.isEmpty || !old.text.isEmpty, let parts else { return [] }
        guard self.text != old.text else {
            let entries = [old.parts ?? FileParts(), parts].map {
                $0.parts.values.flatMap(\.entries)
            }
            return try self.narrowingNotes(from: entries[0], to: entries[1], mainFile: mainFile)
        }
        guard !parts.isEmpty else { return [] }
        func keys(of bundle: SettingsBundle) throws(SettingsFaults) -> [PartEntry] {
            var document = try bundle.document(version: nil)
            // Repeated tables have no lists that files add to.
            document.entries.removeAll { CatalogueIndex.shared.sections[$0.key]?.isArray == true }
            return PartEntry.all(in: document)
        }
        return try self.narrowingNotes(from: keys(of: old), to: keys(of: self), mainFile: mainFile)
    }

    private func narrowingNotes(from old: [PartEntry], to new: [PartEntry], mainFile: String)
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
