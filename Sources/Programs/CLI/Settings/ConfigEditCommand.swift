// ConfigEditCommand.swift - posthouse config edit: opens the cluster's settings in an editor.
//
// Never     loses what the operator has typed: a text that is not stored stays in its file.

import API
import ArgumentParser
import CommandIO
import Glibc
import SettingsFiles

struct ConfigEditCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "edit", abstract: "Edit the cluster's settings in a text editor.",
        discussion: """
            The editor is $VISUAL, $EDITOR, or the system's default. Every node checks the result \
            before it is stored. If somebody else has changed the settings in the meantime, the \
            command shows that change instead of overwriting it. If your text cannot be stored, it \
            is saved to a file.
            """)
    @OptionGroup var change: ConfigChange

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let chosen = terminal.variable("VISUAL") ?? terminal.variable("EDITOR")
        guard chosen != nil || terminal.isInteractive else {
            throw CommandFailure(
                .usage, "there is no terminal for an editor; use posthouse config set or config add"
            )
        }
        let editor = chosen ?? (SetupFiles.exists("/usr/bin/editor") ? "editor" : "vi")
        let present = try APISession(self.change.server, terminal).client.config()
        let folder = try Self.privateFolder(terminal)
        let path = folder + "/cluster.toml"
        let original = present.version == 0 ? "" : present.heading(.draft) + present.editableText
        try SetupFiles.write(path, original, mode: 0o600)
        do {
            try self.edit(path, with: editor, from: present, original: original, terminal)
        } catch {
            // A file that cannot be read may still hold the operator's work.
            let isUnchanged = (try? SetupFiles.read(path)) == original
            if isUnchanged || error.status == .degraded {
                try SetupFiles.removeTree(folder)
            } else {
                terminal.tell("your text is kept; to store it, run posthouse config apply \(path)")
            }
            throw error
        }
        try SetupFiles.removeTree(folder)
    }

    private func edit(
        _ path: String, with editor: String, from present: ConfigDocument, original: String,
        _ terminal: Terminal
    ) throws(CommandFailure) {
        var change = self.change
        change.yes = change.yes || !terminal.isInteractive
        // Only the operator's answer repeats this loop.
        while true {
            try Self.run(editor, on: path)
            do throws(CommandFailure) {
                let text = try terminal.settingsText(of: path)
                guard text != original else { return terminal.tell("nothing changed") }
                // The heading lets the node find a colleague's change. Without one, any is refused.
                let hasHeading = SettingsHeading(in: text) != nil
                change.base = self.change.base ?? (hasHeading ? nil : present.version)
                _ = try change.store(text, name: path, refusesEmpty: true, terminal)
                return
            } catch {
                guard terminal.isInteractive, error.status == .configuration else { throw error }
                terminal.tell("posthouse: \(error.message)")
                let answer = terminal.ask("edit the text again? [Y/n] ")?.lowercased()
                guard let answer, !answer.hasPrefix("n") else { throw CommandFailure(error.status) }
            }
        }
    }

    /// The operator may type a password into the file.
    private static func privateFolder(_ terminal: Terminal) throws(CommandFailure) -> String {
        let parent = terminal.variable("TMPDIR") ?? "/tmp"
        var template = Array("\(parent)/posthouse-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw .system("cannot create a folder in \(parent)")
        }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// The shell reads the editor's name, which may have options, as in `code --wait`.
    private static func run(_ editor: String, on path: String) throws(CommandFailure) {
        let child = try ChildProcess(["/bin/sh", "-c", "\(editor) \"$1\"", "sh", path]).start(
            editor)
        // Ctrl-C belongs to the editor while it runs.
        let handler = signal(SIGINT, SIG_IGN)
        defer { signal(SIGINT, handler) }
        guard ChildProcess.wait(for: child) == 0 else {
            throw CommandFailure(
                .inputOutput,
                "the editor \(editor) has failed, so nothing was stored; choose one with $EDITOR")
        }
    }
}
