// AppliedFile.swift - remembers which versions of the settings were stored from one file.
//
// An operator saves `config show` as version 1, edits the file, and applies it as version 2. The
// file's heading still names version 1, so version 2 looks like a colleague's change when the file
// is applied again. The author's name cannot tell them apart, because both may be root. The
// command therefore notes the versions that it stores from the file, and sends that list along.
//
// Format    one record for each path and user of sudo: the file's heading, and then the heading
//           of each version. A file with another heading begins a new record.
// Never     needed for safety: without a record, every later version counts as a colleague's.

import API
import CommandIO
import Glibc
import OpenSSL
import SettingsFiles

struct AppliedFile {
    private let record: String
    private let opening: String
    /// The headings of the versions that were stored from the file, one on each line.
    private(set) var versions = ""

    /// Nil for a pipe, for a text whose age is never checked, and for a user without a home.
    ///
    /// - Parameter file: a path, or "-" for standard input.
    init?(_ file: String, text: String, _ terminal: Terminal) {
        guard let heading = SettingsHeading(in: text), heading.ageCheck != nil,
            let folder = UploadedFiles.recordFolder(named: "applied", terminal),
            let resolved = realpath(file == "-" ? "/dev/stdin" : file, nil)
        else { return nil }
        let path = String(cString: resolved)
        free(resolved)
        var facts = stat()
        guard stat(path, &facts) == 0, facts.st_mode & S_IFMT == S_IFREG else { return nil }
        let user = terminal.environment("SUDO_USER") ?? ""
        let name = SHA256.digest(Array("\(user):\(path)".utf8)).hex
        let opening = heading.line(by: "-")
        self.record = "\(folder)/\(name)"
        self.opening = opening
        // A record that cannot be read counts as empty.
        let saved: String = (try? SetupFiles.read("\(folder)/\(name)")) ?? ""
        if saved.hasPrefix(opening) { self.versions = String(saved.dropFirst(opening.count)) }
    }

    func add(version: UInt64, _ client: AdminClient) throws(CommandFailure) {
        let stored = try client.config(version: version)
        let heading = SettingsHeading(
            version: version, time: stored.time ?? "-", ageCheck: .applied)
        let folder = SetupFiles.parent(of: self.record)
        try SetupFiles.makeFolder(SetupFiles.parent(of: folder), mode: 0o700)
        try SetupFiles.makeFolder(folder, mode: 0o700)
        let text = self.opening + self.versions + heading.line(by: "-")
        try SetupFiles.write(self.record, text, mode: 0o600)
    }
}
