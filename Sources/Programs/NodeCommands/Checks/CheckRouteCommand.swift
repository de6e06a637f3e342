// CheckRouteCommand.swift - posthouse check route: connects and signs in as mail would.
//
// Order     a running node tries it: it has the cluster's secrets, the right addresses and the
//           right to use a refresh token. Without one, this process does.

import API
import ArgumentParser
import CLI
import CommandIO
import Delivery
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Operations
import Settings

struct CheckRouteCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "route",
        abstract: "Test the connection and authentication for mail to a domain.",
        discussion: """
            Connects to the next hop and to each fallback, and prints the SMTP transcript without \
            secrets. No mail is sent. A running node performs the test with its current settings. \
            If no node runs on this machine, the command performs the test with the settings file, \
            but does not use OAuth refresh tokens. The exit code is 65 if a host fails the test.
            """)

    @OptionGroup var server: AdminOptions
    @Option(help: "The settings file of this machine's node.")
    var config: String?
    @Flag(help: "Test the settings file without contacting a node, for example before a reload.")
    var local = false
    @Option(help: "The envelope sender to match against routes, or \"<>\" for the null sender.")
    var from: String?
    @Option(help: "The account to use when selecting the route and the IP pool.")
    var account: String?
    @Option(help: "The SMTP user, or the name or id of the API key.")
    var user: String?
    @Option(help: "The client's IP address.")
    var client: String?
    @Flag(help: "Simulate a client that may not relay.")
    var incoming = false
    @OptionGroup var message: TrialMessageOptions
    @Option(help: "Test the route with this name, regardless of its conditions.")
    var route: String?
    @Option(
        help: ArgumentHelp(
            """
            Also send the --from address and this recipient to the host, to test whether it relays.
            """,
            valueName: "address"))
    var rcpt: String?
    @Argument(help: "A recipient's domain or address.") var domain: String

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = try self.message.request()
        request.user = self.user
        request.client = self.client
        request.incoming = self.incoming ? true : nil
        request.route = self.route
        (request.to, request.from, request.account) = (self.domain, self.from, self.account)
        request.recipient = self.rcpt
        if self.rcpt != nil, self.from == nil {
            throw CommandFailure(.usage, "--rcpt needs --from")
        }
        if self.local, self.server.node.server != nil {
            throw CommandFailure(.usage, "--local asks no node; leave out --server")
        }
        let answer: Answer<RouteCheckDocument>
        if !self.local, let asked = try self.askNode(request, api.terminal) {
            answer = asked
        } else {
            answer = Answer(try self.tryHere(request, api.terminal).json)
        }
        api.show(answer, text: Self.text)
        if !answer.value.works { throw CommandFailure(.badData) }
    }

    private func file(_ terminal: Terminal) -> String {
        self.config ?? terminal.settingsFile
    }

    /// - Returns: nil if this machine's node is meant, and does not run.
    private func askNode(
        _ request: RouteCheckRequest, _ terminal: Terminal
    ) throws(CommandFailure) -> Answer<RouteCheckDocument>? {
        var client = try self.server.node.client(terminal, config: self.config)
        client.silenceMax = .seconds(120)
        do {
            return try client.call(API.checkRoute, body: request)
        } catch {
            guard error.status == .noNodeReachable, client.local != nil,
                SetupFiles.exists(self.file(terminal))
            else { throw error }
            terminal.tell("note: no node runs here; trying \(self.file(terminal))")
            return nil
        }
    }

    private func tryHere(
        _ request: RouteCheckRequest, _ terminal: Terminal
    ) throws(CommandFailure) -> RouteCheckDocument {
        let settings = try NodeSettings.load(self.file(terminal), terminal)
        if settings.generalRoute == nil, settings.followsTLSPolicies {
            terminal.tell("note: only a running node follows DANE and MTA-STS")
        }
        return try Self.trial(request, settings)
    }

    /// Tries the route in this process.
    static func trial(_ request: RouteCheckRequest, _ settings: Settings) throws(CommandFailure)
        -> RouteCheckDocument
    {
        RouteCheckDocument(try Self.report(request, settings))
    }

    static func report(_ request: RouteCheckRequest, _ settings: Settings) throws(CommandFailure)
        -> RouteReport
    {
        let mail: TrialMail
        do {
            let account = request.account.flatMap { settings.accountOptions[$0.lowercased()] }
            mail = try TrialMail(request, by: RouteTable(settings), account: account)
        } catch {
            throw CommandFailure(.badData, error.reason)
        }
        let trust: ClientTrust
        do { trust = try ClientTrust() } catch {
            throw CommandFailure(.configuration, "\(error.detail); \(error.remedy)")
        }
        let dns = try DNSClient(settings)
        let relayIdentity = RelayIdentity(
            names: [settings.node.hostname], local: Interfaces.addresses ?? [])
        let trials = RouteTrials(
            routing: Routing(settings, relayIdentity: relayIdentity),
            names: NameService(dns.resolver),
            trust: trust, policies: nil,
            tokens: AccessTokens(nil, resolver: dns.resolver, loop: dns.loop), loop: dns.loop)
        return dns.wait { done in
            dns.loop.makeFutureWithTask { await trials.run(mail) }.whenSuccess(done)
        }
    }

    private static func text(_ check: RouteCheckDocument) -> String {
        let isDirect = check.hosts.allSatisfy { $0.via == "mx" }
        let without = isDirect ? "no route matches, so MX is used" : "the route is not known"
        let route = check.route.map { "the route in \($0)" } ?? without
        var lines = [route + (check.node.map { "; tried by \($0)" } ?? "")]
        for (index, host) in check.hosts.enumerated() {
            lines += ["", (index == 0 ? "via " : "fallback ") + host.via]
            lines += host.dialogue.map {
                "  " + ($0.kind == "sent" ? ">" : $0.kind == "received" ? "<" : "*") + " " + $0.text
            }
            lines.append((host.works ? "ok: " : "failed: ") + host.result)
        }
        return lines.map { Human.safe($0, limit: 1000) + "\n" }.joined()
    }
}
