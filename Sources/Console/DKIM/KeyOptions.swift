// KeyOptions.swift - where the commands find keys, and how they store one for the relay.

import ArgumentParser
import DKIM
import Glibc
import OpenSSL
import Settings

struct KeyOptions: ParsableArguments {
    private static let usualFile = "/etc/posthouse/posthouse.toml"

    @Option(help: "The settings file; else /etc/posthouse/posthouse.toml, if it exists.")
    var config: String?
    @Option(help: ArgumentHelp("The directory of the keys; else dkim.keys.", valueName: "dir"))
    var keys: String?

    func settings(_ terminal: Terminal) throws(CommandFailure) -> Settings {
        var settings = Settings()
        if self.config != nil || access(Self.usualFile, F_OK) == 0 {
            do {
                settings = try SettingsParser.load(self.config ?? Self.usualFile)
            } catch {
                terminal.tell(error.description)
                throw CommandFailure(.configuration)
            }
        }
        guard self.keys != "" else { throw CommandFailure(.usage, "--keys is empty") }
        if let keys { settings.dkim.keys = KeyPattern(keys) ?? KeyPattern(directory: keys) }
        return settings
    }

    static func domain(_ text: String) throws(CommandFailure) -> String {
        guard let name = KeyName(domain: text, selector: "s") else {
            throw CommandFailure(.usage, "\(Human.safe(text)) is not a domain like example.com")
        }
        return name.domain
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
            try AtomicFile.create(path, with: pem, mode: 0o600, owner: Self.relayUser(settings))
        } catch {
            let status: ExitStatus =
                error.code == EEXIST
                ? .badData : error.code == EACCES ? .notPermitted : .inputOutput
            throw CommandFailure(
                status, "cannot write \(path): \(String(cString: strerror(error.code)))")
        }
        return path
    }

    /// The owner of the data directory, else the account `posthouse`. Nil unless we are root.
    private static func relayUser(_ settings: Settings) -> (uid_t, gid_t)? {
        guard geteuid() == 0 else { return nil }
        var facts = stat()
        if stat(settings.node.data, &facts) == 0 { return (facts.st_uid, facts.st_gid) }
        return getpwnam("posthouse").map { ($0.pointee.pw_uid, $0.pointee.pw_gid) }
    }
}
