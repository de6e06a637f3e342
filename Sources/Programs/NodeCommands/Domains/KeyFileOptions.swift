// KeyFileOptions.swift - where the commands find keys, and how they store one for the relay.

import ArgumentParser
import CLI
import CommandIO
import DKIM
import Glibc
import OpenSSL
import Settings

struct KeyFileOptions: ParsableArguments {

    @Option(help: "The settings file. \(SetupFiles.defaultsText)")
    var config: String?
    @Option(
        help: ArgumentHelp(
            "The directory of the key files. Defaults to dkim.keys.", valueName: "dir"))
    var keys: String?

    func settings(_ terminal: Terminal) throws(CommandFailure) -> Settings {
        var settings = Settings()
        let named = self.config ?? terminal.namedSettingsFile
        if named != nil || access(SetupFiles.defaultSettings, F_OK) == 0 {
            settings = try NodeSettings.load(named ?? SetupFiles.defaultSettings, terminal)
        }
        guard self.keys != "" else { throw CommandFailure(.usage, "--keys is empty") }
        if let keys { settings.dkim.keys = KeyPattern(keys) ?? KeyPattern(directory: keys) }
        return settings
    }

    /// These options again, for a command that we suggest.
    var words: String {
        (self.config.map { " --config \($0)" } ?? "") + (self.keys.map { " --keys \($0)" } ?? "")
    }

    static func warnOfOwner(_ settings: Settings, _ terminal: Terminal) {
        guard geteuid() == 0, RelayUser(settings) == nil else { return }
        terminal.tell("note: new keys belong to root; chown them if another user runs the relay")
    }
}

extension SigningKey {
    /// Writes a new file that only the relay's user can read, and returns its path.
    func store(as name: KeyName, _ settings: Settings) throws(CommandFailure) -> String {
        let path = settings.dkim.keys.path(domain: name.domain, selector: name.selector)
        let pem: [UInt8]
        do { pem = try self.pem() } catch { throw CommandFailure(.internalFault, "\(error)") }
        do throws(AtomicFile.Failure) {
            for end in path.indices.dropFirst() where path[end] == "/" {
                let directory = String(path[..<end])
                guard access(directory, F_OK) != 0 else { continue }
                // The relay must be able to list it, whatever our umask is.
                guard mkdir(directory, 0o755) == 0, chmod(directory, 0o755) == 0 else {
                    throw AtomicFile.Failure(code: errno)
                }
            }
            let owner = RelayUser(settings).map { ($0.user, $0.group) }
            try AtomicFile.create(path, with: pem, mode: 0o600, owner: owner)
        } catch {
            let status: ExitStatus =
                error.code == EEXIST
                ? .badData : error.code == EACCES ? .notPermitted : .inputOutput
            throw CommandFailure(
                status, "cannot write \(path): \(String(cString: strerror(error.code)))")
        }
        return path
    }
}
