// SharedFiles.swift - checks files of shared settings without the node that will read them.
//
// An installation file, or a file of posthouse.d, says nothing about a machine. So the files are
// read as posthouse.d of an imaginary member of a cluster, with the checks that a node makes.

import MemoryFiles
import Primitives
package import Settings

package enum SharedFiles {
    private static let machine = """
        [node]
        name = "a"
        hostname = "relay.example.com"
        [cluster]
        name = "imaginary"
        listen = "127.0.0.1:7650"
        seeds = ["a@127.0.0.1:7650"]
        ca = "ca.pem"
        certificate = "a.pem"
        key = "a.key"
        """

    /// - Parameter needsSecrets: false if certificates, secrets and the users file may be missing.
    package static func checked(
        _ paths: [String], needsSecrets: Bool, _ files: FileAccess = .system
    ) throws(SettingsFaults) -> Settings {
        var documents: [SettingsDocument] = []
        for path in paths {
            documents += try SettingsParser.documents(path, files, withFolder: false)
            documents[documents.count - 1].file = path
        }
        var access = files
        let optional = documents.flatMap(PartEntry.all).flatMap(\.namedFiles).filter { key, path in
            path.hasPrefix(MemoryFile.prefix)
                || !needsSecrets && (SettingsBundle.isCredential(key: key) || key == "relay.users")
        }
        access.optionalPaths = Set(optional.map(\.path))
        access.checksMachine = false
        let main: SettingsDocument
        do {
            main = try SettingsParser.document(Self.machine, file: nil)
        } catch {
            unreachable("the text is TOML")
        }
        return try SettingsParser.checked([main] + documents, path: paths[0], files: access)
    }
}
