// SetupFiles.swift - file operations of commands: synced, and independent of the umask.

package import CommandIO
package import Glibc
import Settings

package enum SetupFiles {
    package static let systemSettings = "/etc/posthouse/posthouse.toml"

    /// Also true for a user who may not look into its folder.
    package static var hasSystemSettings: Bool {
        access(Self.systemSettings, F_OK) == 0 || errno == EACCES
    }

    /// Says in the help of `--config` what `Terminal.settingsFile` returns.
    package static let defaultsText = "Defaults to $POSTHOUSE_CONFIG, then \(Self.systemSettings)."

    /// The system's settings file, or else the one that `serve --via` has written.
    package static var defaultSettings: String {
        let written = Self.settings(inData: Self.dataWithoutFile(.current))
        let isMeant = !Self.hasSystemSettings || Terminal.current.variable("POSTHOUSE_DATA") != nil
        return isMeant && Self.exists(written) ? written : Self.systemSettings
    }

    package static func settings(inData data: String) -> String { data + "/etc/posthouse.toml" }

    /// The data directory of a relay without a settings file, unless `--data` names one.
    package static func dataWithoutFile(_ terminal: Terminal) -> String {
        if let data = terminal.variable("POSTHOUSE_DATA") { return data }
        let usual = Settings().node.data
        // A volume with the wrong owner must be reported, and not be passed over.
        guard geteuid() != 0, !Self.exists(usual) || Self.hasSystemSettings,
            access(usual, W_OK) != 0, let home = terminal.variable("HOME")
        else { return usual }
        return home + "/.local/state/posthouse"
    }

    package static func absolute(_ path: String) throws(CommandFailure) -> String {
        if path.hasPrefix("/") { return path }
        guard let here = getcwd(nil, 0) else { throw Self.failure("find", path) }
        defer { free(here) }
        return "\(String(cString: here))/\(path)"
    }

    package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    package static func parent(of path: String) -> String {
        guard let slash = path.dropLast().lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// Nil if the file does not exist.
    package static func read(_ path: String) throws(CommandFailure) -> String? {
        do {
            return String(decoding: try FileAccess.system.read(path), as: UTF8.self)
        } catch {
            if error == .missing { return nil }
            if error == .notPermitted { throw Self.failure("read", path, EACCES) }
            throw CommandFailure(.inputOutput, "\(path) \(error.text)")
        }
    }

    /// The file appears whole or not at all.
    package static func write(
        _ path: String, _ text: String, mode: mode_t, owner: (uid_t, gid_t)? = nil
    ) throws(CommandFailure) {
        let mask = umask(0)
        defer { umask(mask) }
        unlink(path + ".new")
        do {
            try AtomicFile.create(path + ".new", with: Array(text.utf8), mode: mode, owner: owner)
        } catch {
            throw Self.failure("write", path, error.code)
        }
        try Self.move(path + ".new", to: path)
    }

    /// The file gets the mode of `model`, and also the owner of `model` if root writes the file.
    package static func write(_ path: String, _ text: String, like model: String)
        throws(CommandFailure)
    {
        var facts = stat()
        guard stat(model, &facts) == 0 else { throw Self.failure("read", model) }
        let owner = geteuid() == 0 ? (facts.st_uid, facts.st_gid) : nil
        try Self.write(path, text, mode: facts.st_mode & 0o777, owner: owner)
    }

    package static func move(_ path: String, to target: String) throws(CommandFailure) {
        guard rename(path, target) == 0 else { throw Self.failure("write", target) }
        try Self.syncParent(of: target)
    }

    /// Follows no symbolic link. What does not exist is no fault.
    package static func removeTree(_ path: String) throws(CommandFailure) {
        if unlink(path) != 0 {
            if errno == ENOENT { return }
            guard errno == EISDIR else { throw Self.failure("delete", path) }
            for name in try Self.list(path) where name != "." && name != ".." {
                try Self.removeTree("\(path)/\(name)")
            }
            guard rmdir(path) == 0 else { throw Self.failure("delete", path) }
        }
        try Self.syncParent(of: path)
    }

    /// Also makes its parents. An existing folder stays as it is.
    package static func makeFolder(_ path: String, mode: mode_t) throws(CommandFailure) {
        guard !Self.exists(path), path != "." else { return }
        try Self.makeFolder(Self.parent(of: path), mode: 0o755)
        guard mkdir(path, mode) == 0 || errno == EEXIST, chmod(path, mode) == 0 else {
            throw Self.failure("make", path)
        }
        try Self.syncParent(of: path)
    }

    package static func list(_ path: String) throws(CommandFailure) -> [String] {
        guard let folder = opendir(path) else { throw Self.failure("read", path) }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder), let name = entry.pointer(to: \.d_name.0) {
            names.append(String(cString: name))
        }
        return names.sorted()
    }

    /// Makes the creation, renaming or deletion of `path` durable.
    private static func syncParent(of path: String) throws(CommandFailure) {
        let folder = Self.parent(of: path)
        do { try AtomicFile.sync(directory: folder) } catch {
            throw Self.failure("sync", folder, error.code)
        }
    }

    package static func failure(_ verb: String, _ path: String, _ code: Int32 = errno)
        -> CommandFailure
    {
        let what = "cannot \(verb) \(path): \(String(cString: strerror(code)))"
        return code == EACCES || code == EPERM
            ? CommandFailure(.notPermitted, "\(what); run this as root, or check who owns it")
            : CommandFailure(.inputOutput, "\(what); correct that and repeat this command")
    }
}

extension Terminal {
    /// The settings file that the environment names.
    package var namedSettingsFile: String? { self.statedVariable("POSTHOUSE_CONFIG") }

    /// The file of settings for a command without `--config`.
    package var settingsFile: String { self.namedSettingsFile ?? SetupFiles.defaultSettings }
}
