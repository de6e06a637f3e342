// SetupCommand.swift - posthouse setup: settings, a DKIM key and a first login.
//
// Order     1 Ask, check, and try the smart host; nothing has changed yet. 2 This machine's files.
//           3 Through a running node: the cluster's settings, the key, and last the logins, which
//           are shown only once.
// Rule      each step changes only what differs, so a second run finishes an interrupted one.

import API
import ArgumentParser
import CLI
import CommandIO
import DKIM
import OpenSSL
import Primitives
import Settings
import SettingsFiles

struct SetupCommand: CLICommand, CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Configure this machine to send mail for a domain.",
        discussion: """
            Creates the settings, a DKIM key, an SMTP user and an API key for the console, and \
            prints the DNS records to publish. On a terminal, the command asks for any values that \
            the options do not provide. A smart host is tested before it is stored. Run the \
            command again to add a domain or a certificate, or to correct a value. Only the values \
            that you specify are changed.
            """)
    static let examples = [
        CommandExample("Set up a relay interactively.", "setup example.com"),
        CommandExample("Set up direct delivery without any questions.", "setup example.com --yes"),
        CommandExample("Send through Google Workspace.", "setup example.com --provider google"),
        CommandExample(
            "Relay for an office's printers.",
            "setup example.com --provider google --allow 192.168.1.0/24"),
    ]

    @Argument(help: "The domain in your From addresses.") var domain: String
    @Option(
        help: ArgumentHelp(
            "A smart host, such as smtp://HOST:587. By default, mail goes directly to MX hosts.",
            valueName: "url"))
    var via: String?
    @Option(
        help: "Use the preset for a well-known smart host. --via overrides the preset's address.")
    var provider: SmartHostPreset?
    @Option(help: "The Amazon SES region. Defaults to $AWS_REGION.") var region: String?
    @Option(help: "The user name for the smart host. Defaults to $POSTHOUSE_VIA_USER.")
    var user: String?
    @Option(
        help: """
            A file with the smart host's password. By default, the password is read from \
            $POSTHOUSE_VIA_PASSWORD.
            """)
    var passwordFile: String?
    @Option(help: "The Microsoft 365 tenant id for OAuth, or the URL of the token endpoint.")
    var tenant: String?
    @Option(name: .customLong("client-id"), help: "The application's OAuth client id.")
    var clientID: String?
    @Option(help: "A file with the application's OAuth client secret.")
    var clientSecretFile: String?
    @Option(help: "A PEM file with the application's OAuth certificate, instead of a secret.")
    var clientCertificate: String?
    @Option(help: "A PEM file with that certificate's private key. The default is the same file.")
    var clientKey: String?
    @Flag(help: "Store the smart host without testing it.") var force = false
    @Option(
        help: ArgumentHelp(
            """
            A network that may send without a password, such as 192.168.1.0/24. Can be repeated. \
            These networks replace the previously allowed networks.
            """,
            valueName: "network"))
    var allow: [String] = []
    @Option(
        help: "This machine's DNS name. By default, a name that no other machine uses is chosen.")
    var hostname: String?
    @Option(
        help: ArgumentHelp(
            "The public IP address that this machine sends from, if it is behind NAT.",
            valueName: "address"))
    var publicAddress: [String] = []
    @Option(
        help: """
            The address that receives mail about the relay's problems. Defaults to \
            postmaster@DOMAIN.
            """)
    var postmaster: String?
    @Option(
        help: """
            A PEM file with a certificate, which enables port 587. Defaults to certbot's \
            certificate for the host name, if there is one.
            """)
    var certificate: String?
    @Option(help: "A PEM file with the certificate's private key.") var key: String?
    @Option(help: "The settings file, which is created if it does not exist.") var config: String?
    @Flag(help: "Do not ask for confirmation.") var yes = false
    @OptionGroup var output: OutputOption

    var hasOAuth: Bool {
        [self.tenant, self.clientID, self.clientSecretFile, self.clientCertificate, self.clientKey]
            .contains { $0 != nil }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let file = self.config ?? terminal.settingsFile
        try Installation.change(file, terminal) { machine throws(CommandFailure) in
            let plan = try SetupPlan(self, machine, terminal)
            for line in plan.summary { terminal.tell(line) }
            for warning in try plan.warningsOfDNS() { terminal.tell("warning: \(warning)") }
            try plan.tryRoute()
            if !self.yes { try terminal.confirm("set this up?", hint: "add --yes to set this up") }
            try plan.writeFiles()
            try self.finish(plan, try Installation(file, terminal), terminal)
        }
    }

    private func finish(_ plan: SetupPlan, _ machine: Installation, _ terminal: Terminal)
        throws(CommandFailure)
    {
        let node = SetupNode(machine, terminal)
        defer { node.stopIfOurs() }
        let client = try node.start()
        let present = try client.call(API.showConfig).value
        if let bundle = try plan.bundle(over: present) {
            var request = ConfigApplyRequest()
            request.bundle = Base64.text(bundle.encoded)
            request.options.base = present.version
            let version = try client.call(API.applyConfig, body: request).value.version
            try UploadedFiles(terminal).add(of: bundle, base: ".")
            let paths = try bundle.pathsOfReadFiles(base: ".")
            client.link(paths, version: version, settings: machine.file)
        }
        let ready = try Installation(machine.file, terminal)
        var report = SetupReport(
            plan: plan, machine: ready,
            dns: try Self.dnsPlan(after: plan, ready.settings, client), startStep: node.stepLeft
        )
        // A failure of the second login must not hide the first one's secret.
        defer { terminal.show(report.json, as: self.output.format) { report.text } }
        if report.acceptsLogins { report.password = try Self.firstPassword(client) }
        report.consoleKey = try Self.firstKey(client)
    }

    /// Gives the domain a key if it has none. The plan is computed here, since a node that still
    /// needs a restart has its former name.
    private static func dnsPlan(after plan: SetupPlan, _ settings: Settings, _ client: AdminClient)
        throws(CommandFailure) -> DNSPlanDocument
    {
        let domain = plan.domain
        var query = DomainQuery()
        query.domain = domain
        var known = try client.call(API.listDomains, query: query).value.domains
        if known.isEmpty {
            var request = AddDomainRequest()
            request.domain = domain
            known = [try client.call(API.addDomain, body: request).value]
        }
        var nodes = SendingNodes(settings, domain: domain, isAlone: !settings.isClustered) {
            client
        }
        nodes.former = plan.formerAddresses.compactMap { IPAddress($0) }
        let planner = DomainPlanner(
            domain, settings, nodes: nodes, known: known, files: KeyFiles(settings.dkim.keys))
        return try DNSClient(settings).compute { DomainPlanner.plan(of: [planner], $0) }
    }

    /// Nil if there is a user already.
    private static func firstPassword(_ client: AdminClient) throws(CommandFailure) -> String? {
        guard try client.call(API.listUsers).value.users.isEmpty else { return nil }
        var path = UserPath()
        path.name = SetupReport.user
        var request = UserRequest()
        // Letters and digits need no quoting in a URL or a shell.
        let characters = Base64.text(Secrets.randomBytes(48)).filter { $0.isLetter || $0.isNumber }
        request.password = String(characters.prefix(24))
        _ = try client.call(API.putUser, path, body: request)
        return request.password
    }

    /// Nil if an operator has a key already.
    private static func firstKey(_ client: AdminClient) throws(CommandFailure) -> String? {
        var query = KeysQuery()
        query.isOnlyOperators = true
        guard try client.call(API.listKeys, query: query).value.keys.isEmpty else { return nil }
        var request = KeyRequest()
        request.name = "admin"
        request.role = Role.admin.rawValue
        return try client.call(API.createKey, body: request).value.token
    }
}
