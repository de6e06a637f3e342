// ProviderShowCommand.swift - posthouse provider show: limits and rules, and their origins.

import API
import ArgumentParser
import CLI
import CommandIO
import MailPolicy
import Primitives
import Settings
import Throttle

struct ProviderShowCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the limits and rules of a provider, or list all providers.",
        discussion: """
            This command shows the configured limits, and does not need a running node. For the \
            limits that currently apply, run 'posthouse why'.
            """)
    @Argument(help: "A provider's name, or a recipient's domain.") var name: String?
    @OptionGroup var options: ProviderOptions

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let settings = try self.options.settings(terminal)
        let directory = ProviderDirectory(settings)
        guard let name else {
            let sheets = directory.names.map {
                ProviderDetails(directory.provider(named: $0), settings)
            }
            let list: JSON = ["schema": "posthouse.sites/1", "sites": .list(sheets.map(\.json))]
            return terminal.show(list, as: self.options.output.format) {
                ProviderDetails.table(sheets)
            }
        }
        let provider: Provider
        if let known = directory.known(name) {
            provider = known
        } else {
            provider = try Self.provider(ofDomain: name, directory, settings, terminal)
        }
        let sheet = ProviderDetails(provider, settings)
        terminal.show(sheet.json, as: self.options.output.format) { sheet.text }
    }

    private static func provider(
        ofDomain text: String, _ directory: ProviderDirectory, _ settings: Settings,
        _ terminal: Terminal
    ) throws(CommandFailure) -> Provider {
        guard let domain = Syntax.domain(String(text.split(separator: "@").last ?? "")),
            domain.contains(".")
        else { throw directory.unknown(text) }
        let table = RouteTable(settings)
        if let route = table.route(for: domain), !route.isDirect {
            terminal.tell("note: mail for \(domain) takes a [[route]], not its MX hosts")
            return directory.provider(ofRouteHost: route.via.host, domain: domain)
                ?? directory.provider(named: table.destination(for: domain))
        }
        if let stated = directory.provider(ofRouteHost: "", domain: domain) { return stated }
        let dns = try DNSClient(settings)
        do {
            let hosts = try dns.rankedExchangers(domain)
            if hosts.isEmpty { terminal.tell("note: \(domain) has no MX hosts") }
            return (hosts.isEmpty ? directory.provider(ofDomain: domain) : nil)
                ?? directory.provider(domain: domain, exchangers: hosts)
        } catch {
            let cause = "the DNS does not tell the MX hosts of \(domain)"
            guard let provider = directory.provider(ofDomain: domain) else {
                throw CommandFailure(.tryAgain, "\(cause); try again, or give the provider's name")
            }
            terminal.tell("note: \(cause); this is its usual provider")
            return provider
        }
    }
}

/// One provider, for people and for scripts.
private struct ProviderDetails {
    let provider: Provider
    let builtIn: BuiltInProvider?
    let stated: Settings.Provider
    let rules: [(provider: String, rule: Settings.ReplyRule)]
    let messagesPerConnection: Int
    /// Whether `delivery.connections_per_destination` changes a built-in limit.
    let isCapped: Bool

    init(_ provider: Provider, _ settings: Settings) {
        self.provider = provider
        self.builtIn = BuiltInProvider.all.first { $0.name == provider.name }
        self.stated = settings.providers.first { $0.name == provider.name } ?? Settings.Provider()
        self.rules = [provider.name, Settings.Provider.allName].flatMap { name in
            settings.providers.filter { $0.name == name }.flatMap(\.rules).map { (name, $0) }
        }
        self.messagesPerConnection =
            provider.messagesPerConnection ?? settings.delivery.messagesPerConnection
        self.isCapped = self.builtIn?.mostConnections != provider.connections.most
    }

    private var mx: [String] { self.stated.mx.isEmpty ? self.builtIn?.mx ?? [] : self.stated.mx }
    private var domains: [String] { self.stated.domains + (self.builtIn?.domains ?? []) }

    private var overridden: [String] {
        let stated = self.stated
        return [
            ("mx", !stated.mx.isEmpty), ("domains", !stated.domains.isEmpty),
            ("connections", stated.connections != nil),
            ("messages_per_connection", stated.messagesPerConnection != nil),
            ("rate", stated.rate != nil),
        ].filter(\.1).map(\.0)
    }

    private var connections: String {
        let limit = self.provider.connections
        return limit.start == limit.most ? "\(limit.most)" : "\(limit.start), up to \(limit.most)"
    }

    private var rate: String {
        self.provider.rate.map { rate -> String in
            guard let most = rate.ceiling else { return "\(rate.start) at first" }
            return rate.isCeiling ? "at most \(most)" : "\(rate.start) at first, at most \(most)"
        }
            ?? "no limit"
    }

    static func table(_ sheets: [ProviderDetails]) -> String {
        var table = TextTable(
            ["PROVIDER", "CONNECTIONS", "MESSAGES EACH", "RATE", "FROM", "MX OR DOMAINS"])
        table.rows = sheets.map {
            let origins = [$0.builtIn?.date, $0.stated.name.isEmpty ? nil : "settings"]
            return [
                $0.provider.name, $0.connections, "\($0.messagesPerConnection)", $0.rate,
                origins.compactMap(\.self).joined(separator: ", "),
                Human.safe(($0.mx + $0.stated.domains).joined(separator: " "), limit: 50),
            ]
        }
        return table.text
    }

    var text: String {
        let facts = [
            ("connections", self.connections, self.builtIn != nil && !self.isCapped),
            (
                "messages_per_connection", "\(self.messagesPerConnection)",
                self.builtIn?.messagesPerConnection != nil
            ),
            ("rate", self.rate, self.builtIn != nil), ("mx", self.mx.joined(separator: " "), true),
        ]
        var table = TextTable(["FACT", "FROM", "VALUE"])
        table.rows = facts.filter { !$0.1.isEmpty }.map { key, value, isBuiltIn in
            let usual = isBuiltIn ? "built in" : key == "rate" ? "default" : "[delivery]"
            return [key, self.overridden.contains(key) ? "[[provider]]" : usual, value]
        }
        for (origin, names) in [
            ("[[provider]]", self.stated.domains), ("built in", self.builtIn?.domains ?? []),
        ] where !names.isEmpty {
            table.rows.append(["domains", origin, names.joined(separator: " ")])
        }
        var text =
            "provider \(self.provider.name): limits for each source address, over all nodes\n\n"
        text += table.text
        if let builtIn { text += "\nBuilt-in facts of \(builtIn.date): \(builtIn.source).\n" }
        if !self.rules.isEmpty {
            var rules = TextTable(["RULE OF", "DO", "REPLY"])
            rules.rows = self.rules.map {
                [$0.provider, "\($0.rule.reaction)", $0.rule.reply.text]
            }
            text += "\n" + rules.text
        }
        return text + "\nThe built-in reply rules are of \(BuiltInRules.date); try a reply with "
            + "posthouse provider test.\n"
    }

    var json: JSON {
        let limit = self.provider.connections
        let rules: [JSON] = self.rules.map {
            [
                "site": .text($0.provider), "reply": .text($0.rule.reply.text),
                "do": .text("\($0.rule.reaction)"), "class": JSON($0.rule.replyClass),
                "scope": JSON($0.rule.scope),
            ]
        }
        return [
            "schema": "posthouse.site/1", "name": .text(self.provider.name),
            "built_in": .flag(self.builtIn != nil), "date": JSON(self.builtIn?.date),
            "source": JSON(self.builtIn?.source), "mx": self.mx.json,
            "domains": self.domains.json,
            "connections": JSON(limit.start),
            "connections_max": JSON(limit.most),
            "messages_per_connection": JSON(self.messagesPerConnection),
            "rate": JSON(self.provider.rate?.start.description),
            "rate_is_max": .flag(self.provider.rate?.isCeiling == true),
            "overridden": self.overridden.json, "rules": .list(rules),
            "built_in_rules_date": .text(BuiltInRules.date),
        ]
    }
}
