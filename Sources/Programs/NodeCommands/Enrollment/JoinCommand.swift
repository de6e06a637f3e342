// JoinCommand.swift - posthouse join: from a token to a node that is set up for its cluster.
//
// Order     1 A dry run, so that a refusal does not disturb the running node. 2 The node stops; its
//           queue must be empty. 3 The key is synced, since only its owner can repeat step 4. 4 The
//           token is spent. 5 Certificates, data directory, settings. 6 Another dry run fetches the
//           DNS plan. 7 The node starts.

import API
import ArgumentParser
import CLI
import CommandIO
import DKIM
import NodeAPI
import OpenSSL
import Operations
import Primitives
import Settings
import SettingsFiles

struct JoinCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Add this machine to a cluster, using a join token.",
        discussion: """
            Writes pki/ and posthouse.d/cluster.toml next to the settings file, and restarts the \
            service. This machine's queue must be empty. If the command is interrupted, run it \
            again.
            """)

    @Argument(help: "The host and peer port of any node in the cluster. The port defaults to 7650.")
    var address: String
    @Option(
        name: [.customLong("join-token-file"), .customLong("token-file")],
        help: ArgumentHelp(
            """
            A file with the join token from 'posthouse token create', or - for standard input. \
            This is not the admin token.
            """, valueName: "file"))
    var tokenFile: String
    @Flag(help: "Replace a lost node that had the same name but a different address.")
    var replace = false
    @Flag(help: .private) var ownRoutes = false
    @Option(help: "This machine's DNS name, which is required for direct delivery.")
    var hostname: String?
    @Option(
        help: ArgumentHelp(
            "The public IP address that this machine sends from, if it is behind NAT.",
            valueName: "address"))
    var publicAddress: [String] = []
    @OptionGroup var options: NewNodeOptions

    func validate() throws {
        guard self.ownRoutes else { return }
        throw ValidationError(
            "--own-routes no longer exists, because all nodes use the same routes. Leave it out, "
                + "and add the routes that you need to the cluster: posthouse config add FILE")
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let file = try self.options.settingsFile(terminal)
        try Installation.change(file, terminal) { machine throws(CommandFailure) in
            let address = try NewNode.endpoint(self.address)
            let token = try JoinToken.read(self.tokenFile, terminal)
            let client = JoinClient(address: address, secret: token.secret, token: token)
            let service = RelayService(machine, terminal)
            let data = try DataDirectory(machine)
            if let cluster = machine.settings.cluster {
                let state =
                    "this machine is already node \(machine.settings.node.name) of cluster "
                    + cluster.name
                if try Self.hasJoined(machine, client, data) {
                    terminal.tell("\(state); nothing changed")
                    try self.writeIdentity(machine, terminal)
                    return try self.start(service, client, machine.file, terminal)
                }
                guard !data.hasIdentity else {
                    throw CommandFailure(
                        .badData,
                        "\(state); to join anew, empty it (posthouse cluster remove, or let a "
                            + "single node deliver its mail), stop it, and move \(data.path) aside")
                }
            }
            try self.join(client, machine, data, service, terminal)
        }
    }

    /// A playbook may repeat the command with a new token.
    private static func hasJoined(
        _ machine: Installation, _ client: JoinClient, _ data: DataDirectory
    ) throws(CommandFailure) -> Bool {
        if try SetupFiles.read(machine.dropIn)?.hasPrefix(Self.heading(client)) == true {
            return true
        }
        guard data.hasIdentity, let file = machine.settings.cluster?.ca,
            let authority = try SetupFiles.read(file)
        else { return false }
        // If the token's cluster does not answer, the caller says what this machine is.
        return (try? client.isOfCluster(trusting: authority)) == true
    }

    /// By this line a repeated command recognizes its own work.
    private static func heading(_ client: JoinClient) -> String {
        "\(NodeFiles.joinMark), token \(SHA256.shortHex(client.secret).prefix(12))."
    }

    private func join(
        _ client: JoinClient, _ machine: Installation, _ data: DataDirectory,
        _ service: RelayService, _ terminal: Terminal
    ) throws(CommandFailure) {
        let node = try NewNode(self.options, machine.settings, peer: client.address)
        _ = try self.hostname.map(KeyName.checkedDomain)
        _ = try Installation.checkedPublicAddresses(self.publicAddress)
        let key = try machine.nodeKey()
        var request = self.dryRun(client, node, key)
        _ = try client.ask(request)
        try node.checkPort()
        request.isDryRun = false
        try service.whileStopped { () throws(CommandFailure) in
            try data.whileEmpty { () throws(CommandFailure) in
                try machine.store("node.key", key.privateKey, for: data)
                let answer = try client.ask(request)
                try machine.store("ca.pem", answer.authority, for: data)
                try machine.store("node.pem", answer.certificate, for: data)
                try data.retireNode(terminal)
                let lines = machine.lines(for: node, cluster: answer.cluster, seeds: answer.seeds)
                try machine.commit([Self.heading(client)] + lines, data, terminal)
                try self.writeIdentity(Installation(machine.file, terminal), terminal)
                terminal.tell(
                    "\(node.name) at \(node.address) is set up for cluster "
                        + Human.safe(answer.cluster))
                Self.tellOfSharedSettings(in: machine, terminal)
            }
        }
        terminal.tell("it gets its other settings from the cluster")
        try self.start(service, client, machine.file, terminal)
    }

    private static func tellOfSharedSettings(in machine: Installation, _ terminal: Terminal) {
        // `try?`: the files have just been loaded.
        for path in (try? NodeFiles(machine.file).filesWithSharedEntries) ?? [] {
            terminal.tell(
                "\(path) has shared settings; they will apply on all nodes if no other node has "
                    + "such files, or if most voters have the same")
        }
    }

    private func dryRun(_ client: JoinClient, _ node: NewNode, _ key: KeyPair) -> JoinRequest {
        var request = JoinRequest()
        request.secret = client.secret
        request.node = node.name
        request.address = "\(node.address)"
        request.publicKey = key.publicKey
        request.replaces = self.replace
        request.isDryRun = true
        request.readsParts = true
        return request
    }

    /// Starts the node, or says how to, and prints the DNS records that the node needs.
    private func start(
        _ service: RelayService, _ client: JoinClient, _ file: String, _ terminal: Terminal
    ) throws(CommandFailure) {
        var machine = try Installation(file, terminal)
        let isRunning = AdminClient.running(file) != nil
        // The join has succeeded, so a missing plan is no failure.
        var answer = isRunning ? nil : try? self.askForPlan(client, machine)
        if answer?.deliversDirectly == true, self.findPublicAddress(machine, terminal) {
            machine = try Installation(file, terminal)
            // Without a plan for the new address, the running node is asked below.
            answer = try? self.askForPlan(client, machine)
        }
        try service.start()
        var plan = answer?.plan
        // Only the running node is left to ask. Without its answer, general advice follows.
        if plan == nil { plan = try? AdminClient.running(file)?.call(API.dnsPlan).value }
        let settings = machine.settings
        if let plan, !plan.domains.isEmpty || plan.records.contains(where: { $0.node != nil }) {
            return Self.tellNeeds(of: settings.node.name, in: plan, terminal)
        }
        guard answer?.deliversDirectly != false, settings.generalRoute?.isDirect != false else {
            return
        }
        let hostname = settings.node.hostname
        let step =
            Settings.isPublic(hostname: hostname)
            ? ""
            : "run posthouse setup DOMAIN --hostname NAME, since \(hostname) is not public; "
        terminal.tell(
            "to deliver directly, this node needs a host name with reverse DNS, and a place in "
                + "SPF: \(step)posthouse dns prints the records")
    }

    /// - Returns: whether an address has been stored.
    private func findPublicAddress(_ machine: Installation, _ terminal: Terminal) -> Bool {
        let hostname = machine.settings.node.hostname
        do {
            let found = try machine.publicAddresses(given: [], hostname: hostname, domain: "") {
                guard terminal.isInteractive else { return nil }
                return SavedText.trimmed((terminal.ask("\($0): ") ?? "")[...]).nilIfEmpty
            }
            guard let address = found.first else { return false }
            try machine.write(hostname: hostname, publicAddresses: found, terminal)
            terminal.tell("this node sends from \(address), through NAT")
            return true
        } catch {
            terminal.tell("warning: no public address is stored: \(error.message)")
            return false
        }
    }

    /// A node that has not run yet knows neither the cluster's routes nor its domains.
    private func askForPlan(_ client: JoinClient, _ machine: Installation) throws(CommandFailure)
        -> JoinAnswer
    {
        let node = try NewNode(self.options, machine.settings, peer: client.address)
        let key = try machine.nodeKey()
        var request = self.dryRun(client, node, key)
        do { try request.sign(with: key) } catch { throw CommandFailure(.badData, error.detail) }
        request.sender = SendersDocument.Node(machine.settings)
        return try client.ask(request)
    }

    /// Stores `--hostname` and `--public-address`.
    private func writeIdentity(_ machine: Installation, _ terminal: Terminal) throws(CommandFailure)
    {
        try machine.write(
            hostname: try self.hostname.map(KeyName.checkedDomain)
                ?? machine.settings.node.hostname,
            publicAddresses: try Installation.checkedPublicAddresses(self.publicAddress), terminal)
    }

    private static func tellNeeds(of node: String, in whole: DNSPlanDocument, _ terminal: Terminal)
    {
        var plan = whole
        plan.records.removeAll { record in
            let isShared = ["spf", "nodes"].contains(record.purpose) && record.level != "warning"
            return record.action == "keep" || record.node != node && !isShared
        }
        guard !plan.records.isEmpty else {
            return terminal.tell("this node needs no further DNS records")
        }
        terminal.tell(
            "\nthis node still needs these DNS records; posthouse dns shows them again:\n")
        terminal.write(plan.text)
    }
}

extension JoinCommand: CommandWithExamples {
    static let examples = [
        CommandExample(
            "Run this on the new machine, with a token from an existing node.",
            "join 10.0.0.1 --join-token-file join.token")
    ]
}
