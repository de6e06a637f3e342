// ConfigRefreshCommand.swift - posthouse config refresh: new copies of the named files.
//
// Order     1 Fetch the newest version's text. 2 Read its files here. 3 Store that very text with
//           them. If a colleague's version has come between, begin again.
// Never     uploads a file only because the stored settings name it: others can change those.

import API
import ArgumentParser
import CommandIO
import Glibc
import Primitives
import Settings
import SettingsFiles

struct ConfigRefreshCommand: APICommand {
    private static let attemptsMax = 5

    static let configuration = CommandConfiguration(
        commandName: "refresh",
        abstract: "Update the cluster's copies of certificates and secrets from their files.",
        discussion: """
            Reads the files that you have previously stored from this machine. The command changes \
            no setting, and does not ask for confirmation. The command skips a file that is \
            missing here. It also skips a file whose content an earlier version of the settings \
            had, because that may be an outdated copy; --force stores such a file. No new version \
            is created if nothing has changed.
            """)
    @Argument(
        help: """
            Update only these files, which may be of any kind, or the certificates in these \
            directories.
            """)
    var paths: [String] = []
    @Option(help: "The directory from which relative paths in the settings are resolved.")
    var dir: String?
    @OptionGroup var change: ConfigChange

    var server: AdminOptions { self.change.server }

    func perform(_ api: APISession) throws(CommandFailure) {
        for attempt in 1...Self.attemptsMax {
            let present = try api.client.config()
            guard !present.text.isEmpty else {
                throw CommandFailure(
                    .noSuchThing,
                    "no command has stored settings; to submit the files that a settings file "
                        + "names, run systemctl reload posthouse")
            }
            let (bundle, unknown) = try self.read(present.text, api.terminal)
            var request = ConfigApplyRequest()
            request.bundle = Base64.text(bundle.encoded)
            request.isRefresh = self.change.force ? nil : true
            var change = self.change
            change.yes = true
            change.base = change.base ?? present.version
            let result: ConfigChangeDocument
            do {
                result = try change.run(api.terminal) { client, options throws(CommandFailure) in
                    request.options = options
                    return try client.call(API.applyConfig, body: request)
                }
            } catch {
                guard error.status == .tryAgain, attempt < Self.attemptsMax else { throw error }
                continue
            }
            if !self.change.dryRun { try self.link(bundle, after: result, api) }
            if unknown.isEmpty { return }
            throw CommandFailure(
                .notPermitted,
                "left out, since you have never stored it from here: "
                    + "\(Human.safe(unknown.joined(separator: ", "))); if the cluster is to have "
                    + "it, run posthouse config refresh FILE once")
        }
    }

    /// A file that was left out as an old copy gets no link, so that no reload submits it.
    private func link(
        _ bundle: SettingsBundle, after change: ConfigChangeDocument, _ api: APISession
    ) throws(CommandFailure) {
        let paths = try bundle.pathsOfReadFiles(base: self.dir ?? ".").filter { name, _ in
            !change.warnings.contains { $0.hasPrefix("\(name) is left out") }
        }
        try api.client.link(
            paths, version: change.version,
            settings: self.server.node.nodeConfig ?? api.terminal.settingsFile)
    }

    /// - Returns: also the paths of the files that this user has not chosen.
    private func read(_ text: String, _ terminal: Terminal) throws(CommandFailure)
        -> (SettingsBundle, unknown: [String])
    {
        var bundle = SettingsBundle(text: text)
        var unknown: [String] = []
        let uploaded = UploadedFiles(terminal)
        var read: [String] = []
        defer { if !self.change.dryRun { uploaded.add(read) } }
        let credentials = Set(try bundle.fileNames(onlyCredentials: true))
        let wanted = try self.paths.map(SetupFiles.absolute).map(UploadedFiles.parts)
        let folder = try self.dir.map(SetupFiles.absolute)
        for name in try bundle.fileNames(onlyCredentials: wanted.isEmpty) {
            guard let path = name.hasPrefix("/") ? name : folder.map({ "\($0)/\(name)" }) else {
                guard wanted.isEmpty else { continue }
                throw CommandFailure(
                    .usage, "the settings name \(Human.safe(name)); give its folder with --dir")
            }
            let parts = UploadedFiles.parts(of: path)
            let isNamed = wanted.contains(parts)
            let isInFolder = wanted.contains {
                parts.starts(with: $0) && !parts.dropFirst($0.count).contains("..")
            }
            guard wanted.isEmpty || isNamed || isInFolder && credentials.contains(name) else {
                continue
            }
            if isNamed || uploaded.contains(path) || isInFolder && Self.isPEM(path) {
                bundle.files[name] = try Self.content(of: path, terminal)
                read.append(path)
            } else if SetupFiles.exists(path) || errno == EACCES {
                unknown.append(path)
            } else {
                terminal.tell(
                    "note: \(Human.safe(path)) is not found here; the cluster keeps its copy")
            }
        }
        guard bundle.files.isEmpty, unknown.isEmpty else { return (bundle, unknown) }
        if wanted.isEmpty, !credentials.isEmpty {
            throw CommandFailure(.noSuchThing, "run this on the machine that has those files")
        }
        // certbot also calls its hook for the first certificate, which no setting names yet.
        terminal.tell(
            "note: no file was read; posthouse config show lists the named ones. A reload submits "
                + "the files that a settings file names")
        return (bundle, [])
    }

    /// certbot's folder also has the keys to its own account and to the DNS provider's.
    private static func isPEM(_ path: String) -> Bool {
        // A file that cannot be read is reported as left out.
        let text = SavedText.readLeniently((try? FileAccess.system.read(path)) ?? [])
        return SavedText.entries(of: text).contains { $0.text.hasPrefix("-----BEGIN ") }
    }

    private static func content(of path: String, _ terminal: Terminal) throws(CommandFailure)
        -> [UInt8]
    {
        do {
            let bytes = try FileAccess.system.read(path)
            terminal.tell("read \(Human.safe(path))")
            return bytes
        } catch {
            let what = "\(Human.safe(path)) \(error.text)"
            if error == .missing { throw CommandFailure(.noSuchThing, what) }
            throw CommandFailure(error == .notPermitted ? .notPermitted : .inputOutput, what)
        }
    }
}
