// ClusterRecoverCommand.swift - posthouse cluster recover: a new cluster from one surviving disk.
//
// Never     while another node of a cluster runs: its Hello cannot tell whose log is newer.
// See       Docs/Guides/Backup.md#recovery.

import ArgumentParser
import CLI
import CommandIO
import OpenSSL
import Operations
import PeerProtocol
import Primitives

struct ClusterRecoverCommand: RecoveryCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract:
            "Create a new cluster from this stopped node, after most disks are permanently lost.",
        discussion: """
            First try to restart the nodes with their old disks, because that loses no mail. \
            Otherwise, run this command on the surviving node with the newest log. --dry-run shows \
            the log's term and index. All mail is held until you run 'posthouse queue release \
            --held-by recovery'. Nodes with the old disks cannot join the new cluster.
            """)
    @Option(
        help: ArgumentHelp(
            "A backup with message bodies that are missing from this disk. Can be repeated.",
            valueName: "file"), completion: .file())
    var with: [String] = []
    @OptionGroup var options: NewClusterOptions

    func attempt(_ terminal: Terminal) throws {
        let local = try LocalNode(config: self.options.config ?? terminal.settingsFile, terminal)
        let backups = try self.with.map { try BackupFile($0) }
        let keys = try self.options.givenKeys()
        try local.open(needsLog: true) { node in
            if node.hasMajority(with: []) {
                throw CommandFailure(
                    .tryAgain,
                    "this node is a majority by itself and needs no recovery; start it. "
                        + "To repeat a recovery, see Docs/Guides/Backup.md#recovery")
            }
            for backup in backups { try self.check(backup, node) }
            try self.options.create(
                node.header.cluster.successor(random: Secrets.randomWord()),
                from: { try node.read(bodiesFrom: backups.map { $0.read }, $0) },
                replacing: node, local, keys: keys, terminal,
                ifBodiesLack: "Some bodies are not here. Add --with FILE for your last backup, and "
                    + "for one of each other survivor (posthouse backup save --offline FILE)."
            ) { Self.refusal(while: $0, node) }
        }
    }

    private static func refusal(while peers: [Hello], _ node: OfflineNode) -> String {
        if let other = peers.first(where: { $0.cluster.replaces(node.header.cluster) }) {
            return "\(Human.safe(other.node)) already belongs to a new cluster; to join it, move "
                + "this node's data directory aside and start the node"
        }
        if node.hasMajority(with: peers.map(\.incarnation)) {
            return "a majority of the voters is there, so no recovery is needed; start this node. "
                + "If cluster status calls their disks rolled back, stop those nodes first"
        }
        let name = Human.safe(peers[0].node)
        guard peers[0].cluster == node.header.cluster else {
            return "\(name) runs as part of another cluster; stop it first"
        }
        guard peers[0].durableIndex > 0 else {
            return "\(name) waits for the old cluster; stop it and empty its data directory again"
        }
        return "\(name) has survived too. If it has no quorum, stop it, run posthouse backup save "
            + "--offline FILE there, and add --with FILE here"
    }

    private func check(_ backup: BackupFile, _ node: OfflineNode) throws {
        let header = try BackupSummary(of: backup.read).header
        guard !self.options.force else { return }
        guard header.cluster == node.header.cluster else {
            throw CommandFailure(
                .badData, "\(backup.path) is from another cluster; leave it out, or add --force")
        }
        guard !header.isNewer(than: node.header) else {
            throw CommandFailure(
                .tryAgain,
                "\(backup.path) has a newer log than this node; recover \(Human.safe(header.node)) "
                    + "or restore that backup instead, or add --force")
        }
    }
}
