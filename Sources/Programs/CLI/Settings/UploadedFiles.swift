// UploadedFiles.swift - the certificates and secrets that this user has given to a cluster before.
//
// Why       stored settings can name any path. Only this machine knows which ones its user chose.
// Format    a symbolic link for each file, named by the hash of its path. So it needs no lock.

import API
package import CommandIO
import Glibc
import OpenSSL
package import SettingsFiles

package struct UploadedFiles {
    /// Nil without a home.
    private let folder: String?

    package init(_ terminal: Terminal) {
        // A systemd timer has no $HOME, and sudo may keep that of another user.
        let account = getpwuid(geteuid()).map { String(cString: $0.pointee.pw_dir) }
        let home = [terminal.environment("HOME"), account].compactMap(\.self).first { path in
            var facts = stat()
            return stat(path, &facts) == 0 && facts.st_uid == geteuid()
        }
        self.folder = home.map { "\($0)/.config/posthouse/uploaded" }
    }

    func contains(_ path: String) -> Bool {
        self.folder.map { SetupFiles.exists("\($0)/\(Self.name(of: path))") } ?? false
    }

    /// Adds the files that were read for `bundle`.
    ///
    /// - Parameter base: the folder from which relative paths count.
    package func add(of bundle: SettingsBundle, base: String) throws(CommandFailure) {
        let names = try bundle.fileNames(onlyCredentials: true).filter { bundle.files[$0] != nil }
        self.add(
            try names.map { $0.hasPrefix("/") ? $0 : "\(base)/\($0)" }.map(SetupFiles.absolute))
    }

    /// Forgets the files that are gone. A failure only makes `config refresh` ask for the paths.
    func add(_ paths: [String]) {
        let paths = paths.filter { $0.hasPrefix("/") && SetupFiles.exists($0) }
        guard let folder, !paths.isEmpty else { return }
        for own in [SetupFiles.parent(of: folder), folder] {
            // Without the folder, no link is made below.
            try? SetupFiles.makeFolder(own, mode: 0o700)
        }
        // A folder that cannot be read has nothing to forget.
        let links = ((try? SetupFiles.list(folder)) ?? []).map { "\(folder)/\($0)" }
        for link in links where !SetupFiles.exists(link) { unlink(link) }
        for path in paths { _ = symlink(path, "\(folder)/\(Self.name(of: path))") }
    }

    /// Equal for "/a//b" and "/a/./b".
    static func parts(of path: String) -> [Substring] {
        path.split(separator: "/").filter { $0 != "." }
    }

    private static func name(of path: String) -> String {
        SHA256.digest(Array(Self.parts(of: path).joined(separator: "/").utf8)).hex
    }
}

extension AdminClient {
    /// Lets the node of this machine submit later edits of the files that a command has stored.
    ///
    /// - Parameters:
    ///   - paths: the absolute path of each file, by its name in the settings.
    ///   - version: has the content of those files.
    ///   - settings: the settings file of this machine's node.
    /// - Returns: the paths whose edits the node will not submit.
    @discardableResult
    package func link(_ paths: [String: String], version: UInt64, settings: String) -> [String] {
        guard !paths.isEmpty else { return [] }
        // The command may have gone to another cluster, or lack the right to ask this node.
        guard let own = try? AdminClient.running(settings)?.config(version: version),
            // Without the version, the files are not linked.
            let stored = try? self.config(version: version), own.time == stored.time,
            own.by == stored.by, own.text == stored.text
        else { return paths.values.sorted() }
        let directory = NodeFiles.dataDirectory(of: settings)
        let links = paths.map { FileLink(version: version, name: $0.key, path: $0.value) }
        return links.filter { !$0.isProtected(for: directory) || !$0.write(to: directory) }
            .map(\.path).sorted()
    }
}

extension SettingsBundle {
    /// The absolute paths of the files that were read for this bundle, by their names.
    ///
    /// - Parameter base: the folder from which relative paths are resolved.
    package func pathsOfReadFiles(base: String) throws(CommandFailure) -> [String: String] {
        var paths: [String: String] = [:]
        for name in try self.fileNames(onlyCredentials: false) where self.files[name] != nil {
            paths[name] = try SetupFiles.absolute(name.hasPrefix("/") ? name : "\(base)/\(name)")
        }
        return paths
    }

    func fileNames(onlyCredentials: Bool) throws(CommandFailure) -> [String] {
        do { return try self.namedFiles(onlyCredentials: onlyCredentials) } catch {
            throw CommandFailure(.badData, "\(error); use the nodes' release")
        }
    }
}
