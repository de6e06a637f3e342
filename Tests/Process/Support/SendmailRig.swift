// SendmailRig.swift - a drop folder, the program under its other names, and a relay to start.

import Foundation

struct SendmailRig {
    let sink: Sink
    let relay: Relay
    let drop: String

    /// - Parameter settings: more keys of `[relay]`.
    init(aliases: String = "", settings more: String = "") throws {
        let folder = try Folder()
        self.sink = try Sink()
        self.drop = folder.path + "/drop"
        try FileManager.default.createDirectory(
            atPath: self.drop, withIntermediateDirectories: false)
        try folder.write("aliases", aliases.replacing("$DIR", with: folder.path))
        for name in ["sendmail", "mailq", "newaliases"] {
            try FileManager.default.createSymbolicLink(
                atPath: "\(folder.path)/\(name)", withDestinationPath: Relay.binary())
        }
        var settings = RelaySettings(sinkPort: self.sink.port)
        settings.relay = "drop_folder = \"\(self.drop)\"\ndefault_domain = \"l.example\"\n\(more)"
        self.relay = try Relay(settings, folder: folder, starts: false)
    }

    /// Runs a shell command in the drop folder, with the three names first on the path.
    func shell(_ command: String, input: String = "") throws -> ChildProcess.State {
        let path = self.relay.folder.path
        return try run(
            "sh", ["-ec", "PATH=\(path):$PATH; cd \(self.drop); \(command)"], input: input,
            environment: [
                "POSTHOUSE_DROP_FOLDER": self.drop, "POSTHOUSE_ALIASES": path + "/aliases",
                "POSTHOUSE_SERVER": self.relay.server,
            ])
    }

    /// The output of a command that must succeed.
    @discardableResult
    func output(_ command: String, input: String = "") throws -> String {
        let ended = try self.shell(command, input: input)
        guard ended.status == 0 else { throw Failure("\(command): \(ended.errorText)") }
        return ended.outputText
    }

    func files(_ suffix: String = "") throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: self.drop)
            .filter { $0.hasSuffix(suffix) }.sorted()
    }
}
