// SetupPlan+Route.swift - the smart host that `posthouse setup` stores, and its trial beforehand.
//
// Rule      a refused login stores nothing. After another failure, a first route is stored with a
//           warning, since the host may be down or may not know this machine yet. A route that
//           exists is replaced only by one that works. `--force` stores the route untried, and
//           is needed to give up a smart host for direct delivery.
// Never     sends the stored password to another host than the one that it was stored for.

import API
import CLI
import CommandIO
import NodeAPI
import Primitives
import Settings

extension SetupPlan {
    /// The keys of a route that belong to its host and its login.
    private static let hostKeys = [
        "tls", "user", "password", "password_file", "oauth_token_url", "oauth_client_id",
        "oauth_client_secret_file", "oauth_refresh_token_file", "oauth_scope", "moves_keep_tls",
        "oauth_certificate", "oauth_key",
    ]

    mutating func chooseRoute() throws(CommandFailure) {
        let variables = RelayVariables(terminal: self.terminal)
        var host = SmartHost(via: self.options.via, variables)
        host.user = GivenValue(self.options.user, from: "--user") ?? host.user
        if let file = GivenValue(self.options.passwordFile, from: "--password-file") {
            host.passwordFile = file
            host.password = nil
        }
        var provider = self.options.provider
        let present = self.settings.generalRoute
        let hasVia = self.options.via != nil || provider != nil || present != nil
        for warning in try variables.check(hasVia: hasVia) {
            self.terminal.tell("warning: \(warning)")
        }
        self.route = present?.isDirect == false ? present : nil
        if present == nil { self.askForRoute(&host, &provider) }
        if let old = self.route, host.via == nil, provider == nil {
            guard host.hasLogin || self.options.hasOAuth else { return }
            host.via = GivenValue(old.viaText, from: "the stored route")
            host.user = host.user ?? GivenValue(old.user.nilIfEmpty, from: "the user")
        }
        if let provider { try self.preset(provider, &host) }
        try self.chooseLogin(&host, provider)
        if let old = self.route, let new = try self.parsed(host), old.passesTLS(to: new) {
            host.tls = host.tls ?? GivenValue(old.tls.rawValue, from: "the stored route")
        }
        let new = try self.parsed(host)
        guard host.via != nil, !self.isStored(new, host) else { return }
        if provider == .ses, host.user == nil {
            throw CommandFailure(.usage, "give SES's SMTP credentials: --user and --password-file")
        }
        try self.store(host, as: new, replacing: present)
        // A demand of the route before may be the operator's own, so it stays.
        let wasDemanded = present?.movesKeepTLS == true && present?.tlsOfMovedMail != nil
        self.freesMovedMail = new?.requiresTLS == true && variables[.tls] == nil && !wasDemanded
        guard provider == .ses, present?.via != new?.via else { return }
        // SES replaces these fields, and refuses a second signature.
        let signing = "sign = \"once\"\nsign_except = [\"Message-ID\", \"Date\"]\n"
        self.edits.append(.add("[[route]]\ndomains = [\"*\"]\n\(signing)"))
        self.propose("delivery.recipients_per_transaction", "50")
    }

    private func isStored(_ new: Settings.Route?, _ host: SmartHost) -> Bool {
        guard let new, let old = self.route else { return new == nil && self.route == nil }
        guard new.viaText == old.viaText else { return false }
        return host.user == nil
            || new.user == old.user && new.password == old.password
                && new.oauthClient == old.oauthClient
    }

    private func askForRoute(_ host: inout SmartHost, _ provider: inout SmartHostPreset?) {
        if host.via == nil, provider == nil, self.isNew {
            let answer = self.ask(
                "Send by mx (directly), microsoft365, google, ses, or a smart host's URL [mx]")
            provider = answer.flatMap(SmartHostPreset.init(answer:))
            if provider == nil, answer?.lowercased() != "mx" {
                host.via = GivenValue(answer, from: "the smart host")
            }
        }
        guard provider != nil || host.via?.text ?? "mx" != "mx", host.user == nil else { return }
        host.user = GivenValue(self.ask("User at the smart host [none]"), from: "the user")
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
        var url = provider.url(region: region ?? "")
        if provider == .microsoft365, host.user == nil {
            // The name of a domain's host cannot be derived from the domain.
            let hosts = (try? DNSClient(self.settings).exchangers(self.domain)) ?? []
            guard let name = hosts.first(where: SmartHostPreset.isMicrosoftMX) else {
                throw CommandFailure(
                    .usage,
                    "no MX record of \(self.domain) leads to Microsoft; add --via smtp://HOST, "
                        + "with the MX host that the Microsoft 365 admin center shows")
            }
            url = "smtp://\(name)"
        }
        host.via = GivenValue(url, from: "--provider")
    }

    /// Completes the login with a password, or with Microsoft's OAuth.
    private mutating func chooseLogin(_ host: inout SmartHost, _ provider: SmartHostPreset?)
        throws(CommandFailure)
    {
        var tenant = GivenValue(self.options.tenant, from: "--tenant")
        if provider == .microsoft365, host.lacksPassword, !self.options.hasOAuth {
            let answer = self.ask(
                "Tenant id, for OAuth [none: a password, which Microsoft is ending]")
            tenant = GivenValue(answer, from: "the tenant")
        }
        guard tenant != nil || self.options.hasOAuth else {
            guard host.lacksPassword, self.terminal.isInteractive else { return }
            host.password = GivenValue(self.terminal.askSecret("Password: "), from: "the password")
            return
        }
        let old = self.route?.oauth
        let url = tenant.map { SmartHostPreset.microsoftTokenURL(tenant: $0.text) }
        let id = self.options.clientID ?? old?.clientID.nilIfEmpty
        guard host.user != nil, let url = url ?? old?.tokenURL.map({ "\($0)" }),
            let id = id ?? self.ask("Application (client) id"), let proof = try self.proof(for: url)
        else {
            throw CommandFailure(
                .usage,
                "OAuth needs --user, --tenant, --client-id, and either --client-secret-file "
                    + "or --client-certificate")
        }
        host.password = nil
        host.passwordFile = nil
        host.oauth = [
            ("oauth_token_url", url, "--tenant"), ("oauth_client_id", id, "--client-id"),
            ("oauth_scope", SmartHostPreset.microsoftScope, "--provider"),
        ]
        host.oauth += proof
    }

    /// Returns the route's keys with which the application proves its identity.
    private mutating func proof(for url: String) throws(CommandFailure)
        -> [(key: String, value: String, source: String)]?
    {
        guard let certificate = self.options.clientCertificate else {
            guard self.options.clientKey == nil, let file = try self.secretFile(url) else {
                return nil
            }
            return [("oauth_client_secret_file", file, "--client-secret-file")]
        }
        guard self.options.clientSecretFile == nil else { return nil }
        let key = self.options.clientKey ?? certificate
        return [
            ("oauth_certificate", try SetupFiles.absolute(certificate), "--client-certificate"),
            ("oauth_key", try SetupFiles.absolute(key), "--client-key"),
        ]
    }

    /// The file with the client secret: the given one, or one that exists only in the cluster.
    private mutating func secretFile(_ url: String) throws(CommandFailure) -> String? {
        if let file = self.options.clientSecretFile { return try SetupFiles.absolute(file) }
        let old = self.route?.oauth
        let isSameServer = old?.tokenURL.map { url.contains("//\($0.server.host)") } == true
        let typed = self.terminal.isInteractive ? self.terminal.askSecret("Client secret: ") : nil
        let secrets = [typed, isSameServer ? old?.clientSecret : nil].compactMap(\.self)
        guard let secret = secrets.first(where: { !$0.isEmpty }) else { return nil }
        let file = "\(self.machine.folder)/typed-client.secret"
        self.typedFiles[file] = Array(secret.utf8)
        return file
    }

    /// Checks the route by itself, before anything is written.
    private func parsed(_ host: SmartHost) throws(CommandFailure) -> Settings.Route? {
        var draft = SettingsDraft()
        draft.add("[node]", "name = \"a\"", "hostname = \"localhost\"")
        draft.add("[[listener]]", "address = \"127.0.0.1:25\"")
        try host.write(into: &draft)
        do {
            return try SettingsParser.parse(draft.text, path: "setup", files: self.files())
                .routes.first
        } catch {
            throw CommandFailure(.configuration, draft.located(error.faults[0]).text(in: "setup"))
        }
    }

    /// - Parameter new: nil for delivery to the MX hosts.
    private mutating func store(
        _ host: SmartHost, as new: Settings.Route?, replacing old: Settings.Route?
    ) throws(CommandFailure) {
        var route = new
        if let old, let index = self.settings.routes.firstIndex(of: old) {
            let table = try self.storedTable("route", at: index)
            self.notes.append("replaces   the route via \(old.viaText), or its login")
            if let new, old.namesHost {
                // The route keeps its fallbacks, its client certificate and its other keys.
                self.edits += Self.hostKeys.map { .unset("\(table).\($0)") }
                self.edits.append(.set("\(table).via", to: new.viaText))
                if SmartHostPreset(host: old.via.host) == .ses, self.options.provider != .ses,
                    SmartHostPreset(host: new.via.host) != .ses
                {
                    // Only SES needs Date and Message-ID to be unsigned.
                    self.edits += [.unset("\(table).sign"), .unset("\(table).sign_except")]
                }
                route?.certificate = old.certificate
                route?.key = old.key
                route?.ca = old.ca
                route?.protectCredentials()
            } else {
                self.edits.append(.unset(table))
            }
        }
        var draft = SettingsDraft()
        try host.write(into: &draft)
        if new != nil { self.edits.append(.add(draft.text)) }
        try self.chooseRewrite(for: new)
        self.route = route
        self.changesRoute = true
    }

    /// Microsoft refuses every sender except the mailbox, so that mailbox becomes the sender.
    private mutating func chooseRewrite(for new: Settings.Route?) throws(CommandFailure) {
        let mailbox = new?.oauthUser
        let former = self.route?.oauthUser
        guard mailbox != former else { return }
        let rules = self.settings.rewrites
        let index = rules.firstIndex { $0.from == "*@*" && $0.to == former }
        if let index {
            let table = try self.storedTable("rewrite", at: index)
            self.edits.append(mailbox.map { .set("\(table).to", to: $0) } ?? .unset(table))
        } else if let mailbox, rules.isEmpty {
            // The rule would change the mail of a relay in use, and that of other routes.
            let isOnlyRoute = self.settings.routes.allSatisfy { $0 == self.settings.generalRoute }
            guard self.isNew, isOnlyRoute else {
                let lines = ["[[rewrite]]", "from = \"*@*\"", "to = \"\(mailbox)\""]
                let words = lines.map { shellWord($0) }.joined(separator: " ")
                self.notes.append(
                    "rewrites   no sender. Microsoft refuses senders that the mailbox may not send "
                        + "as; to replace all senders, run printf '%s\\n' \(words) | "
                        + "posthouse config add -")
                return
            }
            self.edits.append(.add("[[rewrite]]\nfrom = \"*@*\"\n\(Settings.line("to", mailbox))"))
        } else {
            return
        }
        let effect = mailbox.map { "every sender to \($0), with the original in Reply-To" }
        self.notes.append("rewrites   \(effect ?? "no sender any more")")
    }

    /// Connects to the new smart host as mail would, up to RCPT.
    func tryRoute() throws(CommandFailure) {
        guard self.changesRoute, !self.options.force else { return }
        guard let route, route.namesHost else {
            guard let old = self.settings.generalRoute, old.namesHost else { return }
            throw CommandFailure(
                .badData,
                "nothing changed: direct delivery would replace the route via \(old.viaText), and "
                    + "all mail would wait if outgoing port 25 is blocked. If that port is open, "
                    + "add --force")
        }
        var settings = self.settings
        settings.node.hostname = self.hostname
        settings.routes = [route]
        let message = ImaginaryMessage(from: self.domain, settings)
        var request = message.request
        if let user = route.oauthUser { request.from = user }
        self.terminal.tell("trying \(route.viaText)")
        guard let host = try CheckRouteCommand.trial(request, settings).hosts.first else { return }
        guard !host.works else { return self.terminal.tell(Human.safe(host.result)) }
        if host.refusesEnvelope, request.from != message.login {
            request.from = message.login
            if try CheckRouteCommand.trial(request, settings).hosts.first?.works == true {
                let repair = Advice.sender.repair.replacing("DOMAIN", with: self.domain).replacing(
                    "LOGIN", with: message.login)
                return self.terminal.tell(Human.safe("warning: \(host.result); \(repair)"))
            }
        }
        let fault = "\(host.result); \(host.repair(of: route, self.domain))"
        guard ![.login, .retiredLogin, .token, .tokenEndpoint].contains(host.advice(on: route)),
            self.settings.generalRoute == nil
        else {
            throw CommandFailure(
                .badData,
                "nothing changed, since the route does not work: \(fault). To store "
                    + "the route nevertheless, add --force")
        }
        self.terminal.tell(Human.safe("warning: the route does not work yet: \(fault)"))
    }
}

extension Settings.Route {
    /// Whether this route's `tls` stays. For another host, only the operator's requirement does,
    /// and it never replaces a stricter default.
    fileprivate func passesTLS(to new: Self) -> Bool {
        guard new.via != self.via else { return self.tls != .may }
        // The client certificate stays with the route, so it has the stricter default too.
        let isDemand = self.tls == .verify || self.tls == .encrypt && self.certificate.isEmpty
        return isDemand && self.movesKeepTLS && !self.verifiesForLogin && new.connects
            && new.namesHost && new.tls != .verify
    }

    /// The mailbox that the route signs in as, if it uses OAuth.
    var oauthUser: String? { self.oauth.tokenURL == nil ? nil : self.user }
}
