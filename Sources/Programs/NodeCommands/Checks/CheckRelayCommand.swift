// CheckRelayCommand.swift - posthouse check relay: a message's whole way, rule by rule.
//
// Takes     the settings, a client, a sender, recipients. A node is asked only for users and keys.
// Gives     a RelayReport, from a RelayDryRun; and the RelayTrace that follows from it.

import API
import ArgumentParser
import CLI
import CommandIO
import MailPolicy
import NIOPosix
import Operations
import Primitives
import SMTP
import Sendmail
import Settings
import SettingsFiles
import Tenants

struct CheckRelayCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "relay",
        abstract: "Show whether a message would be accepted, and how it would be routed.",
        discussion: """
            Lists the rules that accept, rewrite, copy, route and sign the message, each with its \
            file and line. The command combines the settings file with the cluster's settings. \
            Without --from, it simulates a client on the Internet, which reveals an open relay. \
            The sender's address is also used as the From field. The exit code is 0 if all \
            recipients are accepted, and 77 if any is rejected.

            The command lists the filters, but queries neither the filters nor the DNS. It does \
            not verify recipients at the next hop (route.verify) or in a Maildir, consult the \
            suppression list, or check the token in a return address.
            """)

    @Option(help: "The settings file. \(SetupFiles.defaultsText)")
    var config: String?
    @Option(help: "The submission method. `posthouse send` uses http.")
    var wayIn = SubmissionMethod.smtp
    @Option(help: "The local user who runs sendmail, or who uses HTTP without a token.")
    var localUser: String?
    @Option(
        help: """
            The client's IP address. Behind a load balancer, use the address in the PROXY header.
            """)
    var from: String?
    @Option(
        help: """
            The authenticated user, which requires TLS. With --account, give an API key's name or \
            id.
            """)
    var user: String?
    @Option(
        help: "Simulate a client with an API key of this account. SMTP then requires TLS.")
    var account: String?
    @Flag(help: "Simulate a session that uses TLS.")
    var tls = false
    @Option(help: "The listener, as ADDRESS:PORT. Defaults to the first listener.")
    var listener: String?
    @OptionGroup var message: TrialMessageOptions
    @OptionGroup var output: OutputOption
    @Argument(help: "The sender's address, or \"<>\" for the null sender.")
    var sender: String
    @Argument(help: "The recipients' addresses.")
    var recipients: [String] = []

    /// The client, as far as accounts match it.
    private func client(_ settings: Settings) throws(CommandFailure) -> Principal {
        guard self.wayIn == .smtp else { return try self.principal() }
        let caller = try self.caller(at: try self.listener(of: settings))
        return Principal(smtp: caller ?? RelayDryRun.stranger, user: self.user, isTrusted: true)
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        guard !self.recipients.isEmpty else {
            throw CommandFailure(.usage, "name one recipient at least")
        }
        try self.checkOptions()
        let file = self.config ?? terminal.settingsFile
        let node = try NodeSettings(file, terminal)
        let (settings, version) = (node.settings, node.version)
        let (sender, recipients) = (
            try Self.address(self.sender), try self.recipients.map(Self.address)
        )
        let keyed = try self.account.map { name throws(CommandFailure) in
            try RelayAccount(named: name, key: self.user, from: .running(file))
        }
        var stored = keyed
        if keyed == nil {
            stored = try RelayAccount(
                of: try self.client(settings), settings, from: .running(file))
        }
        let admission = AdmissionTrial(
            settings, stored: stored?.account, on: MultiThreadedEventLoopGroup.singleton.next())
        var report: RelayReport
        if self.wayIn == .smtp {
            let listener = try self.listener(of: settings)
            let trial = RelayDryRun(
                settings, admission, listener, caller: try self.caller(at: listener),
                users: keyed == nil ? try self.users(settings, in: file) : nil, keyed: keyed,
                hasTLS: self.tls || listener.tls == .implicit)
            report = trial.run(
                user: keyed?.key.id ?? self.user, sender: sender, recipients: recipients)
            if report.entry.hasPrefix("538") {
                terminal.tell("note: a client must start TLS before it signs in; add --tls")
            }
        } else {
            let local = self.applyLocalAliases(to: recipients, terminal)
            report = RelayReport(
                settings, admission, whole: try self.principal(), keyed: keyed, sender: sender,
                recipients: local.recipients)
            report.localAliases = local.steps
        }
        (report.sender, report.version) = (self.sender, version)
        report.stored = stored
        let way = RelayTrace(
            report, admission.policy, try self.routeClient(report, admission.policy),
            node: AdminClient.running(file))
        if !way.isPlain { for gap in way.gaps { terminal.tell("note: \(Human.safe(gap))") } }
        terminal.show(report.json(way), as: self.output.format) { report.table(way) }
        guard report.answers.allSatisfy(\.isAccepted) else { throw CommandFailure(.notPermitted) }
    }

    /// What the routes would know of the accepted message.
    private func routeClient(_ report: RelayReport, _ policy: AdmissionPolicy)
        throws(CommandFailure) -> RouteClient
    {
        let principal = report.principal
        var envelope = Envelope(sender: report.sentAs ?? "", recipients: [], user: principal.user)
        policy.annotate(&envelope, of: principal, limit: nil)
        envelope.facts.streamMark = principal.stream
        let request = try self.message.request()
        do { return try RouteClient(request, envelope, receivedFrom: principal.origin.text) } catch
        {
            throw CommandFailure(.usage, error.reason)
        }
    }

    private func applyLocalAliases(
        to given: [String], _ terminal: Terminal
    ) -> (recipients: [String], steps: [RelayTrace.Step]) {
        guard self.wayIn == .sendmail else { return (given, []) }
        var aliases = Aliases(terminal)
        var recipients: [String] = []
        var steps: [RelayTrace.Step] = []
        for text in given {
            let address = Path.address(text)?.address ?? text
            let targets = aliases.expand([Recipient(address: address)]).map(\.address)
            recipients += targets == [address] ? [text] : targets
            guard targets != [address] else { continue }
            steps += (targets.isEmpty ? ["discard"] : targets).map {
                RelayTrace.Step(address: text, kind: "alias", result: $0, rules: [aliases.path])
            }
        }
        return (recipients, steps)
    }

    private func checkOptions() throws(CommandFailure) {
        guard self.account == nil || self.localUser == nil else {
            throw CommandFailure(.usage, "--account stands for a key; leave out the local user")
        }
        let isSMTP = self.wayIn == .smtp
        let misplaced = [
            ("--user", !isSMTP && self.user != nil && self.account == nil),
            ("--tls", !isSMTP && self.tls),
            ("--listener", !isSMTP && self.listener != nil),
            ("--local-user", isSMTP && self.localUser != nil),
            ("--account", self.wayIn == .sendmail && self.account != nil),
            ("--from", self.wayIn == .sendmail && self.from != nil),
        ]
        guard let option = misplaced.first(where: \.1)?.0 else { return }
        throw CommandFailure(.usage, "\(option) does not apply to --way-in \(self.wayIn.rawValue)")
    }

    /// The client of a submission by HTTP or sendmail. No decision depends on a local user's id.
    private func principal() throws(CommandFailure) -> Principal {
        let user = self.localUser.map { LocalUser(id: 0, name: $0) }
        guard self.wayIn == .http else { return Principal(sendmail: user) }
        return Principal(
            http: try self.clientAddress() ?? Principal.localAddress, localUser: user,
            hasToken: user == nil)
    }

    private func listener(of settings: Settings) throws(CommandFailure) -> Settings.Listener {
        let names = settings.listeners.map(\.address.description)
        guard let first = settings.listeners.first else {
            throw CommandFailure(.configuration, "the settings have no [[listener]]")
        }
        guard let name = self.listener else { return first }
        guard let place = names.firstIndex(of: name) else {
            throw CommandFailure(
                .noSuchThing, "no listener \(name); there are \(names.joined(separator: ", "))")
        }
        return settings.listeners[place]
    }

    /// Nil: somebody on the internet.
    private func caller(at listener: Settings.Listener) throws(CommandFailure) -> Caller? {
        if listener.tls == .off && self.tls {
            throw CommandFailure(.usage, "listener \(listener.address) has tls = \"off\"")
        }
        return try self.clientAddress().map { Caller($0, by: listener.proxyTrusted.first?.base) }
    }

    private func clientAddress() throws(CommandFailure) -> IPAddress? {
        guard let text = self.from else { return nil }
        guard let address = IPAddress(text) else {
            throw CommandFailure(.badData, "\(text) is not an IP address")
        }
        return address
    }

    /// Only a running node knows the cluster's users. Without its answer, the file decides.
    private func users(_ settings: Settings, in file: String) throws(CommandFailure) -> UserFile? {
        var query = UserQuery()
        query.name = self.user
        guard let user, UserFile.isValid(name: user), settings.relay.dovecot == nil,
            // A node that does not answer is like none.
            let known = try? AdminClient.running(file)?.call(API.listUsers, query: query)
        else { return try Self.usersInFile(settings) }
        var users = UserFile()
        if !known.value.users.isEmpty { users.set(user, hash: "unused") }
        return users
    }

    private static func usersInFile(_ settings: Settings) throws(CommandFailure) -> UserFile? {
        let path = settings.relay.users
        guard !path.isEmpty else { return nil }
        do {
            return try UserFile(saved: try FileAccess.system.read(path))
        } catch {
            // The check of the settings has just read it.
            throw CommandFailure(.inputOutput, "\(path) cannot be read")
        }
    }

    /// Refuses control characters, which could split the SMTP command.
    private static func address(_ text: String) throws(CommandFailure) -> String {
        guard text.unicodeScalars.allSatisfy({ $0.value >= 0x20 && $0.value != 0x7F }) else {
            throw CommandFailure(.badData, "control characters in an address")
        }
        return text.hasPrefix("<") && text.hasSuffix(">")
            ? String(text.dropFirst().dropLast()) : text
    }
}

extension SubmissionMethod: ExpressibleByArgument {}
