// ConfigUpload.swift - sends a text of settings to the cluster, with its comments and its files.

import API
import CommandIO
import Primitives
import Settings
import SettingsFiles

extension ConfigChange {
    /// Stores a changed copy of the cluster's text. It reads only the files that the operator has
    /// newly named, because the stored text refers to all others as "cluster:NAME".
    ///
    /// - Parameter name: for faults. Relative paths are resolved from the working directory.
    func store(
        _ text: String, name: String, refusesEmpty: Bool = false, review: Review? = nil,
        _ terminal: Terminal
    ) throws(CommandFailure) -> ConfigChangeDocument {
        let label = String(name.split(separator: "/").last ?? "")
        var files = FileAccess.system
        files.list = { _ in [] }
        files.read = { path throws(FileAccess.Failure) in
            path == label ? Array(text.utf8) : try FileAccess.system.read(path)
        }
        let draft: SettingsBundle.Draft
        do { draft = try SettingsBundle.read(label, files: files) } catch {
            throw CommandFailure(.configuration, error.description)
        }
        if let key = draft.left.first {
            let rule = key.hasSuffix(".listen") ? ", unless its address is 0.0.0.0 or [::]" : ""
            throw CommandFailure(
                .configuration,
                "\(key) belongs to one machine\(rule); \(SettingKey.remedyOfMachine)")
        }
        if refusesEmpty { try self.refuseEmpty(draft.bundle, name: name) }
        return try self.upload(draft.bundle, written: text, folder: ".", review: review, terminal)
    }

    /// A failed `config show > FILE` leaves an empty file.
    func refuseEmpty(_ bundle: SettingsBundle, name: String) throws(CommandFailure) {
        guard bundle.text.isEmpty, !self.force else { return }
        throw CommandFailure(
            .configuration,
            "\(name) has no setting that a cluster keeps; to remove all, add --force")
    }

    /// - Parameter folder: from which the bundle's relative paths are resolved.
    @discardableResult
    func upload(
        _ bundle: SettingsBundle, written: String, folder: String, review: Review? = nil,
        _ terminal: Terminal
    ) throws(CommandFailure) -> ConfigChangeDocument {
        var bundle = bundle
        if !bundle.keep(written: written) {
            terminal.tell("note: the settings are too large to be stored with their comments")
            let heading = SettingsHeading(in: written)?.line(by: "-") ?? ""
            bundle.keep(written: heading)
        }
        var request = ConfigApplyRequest()
        request.bundle = Base64.text(bundle.encoded)
        return try self.run(terminal, needsPreview: review != nil) {
            client, options throws(CommandFailure) in
            request.options = options
            let answer = try client.call(API.applyConfig, body: request)
            if options.dryRun == true { try review?(answer.value) }
            if !self.dryRun, answer.value.isStored || answer.value.isUnchanged {
                try UploadedFiles(terminal).add(of: bundle, base: folder)
                try self.link(bundle, base: folder, version: answer.value.version, client, terminal)
            }
            return answer
        }
    }

    /// Arranges that a reload submits later edits of the bundle's files, or says that it does not.
    func link(
        _ bundle: SettingsBundle, base: String, version: UInt64, _ client: AdminClient,
        _ terminal: Terminal
    ) throws(CommandFailure) {
        let unlinked = client.link(
            try bundle.pathsOfReadFiles(base: base), version: version,
            settings: self.server.node.nodeConfig ?? terminal.settingsFile)
        guard !unlinked.isEmpty else { return }
        let more = unlinked.count > 5 ? " and \(unlinked.count - 5) more files" : ""
        let names = unlinked.prefix(5).joined(separator: ", ") + more
        terminal.tell(
            "note: a reload does not read \(Human.safe(names)) again; "
                + "after an edit, run posthouse config refresh FILE")
    }
}

extension Terminal {
    /// The content of a file, or of standard input for "-".
    func read(_ file: String) throws(FileAccess.Failure) -> [UInt8] {
        guard file == "-" else { return try FileAccess.system.read(file) }
        guard let bytes = self.readInput(FileAccess.limitBytes) else { throw .tooLarge }
        return bytes
    }

    /// As `read`, with the failures that suit a settings file.
    func settingsBytes(of file: String) throws(CommandFailure) -> [UInt8] {
        if file != "-", !SetupFiles.exists(file) {
            throw CommandFailure(.noSuchThing, "cannot find \(file)")
        }
        guard !SetupFiles.exists(file + "/.") else {
            throw CommandFailure(.usage, "\(file) is a folder; name the settings file in it")
        }
        do {
            return try self.read(file)
        } catch {
            throw CommandFailure(.configuration, "\(file): the settings file \(error.text)")
        }
    }

    /// The same as text with LF line ends, whichever encoding marks and line ends the file has.
    func settingsText(of file: String) throws(CommandFailure) -> String {
        let bytes = try self.settingsBytes(of: file)
        do { return try SavedText.read(bytes) } catch {
            throw CommandFailure(
                .configuration, "\(file):\(error.line): \(error.what); save the file as UTF-8")
        }
    }
}
