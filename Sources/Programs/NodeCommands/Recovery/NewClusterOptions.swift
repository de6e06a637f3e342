// NewClusterOptions.swift - what `backup restore` and `cluster recover` share: ask, act, advise.

import API
import ArgumentParser
import CLI
import CommandIO
import Operations
import PeerProtocol
import Primitives
import Settings
import Storage

struct NewClusterOptions: ParsableArguments {
    @Option(help: "The settings file of this node. \(SetupFiles.defaultsText)")
    var config: String?
    @Option(
        help: ArgumentHelp(
            "A file from 'posthouse seal export', if this node does not have the seal key.",
            valueName: "file"), completion: .file())
    var sealKey: String?
    @Flag(help: "Show what may be lost or sent twice, without changing anything.")
    var dryRun = false
    @Flag(help: "Do not ask for confirmation.")
    var yes = false
    @Flag(help: "Override a safety check whose error message mentions this option.")
    var force = false
    @OptionGroup var output: OutputOption

    /// A node that takes new members needs its reserve, spare segments and low-water mark.
    private static let workingBytes: UInt64 = 1 << 30

    /// Call before the command acts as the relay's user, who may not read the file.
    func givenKeys() throws -> GivenSealKeys? { try self.sealKey.map(GivenSealKeys.init(file:)) }

    /// - Parameter refusal: what to do about other nodes that run.
    func create(
        _ cluster: ClusterID, from saved: @escaping BackupSource, replacing node: OfflineNode,
        _ local: LocalNode, keys: GivenSealKeys?, _ terminal: Terminal,
        ifBodiesLack advice: String? = nil,
        refusal: ([Hello]) -> String
    ) throws {
        func checkPeers(_ tell: (String) -> Void) throws {
            let peers = try local.runningPeers(of: node, isForced: self.force, tell)
            guard peers.isEmpty else { throw CommandFailure(.tryAgain, refusal(peers)) }
        }
        try checkPeers(terminal.tell)
        let ended = try EndedMail(in: saved, local.settings)
        let source = ended.filter(saved)
        var inventory = try BackupSummary(of: source)
        let restored = try RestoredSecrets(inventory.secrets, given: keys, local.settings)
        inventory.use(restored.secrets)
        inventory.show(self.output.format, terminal)
        Self.tellLosses(besides: ended, terminal)
        if let advice, !inventory.document.noBody.isEmpty { terminal.tell(advice) }
        if let key = inventory.document.sealKey, restored.secrets.sealKey == nil {
            terminal.tell(
                "This node lacks seal key \(key), so the secrets are lost. To keep them, add "
                    + "--seal-key FILE: an export, or the file seal.key of any former node.")
        }
        try local.requireSeed()
        if !self.force {
            let volume = UInt64(try DiskFiles().space(local.settings.node.data).total)
            try local.requireSpace(
                inventory.storedBytes + min(Self.workingBytes, volume / 4), or: ", or add --force")
        }
        guard !self.dryRun else { return terminal.tell("Nothing changed.") }
        if !self.yes {
            try terminal.confirm(
                "Make \(local.settings.node.name) a new cluster with this mail?",
                hint: "add --yes to go on")
        }
        try restored.saveKeys()
        let archive = try NewCluster.create(
            cluster, from: restored.filter(source), replacing: node, local.settings,
            now: terminal.wallTime
        ) { lost in
            guard Set(inventory.document.noBody.map(\.id)).isSuperset(of: lost.map(\.text)) else {
                throw CommandFailure(
                    .inputOutput,
                    "more bodies are unreadable now, so nothing changed; check the disk and run "
                        + "this again")
            }
            // The question and the copy may have taken hours.
            try checkPeers { _ in }
        }
        Self.tellNextSteps(local.settings, inventory.document, archive: archive, terminal)
    }

    private static func tellLosses(besides ended: EndedMail, _ terminal: Terminal) {
        if let fault = ended.fault {
            terminal.tell("Not all of this node's history can be read: \(Human.safe(fault))")
        }
        terminal.tell(
            "Recipients left out, because this node's history shows them as delivered: "
                + Human.count(ended.deliveredCount))
        terminal.tell(
            "Mail accepted after that log index is lost, as are later changes of keys and lists. "
                + "Mail that was delivered, dropped or bounced after it, and that this node's "
                + "history does not show, is sent when you release it.")
    }

    private static func tellNextSteps(
        _ settings: Settings, _ restored: BackupDocument, archive: String, _ terminal: Terminal
    ) {
        var steps = ["Start this node: systemctl start posthouse"]
        if !restored.lostSecrets.isEmpty {
            steps.append("Give the lost secrets again; posthouse seal status lists them")
        }
        steps.append("If this node's settings files are newer, run: posthouse config submit")
        if let cluster = settings.cluster {
            let meanwhile =
                cluster.copies ?? cluster.seeds.count > 1
                ? "new mail and bounces wait" : "new mail has only one copy"
            steps.append(
                "Start the other nodes with empty data directories, or join new ones. "
                    + "Until then, \(meanwhile).")
        }
        steps.append("Check posthouse queue list, then: posthouse queue release --held-by recovery")
        steps.append("Delete the old data when you no longer need it: \(archive)")
        terminal.tell("\(settings.node.name) is now a new cluster, and all its mail is held. Next:")
        for (place, step) in steps.enumerated() { terminal.tell("  \(place + 1). \(step)") }
    }
}
