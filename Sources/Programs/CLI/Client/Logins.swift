// Logins.swift - what `posthouse login` keeps for one user.
//
// Format    the file `server` has the URL that commands use. Each URL has a folder with the files
//           `key` and, unless the system's authorities suffice, `ca.pem`. LoginNodes adds
//           `nodes`.
// Never     gives a key for another scheme, host or port than the one it was tried at.

import CommandIO
import Glibc

struct Logins {
    /// `~/.config/posthouse`.
    let path: String

    /// Nil without a home, and in another user's: sudo may keep $HOME.
    init?(_ terminal: Terminal) {
        let stated = terminal.environment("XDG_CONFIG_HOME").flatMap { $0.first == "/" ? $0 : nil }
        let home = terminal.environment("HOME").flatMap { $0.first == "/" ? $0 + "/.config" : nil }
        guard let folder = stated ?? home else { return nil }
        self.path = folder + "/posthouse"
        var facts = stat()
        if stat(self.path, &facts) == 0 ? facts.st_uid != geteuid() : errno != ENOENT { return nil }
    }

    private var serverFile: String { self.path + "/server" }

    private func folder(_ url: ServerURL) -> String {
        "\(self.path)/\(url.isSecure ? "https" : "http")_\(url.host.lowercased())_\(url.port)"
    }

    func authorityFile(_ url: ServerURL) -> String { self.folder(url) + "/ca.pem" }

    func nodesFile(_ url: ServerURL) -> String { self.folder(url) + "/nodes" }

    /// That of the last login.
    func server() throws(CommandFailure) -> ServerURL? {
        guard SetupFiles.exists(self.serverFile) else { return nil }
        guard let url = ServerURL(try AdminOptions.secret(in: self.serverFile)) else {
            throw CommandFailure(
                .badData, "\(self.serverFile) holds no URL; run posthouse login or logout")
        }
        return url
    }

    func key(for url: ServerURL) throws(CommandFailure) -> String? {
        let file = self.folder(url) + "/key"
        var facts = stat()
        guard stat(file, &facts) == 0 else { return nil }
        guard facts.st_mode & 0o077 == 0 else {
            throw CommandFailure(
                .notPermitted, "other users may read the key in \(file); run chmod 600 on it")
        }
        return try AdminOptions.secret(in: file)
    }

    func authority(for url: ServerURL) -> String? {
        SetupFiles.exists(self.authorityFile(url)) ? self.authorityFile(url) : nil
    }

    /// - Parameter authority: PEM; nil: those of the system.
    func keep(_ url: ServerURL, key: String, authority: String?) throws(CommandFailure) {
        try SetupFiles.makeFolder(self.path, mode: 0o700)
        try SetupFiles.makeFolder(self.folder(url), mode: 0o700)
        if let authority {
            try SetupFiles.write(self.authorityFile(url), authority, mode: 0o600)
        } else {
            try Self.remove(self.authorityFile(url))
        }
        try Self.remove(self.nodesFile(url))
        try SetupFiles.write(self.folder(url) + "/key", key + "\n", mode: 0o600)
        try SetupFiles.write(self.serverFile, url.text + "\n", mode: 0o600)
    }

    /// - Parameter url: nil: all.
    /// - Returns: the number of logins that were kept.
    func forget(_ url: ServerURL?) throws(CommandFailure) -> Int {
        guard SetupFiles.exists(self.path) else { return 0 }
        let all = try SetupFiles.list(self.path).filter { $0.hasPrefix("http") }
            .map { "\(self.path)/\($0)" }.filter { SetupFiles.exists($0 + "/key") }
        let folders = all.filter { folder in url.map { self.folder($0) == folder } ?? true }
        let current = url == nil ? nil : try self.server()
        if current.map(self.folder) == url.map(self.folder) {
            try Self.remove(self.serverFile)
        }
        for folder in folders {
            for name in ["key", "key.new", "ca.pem", "nodes"] {
                try Self.remove("\(folder)/\(name)")
            }
            rmdir(folder)
        }
        return folders.count
    }

    private static func remove(_ file: String) throws(CommandFailure) {
        guard unlink(file) == 0 || errno == ENOENT else { throw SetupFiles.failure("remove", file) }
    }
}
