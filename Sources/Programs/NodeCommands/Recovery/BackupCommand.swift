// BackupCommand.swift - posthouse backup save, verify and restore.
//
// See       Docs/Guides/Backup.md.

import API
import ArgumentParser
import CLI
import CommandIO
import OpenSSL
import Operations
import PeerProtocol
import Primitives
import Settings

struct BackupCommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Create, verify and restore backups.",
        subcommands: [BackupSave.self, BackupVerify.self, BackupRestore.self])
    static let examples = [
        CommandExample("Save the queue.", "backup save queue.backup"),
        CommandExample("Check that a backup is intact.", "backup verify queue.backup"),
        CommandExample(
            "Show what would be restored.", "backup restore queue.backup --dry-run"),
    ]
}

struct BackupSave: RecoveryCommand {
    static let configuration = CommandConfiguration(
        commandName: "save", abstract: "Back up all queued mail while the cluster is running.",
        discussion: """
            The backup contains the data that the cluster stores, with the secrets encrypted. It \
            contains neither the seal key nor the settings and certificates of each machine. Exit \
            code 10 means that the backup was written, but lacks some message bodies or other \
            data. --offline does not modify the node's disk. If that disk is damaged, the command \
            saves the intact data and lists the rest.
            """)
    @Argument(
        help: "The file to write. An earlier backup at this path is replaced.", completion: .file())
    var file: String
    @OptionGroup var server: AdminOptions
    @Flag(
        help: """
            Read the disk of the stopped local node, which has only its own share of the message \
            bodies.
            """)
    var offline = false
    @Option(help: "The settings file to use with --offline.")
    var config: String?

    func validate() throws {
        if self.config != nil, !self.offline {
            throw ValidationError("--config needs --offline; choose a running node with --server")
        }
    }

    func attempt(_ terminal: Terminal) throws {
        let (path, inventory) = try BackupFile.create(self.file) { write in
            if self.offline { return try self.readDisk(write, terminal) }
            try self.download(write, terminal)
            return nil
        }
        inventory.show(self.server.output, terminal)
        if let key = inventory.document.sealKey {
            terminal.tell(
                "Restoring its secrets needs seal key \(key). Save that once, apart from the "
                    + "backups: posthouse seal export FILE")
        }
        guard inventory.document.lost.isEmpty else {
            throw CommandFailure(.degraded, "saved \(path), without what is listed as lost")
        }
        guard inventory.document.noBody.isEmpty else {
            let remedy =
                self.offline ? "other nodes may have them" : "start all nodes and save again"
            throw CommandFailure(.degraded, "saved \(path), but bodies are missing; \(remedy)")
        }
        terminal.tell("saved and verified \(self.file)")
    }

    private func download(_ write: @escaping AdminClient.Sink, _ terminal: Terminal) throws {
        let api = APISession(self.server, terminal)
        do throws(CommandFailure) {
            _ = try api.client.bytes(API.backup, Nothing(), sink: write)
        } catch var failure {
            if failure.status.isTransient {
                failure.message += ". To save a stopped node's disk, add --offline"
            }
            throw failure
        }
    }

    private func readDisk(_ write: AdminClient.Sink, _ terminal: Terminal) throws -> Salvage {
        let local = try LocalNode(config: self.config ?? terminal.settingsFile, terminal)
        return try local.salvage { salvage in
            var encoder = BackupEncoder()
            try salvage.read { if let bytes = encoder.add($0) { try write(bytes) } }
            try write(encoder.finish())
        }
    }
}

struct BackupVerify: RecoveryCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Verify the integrity of a backup, without a running node.",
        discussion: """
            The exit code is 10 if the backup is intact but lacks some message bodies, and 65 if \
            it is unusable.
            """)
    @Argument(help: "The backup file.", completion: .file()) var file: String
    @OptionGroup var output: OutputOption
    @Option(
        help: ArgumentHelp(
            "Also check that this file contains the seal key for the backup's secrets.",
            valueName: "file"),
        completion: .file())
    var sealKey: String?

    func attempt(_ terminal: Terminal) throws {
        let inventory = try BackupSummary(of: BackupFile(self.file).read)
        inventory.show(self.output.format, terminal)
        if let sealKey { try inventory.secrets.check(GivenSealKeys(file: sealKey)) }
        guard inventory.document.noBody.isEmpty else {
            throw CommandFailure(.degraded, "\(self.file) is intact, but lacks some bodies")
        }
        terminal.tell("\(self.file) is intact")
    }
}

struct BackupRestore: RecoveryCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create a new cluster from a backup, on this stopped node.",
        discussion: """
            The node's queue must be empty. All restored mail is held until you run 'posthouse \
            queue release --held-by recovery'.
            """)
    @Argument(help: "The backup file.", completion: .file()) var file: String
    @OptionGroup var options: NewClusterOptions

    func attempt(_ terminal: Terminal) throws {
        let local = try LocalNode(config: self.options.config ?? terminal.settingsFile, terminal)
        let backup = try BackupFile(self.file)
        let theirs = try BackupSummary(of: backup.read).header.origin
        let ours = local.settings.backupOrigin
        guard theirs == ours || self.options.force else {
            throw CommandFailure(
                .badData,
                "\(self.file) is a backup of cluster \(Human.safe(theirs)), but this is \(ours); "
                    + "give this node that name first (posthouse init --name), or add --force"
            )
        }
        let keys = try self.options.givenKeys()
        try local.open(needsLog: false) { node in
            guard node.messageCount == 0 else {
                throw CommandFailure(
                    .tryAgain,
                    "this node's queue is not empty (messages: \(Human.count(node.messageCount))); "
                        + "deliver that mail first, or move \(local.settings.node.data) aside. If "
                        + "its cluster has lost the majority, use posthouse cluster recover --with "
                        + self.file)
            }
            try self.options.create(
                ClusterID(raw: Secrets.randomWord() | 1), from: backup.read, replacing: node, local,
                keys: keys, terminal
            ) { peers in
                "\(Human.safe(peers[0].node)) runs as part of a cluster; start this node to join "
                    + "it, or stop all nodes to restore"
            }
        }
    }
}
