// ConfigRefreshCommand.swift - posthouse config refresh: new copies of the named files.
//
// Order     1 Fetch the newest version's text. 2 Read its files here. 3 Store that very text with
//           them. If a colleague's version has come between, begin again.

import API
import ArgumentParser
import CommandIO
import Primitives
import Settings

struct ConfigRefreshCommand: APICommand {
    private static let attemptsMax = 5

    static let configuration = CommandConfiguration(
        commandName: "refresh",
        abstract: "Read the certificates and other files of the stored settings anew.",
        discussion: """
            Reads them on this machine, changes no setting, and does not ask. The cluster keeps \
            its copy of a file that is not here. If nothing differs, no version is made.
            """)
    @Argument(help: "Only these files, or the files in these folders.")
    var paths: [String] = []
    @Option(help: "The folder from which relative paths in the settings count.")
    var dir: String?
    @OptionGroup var change: ConfigChange

    var server: AdminOptions { self.change.server }

    func perform(_ api: APISession) throws(CommandFailure) {
        for attempt in 1...Self.attemptsMax {
            let present = try api.client.call(API.showConfig).value
            guard present.version > 0 else {
                throw CommandFailure(
                    .noSuchThing,
                    "the cluster keeps no settings; a node reads its own files anew with "
                        + "systemctl reload posthouse")
            }
            var request = ConfigApplyRequest()
            request.bundle = Base64.text(try self.bundle(present.text, api.terminal).encoded)
            var change = self.change
            change.yes = true
            change.base = change.base ?? present.version
            do {
                return try change.run(api.terminal) { client, options throws(CommandFailure) in
                    request.options = options
                    return try client.call(API.applyConfig, body: request)
                }
            } catch {
                guard error.status == .tryAgain, attempt < Self.attemptsMax else { throw error }
            }
        }
    }

    private func bundle(_ text: String, _ terminal: Terminal) throws(CommandFailure)
        -> SettingsBundle
    {
        var bundle = SettingsBundle(text: text)
        let names: [String]
        do { names = try bundle.namedFiles() } catch {
            throw CommandFailure(.badData, "\(error); use the nodes' release")
        }
        let wanted = try self.paths.map(SetupFiles.absolute).map { $0.split(separator: "/") }
        let folder = try self.dir.map(SetupFiles.absolute)
        for name in names {
            guard let path = name.hasPrefix("/") ? name : folder.map({ "\($0)/\(name)" }) else {
                guard wanted.isEmpty else { continue }
                throw CommandFailure(
                    .usage, "the settings name \(Human.safe(name)); give its folder with --dir")
            }
            let parts = path.split(separator: "/")
            let depth = wanted.filter { parts.starts(with: $0) }.map(\.count).max()
            guard wanted.isEmpty || depth != nil else { continue }
            // Whoever may change the settings must not get at this machine's other files.
            if let depth, parts.dropFirst(depth).contains("..") {
                terminal.tell("warning: \(Human.safe(path)) is not read, since it has \"..\"")
                continue
            }
            do {
                bundle.files[name] = try FileAccess.system.read(path)
                terminal.tell("read \(Human.safe(path))")
            } catch {
                let what = "\(Human.safe(path)) \(error.text)"
                guard error == .missing else {
                    throw CommandFailure(
                        error == .notPermitted ? .notPermitted : .inputOutput, what)
                }
                terminal.tell("note: \(what) here; the cluster keeps its copy")
            }
        }
        // certbot also calls its hook for the first certificate, which no setting names yet.
        guard bundle.files.isEmpty else { return bundle }
        if wanted.isEmpty, !names.isEmpty {
            throw CommandFailure(.noSuchThing, "run this on the machine that has those files")
        }
        terminal.tell("note: no file was read; posthouse config show lists the named ones")
        return bundle
    }
}
