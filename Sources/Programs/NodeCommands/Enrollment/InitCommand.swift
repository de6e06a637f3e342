// InitCommand.swift - posthouse init: an authority, a certificate, and this node as the only seed.

import ArgumentParser
import CLI
import CommandIO
import OpenSSL
import PeerProtocol
import Primitives
import Settings

struct InitCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Create a cluster with this machine as its first node.",
        discussion: """
            Writes pki/ and posthouse.d/cluster.toml next to the settings file, and restarts the \
            service. Queued mail is preserved.
            """)

    @Option(help: "The cluster's name. Defaults to posthouse.") var name: String?
    @OptionGroup var options: NewNodeOptions

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let file = try self.options.settingsFile(terminal)
        try Installation.change(file, terminal) { machine throws(CommandFailure) in
            let node = try NewNode(self.options, machine.settings, peer: nil)
            let service = RelayService(machine, terminal)
            if let cluster = machine.settings.cluster {
                try self.checkRepetition(node, cluster, machine)
                terminal.tell("cluster \(cluster.name) is already set up here; nothing changed")
            } else {
                try self.setUp(node, machine, service, terminal)
            }
            try service.start()
            terminal.tell("Next, for each further machine: posthouse token create\(machine.option)")
        }
    }

    private func checkRepetition(
        _ node: NewNode, _ cluster: Settings.Cluster, _ machine: Installation
    ) throws(CommandFailure) {
        let own = machine.settings.node.name
        guard !cluster.caKey.isEmpty, self.name ?? cluster.name == cluster.name, node.name == own,
            node.listen == cluster.listen, node.advertise == cluster.advertise
        else {
            throw CommandFailure(
                .badData,
                "this machine is already node \(own) of cluster \(cluster.name); edit [cluster] in "
                    + "its settings to change it, or add machines with posthouse token create")
        }
    }

    private func setUp(
        _ node: NewNode, _ machine: Installation, _ service: RelayService,
        _ terminal: Terminal
    ) throws(CommandFailure) {
        let name = try NewNode.name(self.name ?? "posthouse", option: "--name")
        try node.checkPort()
        let data = try machine.ownDataDirectory()
        let lines =
            ["# Written by posthouse init."]
            + machine.lines(for: node, cluster: name, seeds: ["\(node.name)@\(node.address)"])
            + [Settings.line("ca_key", machine.pki("ca.key")), "share_ca_key = true"]
        func write() throws(CommandFailure) {
            try Self.certify(node, machine, data, terminal.wallTime)
            try data.asOwner { () throws(CommandFailure) in
                try SetupFiles.write("\(data.path)/\(JoinProtocol.foundingPermit)", "", mode: 0o600)
            }
            try machine.commit(lines, data, terminal)
        }
        try service.whileStopped { () throws(CommandFailure) in
            let old = machine.settings.node.name
            if data.hasIdentity {
                guard node.name != old else { return try write() }
                terminal.tell("renaming \(old) needs an empty queue; without --node its mail stays")
            }
            try data.whileEmpty { () throws(CommandFailure) in
                try data.retireNode(terminal)
                try write()
            }
        }
        terminal.tell("\(node.name) at \(node.address) is the first node of cluster \(name)")
        let fingerprint = try CAShow.fingerprint(machine.pki("ca.pem"))
        terminal.tell("its authority has the SHA-256 fingerprint \(fingerprint)")
    }

    /// Uses the authority in pki/ if there is one.
    private static func certify(
        _ node: NewNode, _ machine: Installation, _ data: DataDirectory, _ now: WallTime
    ) throws(CommandFailure) {
        let key = try machine.nodeKey()
        let stored = (
            try SetupFiles.read(machine.pki("ca.pem")), try SetupFiles.read(machine.pki("ca.key"))
        )
        let (authority, certificate): (IssuedCertificate, String)
        do {
            if case (let certificate?, let key?) = stored {
                authority = IssuedCertificate(certificate: certificate, key: key)
            } else {
                authority = try CertificateAuthority.make(
                    name: "Posthouse CA",
                    validity: .years(CertificateAuthority.authorityYears, from: now))
            }
            certificate = try CertificateAuthority.certify(
                publicKey: key.publicKey, by: authority, name: node.name,
                hosts: [node.address.host, machine.settings.node.hostname],
                validity: .years(CertificateAuthority.nodeYears, from: now))
        } catch {
            throw CommandFailure(
                .badData, "\(error.detail); move \(machine.pki("")) away and repeat this command")
        }
        try machine.store("ca.key", authority.key, for: data)
        try machine.store("ca.pem", authority.certificate, for: data)
        try machine.store("node.key", key.privateKey, for: data)
        try machine.store("node.pem", certificate, for: data)
    }
}

extension InitCommand: CommandWithExamples {
    static let examples = [
        CommandExample("Create a cluster on this machine.", "init --listen 10.0.0.1:7650")
    ]
}
