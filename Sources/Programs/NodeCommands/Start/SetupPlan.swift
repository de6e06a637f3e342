// SetupPlan.swift - what `posthouse setup` will add, from its options and the operator's answers.
//
// Never     changes a setting that is stated. An option that contradicts one is refused.

import CLI
import CommandIO
import DKIM
import Glibc
import Primitives
import Settings

struct SetupPlan {
    let domain: String
    private(set) var provider: SmartHostPreset?
    private var hostname: String
    /// The smart host that will be in use; nil: mail goes to the MX hosts.
    private var smartHost: String?
    /// Tables for the cluster's settings.
    private var tables = SettingsDraft()
    /// Lines for their `[delivery]`.
    private var delivery: [String] = []
    private var submission: String?

    private let options: SetupCommand
    private let terminal: Terminal
    private let settings: Settings
    /// The values that are not defaults.
    private var stated: [LayeredSettings.Value] = []
    /// The cluster keeps no settings, and no other machine can send. Only then we add defaults.
    private var isNew = true

    init(_ options: SetupCommand, _ machine: Installation, _ terminal: Terminal)
        throws(CommandFailure)
    {
        self.domain = try KeyName.checkedDomain(options.domain)
        self.options = options
        self.terminal = terminal
        self.settings = machine.settings
        self.hostname = machine.settings.node.hostname
        self.provider = options.provider
        if machine.hasFile {
            let (layers, version) = try NodeSettings.layered(machine.file, terminal)
            self.stated = layers.values.filter { $0.origin != "default" }
            let isClosed = self.settings.listeners.allSatisfy {
                IPAddress($0.address.host)?.isLoopback == true
            }
            self.isNew = version == nil && isClosed
        }
        try self.chooseRoute()
        try self.chooseHostname(machine)
        try self.chooseDelivery()
        try self.chooseListeners(machine)
    }

    var summary: [String] {
        let lines = [
            "domain     \(self.domain)", "host name  \(self.hostname)",
            "way out    \(self.smartHost ?? "directly to the recipients' MX hosts")",
        ]
        let keys = self.delivery.map { "sets       delivery.\($0)" }
        return lines + keys + (self.submission.map { ["opens      \($0), with STARTTLS"] } ?? [])
    }

    // MARK: Choosing.

    /// Nil if nobody can be asked, or the answer is empty.
    private func ask(_ question: String) -> String? {
        guard self.terminal.isInteractive, !self.options.yes else { return nil }
        let answer = SavedText.trimmed((self.terminal.ask("\(question): ") ?? "")[...])
        return answer.isEmpty ? nil : answer
    }

    /// A table of the node's own files hides those that the cluster keeps.
    private func own(_ table: String) -> [LayeredSettings.Value] {
        self.stated.filter { $0.key.hasPrefix(table) && $0.origin.hasPrefix("/") }
    }

    private var hasOwnListeners: Bool {
        let values = self.own("listener").map(\.value)
        return values.count > 1 || !values.allSatisfy(Settings.firstListeners.contains)
    }

    private static func kept(_ what: String) -> CommandFailure {
        CommandFailure(
            .badData, "\(what), and setup overwrites nothing; see Docs/Guides/Configure.md")
    }

    private static func hidden(_ tables: String) -> CommandFailure {
        CommandFailure(
            .configuration,
            "this node's own files have \(tables); edit them, or run posthouse config adopt"
        )
    }

    private mutating func chooseRoute() throws(CommandFailure) {
        let variables = RelayVariables(terminal: self.terminal)
        var host = SmartHost(via: self.options.via, variables)
        host.user = GivenValue(self.options.user, from: "--user") ?? host.user
        if let file = GivenValue(self.options.passwordFile, from: "--password-file") {
            host.passwordFile = file
            host.password = nil
        }
        let present = self.settings.generalRoute
        let hasVia = self.options.via != nil || self.provider != nil || present != nil
        for warning in try variables.check(hasVia: hasVia) {
            self.terminal.tell("warning: \(warning)")
        }
        if present == nil { self.askForRoute(&host) }
        if let provider { try self.preset(provider, &host) }
        let route = try Self.route(of: host)
        if let present {
            guard host.via == nil || route?.viaText ?? "mx" == present.viaText else {
                throw Self.kept("all mail already goes via \(present.viaText)")
            }
            if let route, host.user != nil,
                route.user != present.user || route.password != present.password
            {
                throw Self.kept("the route has another user or password")
            }
            self.smartHost = present.isDirect ? nil : present.viaText
            return
        }
        guard let route else { return }
        guard self.own("route").isEmpty else { throw Self.hidden("routes") }
        self.smartHost = route.viaText
        try host.write(into: &self.tables)
        guard self.provider == .ses else { return }
        guard host.user != nil else {
            throw CommandFailure(.usage, "give SES's SMTP credentials: --user and --password-file")
        }
        // SES replaces these fields, and refuses a second signature.
        self.tables.add("sign = \"once\"", "sign_except = [\"Message-ID\", \"Date\"]")
        self.propose("recipients_per_transaction = 50")
    }

    private mutating func askForRoute(_ host: inout SmartHost) {
        if host.via == nil, self.provider == nil, self.isNew {
            let answer = self.ask(
                "Send by mx (directly), microsoft365, google, ses, or a smart host's URL [mx]")
            self.provider = answer.flatMap { SmartHostPreset(rawValue: $0.lowercased()) }
            if self.provider == nil, answer?.lowercased() != "mx" {
                host.via = GivenValue(answer, from: "the smart host")
            }
        }
        guard self.provider != nil || host.via?.text ?? "mx" != "mx" else { return }
        if host.user == nil {
            host.user = GivenValue(self.ask("User at the smart host [none]"), from: "the user")
        }
        if host.lacksPassword, self.terminal.isInteractive {
            host.password = GivenValue(self.terminal.askSecret("Password: "), from: "the password")
        }
    }

    private func preset(_ provider: SmartHostPreset, _ host: inout SmartHost) throws(CommandFailure)
    {
        host.tls = host.tls ?? GivenValue("verify", from: "--provider")
        guard host.via == nil else { return }
        var region = self.options.region ?? self.terminal.variable("AWS_REGION")
        if provider == .ses {
            region = region ?? self.ask("Region of SES, such as eu-west-1")
            guard region != nil else { throw CommandFailure(.usage, "SES needs --region") }
        }
        var url = provider.url(domain: self.domain, region: region ?? "", hasUser: host.user != nil)
        if provider == .microsoft365, host.user == nil {
            // Not every domain's host has the usual name. Without an answer, that is the guess.
            let hosts = (try? DNSClient(self.settings).exchangers(self.domain)) ?? []
            let own = hosts.first { $0.hasSuffix(".outlook.com") || $0.hasSuffix(".mx.microsoft") }
            url = own.map { "smtp://\($0)" } ?? url
        }
        host.via = GivenValue(url, from: "--provider")
    }

    /// Checks the route by itself, before anything is written.
    private static func route(of host: SmartHost) throws(CommandFailure) -> Settings.Route? {
        var draft = SettingsDraft()
        draft.add("[node]", "name = \"a\"", "hostname = \"localhost\"")
        draft.add("[[listener]]", "address = \"127.0.0.1:25\"")
        try host.write(into: &draft)
        do {
            return try SettingsParser.parse(draft.text, path: "setup").routes.first
        } catch {
            throw CommandFailure(.configuration, draft.located(error.faults[0]).text(in: "setup"))
        }
    }

    private mutating func chooseHostname(_ machine: Installation) throws(CommandFailure) {
        let present = self.hostname
        let isByVariable =
            try SetupFiles.read(machine.file)?.hasPrefix(RelayOptions.heading) == true
        let isChosen = machine.hasFile && Settings.isPublic(hostname: present)
        var wanted = self.options.hostname
        if wanted == nil, self.isNew, !isChosen, !isByVariable {
            let usual = Settings.isPublic(hostname: present) ? present : "mail.\(self.domain)"
            wanted = self.ask("This machine's name in the DNS [\(usual)]") ?? usual
        }
        self.hostname = try wanted.map(KeyName.checkedDomain) ?? present
        guard self.hostname != present else { return }
        if isByVariable { throw CommandFailure(.usage, "name this relay with POSTHOUSE_HOSTNAME") }
        if SetupFiles.exists(machine.hostnameFile) {
            throw Self.kept("\(machine.hostnameFile) has the name \(present)")
        }
    }

    private mutating func chooseDelivery() throws(CommandFailure) {
        let present = self.settings.delivery.postmaster
        var wanted = self.options.postmaster
        if wanted == nil, present.isEmpty, self.isNew {
            let usual = "postmaster@\(self.domain)"
            wanted = self.ask("Who gets mail about problems [\(usual)]") ?? usual
        }
        if let wanted {
            guard let address = Syntax.mailbox(wanted) else {
                throw CommandFailure(.usage, "the postmaster \(wanted) is no mail address")
            }
            guard present.isEmpty || present == address else {
                throw Self.kept("the postmaster is \(present)")
            }
            self.propose(Settings.line("postmaster", address))
        }
        // Providers refuse an IPv6 address without records, and ours are for IPv4.
        if self.isNew, self.smartHost == nil, self.settings.delivery.source.isEmpty,
            SetupReport.ownAddresses.contains(where: \.isV4)
        {
            self.propose("ipv6 = false")
        }
    }

    private mutating func propose(_ line: String) {
        let key = "delivery.\(line.prefix { $0 != " " })"
        if !self.stated.contains(where: { $0.key == key }) { self.delivery.append(line) }
    }

    private mutating func chooseListeners(_ machine: Installation) throws(CommandFailure) {
        guard !self.hasOwnListeners else {
            if self.options.certificate != nil { throw Self.hidden("listeners") }
            return
        }
        if self.settings.listeners.isEmpty || !self.own("listener").isEmpty {
            let address = self.settings.listeners.first?.address.description
            self.tables.add(
                "", "[[listener]]", Settings.line("address", address ?? machine.firstListener),
                Settings.line("plain_auth_clients", RelayOptions.loopback))
        }
        let certbot = "/etc/letsencrypt/live/\(self.hostname)"
        let certificate = try SetupFiles.absolute(
            self.options.certificate ?? "\(certbot)/fullchain.pem")
        if let secure = self.settings.listeners.first(where: { $0.tls != .off }) {
            let present = self.settings.withPaths(secure.certificate)
            if self.options.certificate == nil || present == certificate { return }
            throw Self.kept("the listener \(secure.address) has the certificate \(present)")
        }
        guard
            (self.options.certificate ?? self.options.key) != nil || SetupFiles.exists(certificate)
        else { return }
        let key = try SetupFiles.absolute(
            self.options.key ?? self.options.certificate ?? "\(certbot)/privkey.pem")
        for file in [certificate, key] { _ = try AdminOptions.bytes(of: file) }
        let address = geteuid() == 0 ? "0.0.0.0:587" : "0.0.0.0:2587"
        self.submission = address
        self.tables.add(
            "", "[[listener]]", Settings.line("address", address), "mode = \"submission\"",
            "tls = \"starttls\"", Settings.line("certificate", certificate),
            Settings.line("key", key))
    }

    // MARK: Writing.

    func writeFiles(_ machine: Installation, _ terminal: Terminal) throws(CommandFailure) {
        guard !machine.hasFile || self.hostname != self.settings.node.hostname else { return }
        terminal.tell("wrote \(try machine.write(hostname: self.hostname, terminal))")
    }

    /// Nil if there is nothing to add.
    ///
    /// - Parameter present: the cluster's settings, as `config show` has them.
    func bundle(over present: String) throws(CommandFailure) -> SettingsBundle? {
        if self.delivery.isEmpty, self.tables.text.isEmpty { return nil }
        var lines = present.split(separator: "\n").map(String.init)
        let header = lines.firstIndex(of: "[delivery]")
        if header == nil { lines.append("[delivery]") }
        lines.insert(contentsOf: self.delivery, at: header.map { $0 + 1 } ?? lines.count)
        let text = lines.joined(separator: "\n") + "\n" + self.tables.text
        var files = FileAccess.system
        files.read = { path throws(FileAccess.Failure) in
            path == "setup" ? Array(text.utf8) : try FileAccess.system.read(path)
        }
        do {
            return try SettingsBundle.read("setup", files: files).bundle
        } catch {
            throw CommandFailure(.configuration, error.description)
        }
    }
}
