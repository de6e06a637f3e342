// ProviderDirectory.swift - which provider a domain belongs to, and what a provider's replies mean.
//
// Takes     the settings and the built-in facts.
// Gives     the same answer on every node with the same settings, in whatever order DNS answers.
// See       Docs/Guides/Throttling.md#throttling.

import QueueModel
package import SMTP
package import Settings

package struct ProviderDirectory: Equatable, Sendable {
    /// Names and "*.suffix" patterns with their providers. The most specific one wins.
    private struct Patterns: Equatable {
        private var providers: [String: String] = [:]

        mutating func add(_ patterns: [String], of provider: String) {
            for pattern in patterns { self.providers[pattern] = provider }
        }

        func patterns(of provider: String) -> [String] {
            self.providers.filter { $0.value == provider }.keys.sorted()
        }

        subscript(name: String) -> String? {
            guard !self.providers.isEmpty else { return nil }
            if let provider = self.providers[name] { return provider }
            for dot in name.utf8.indices where name.utf8[dot] == UInt8(ascii: ".") {
                if let provider = self.providers["*\(name[dot...])"] { return provider }
            }
            return nil
        }
    }

    private let defaultConnections: Provider.Limit
    private let defaultRate: Settings.Rate?
    /// The operator has stated a limit for all providers.
    private let sharesAll: Bool
    private var providers: [String: Provider] = [:]
    private var rules: [String: [Settings.ReplyRule]] = [:]
    private var statedDomains = Patterns()
    private var statedHosts = Patterns()
    private var builtInDomains = Patterns()
    private var builtInHosts = Patterns()
    private var submissionHosts = Patterns()

    package init(_ settings: Settings) {
        let count = settings.delivery.ownConnectionsPerDestination
        self.defaultConnections = Provider.Limit(start: count, most: count)
        let cells = settings.delivery.cells
        self.defaultRate = settings.defaultRate?.divided(by: cells)
        self.sharesAll = settings.defaultRate != nil || settings.delivery.statedConnections != nil
        func part(start: Int, most: Int) -> Provider.Limit {
            Provider.Limit(start: max(1, start / cells), most: max(1, most / cells))
        }
        for builtIn in BuiltInProvider.all {
            let most = min(builtIn.mostConnections, settings.delivery.statedConnections ?? .max)
            self.providers[builtIn.name] = Provider(
                name: builtIn.name, isNamed: true,
                connections: part(start: min(builtIn.connections, most), most: most),
                rate: Provider.RateLimit(
                    start: (builtIn.rate ?? BuiltInProvider.startRate).divided(by: cells),
                    isCeiling: builtIn.rate != nil),
                messagesPerConnection: builtIn.messagesPerConnection)
            if let rate = self.defaultRate { self.providers[builtIn.name]?.rate?.limit(to: rate) }
            self.providers[builtIn.name]?.isShared = self.sharesAll || builtIn.isSubmission
            self.builtInDomains.add(builtIn.domains, of: builtIn.name)
            if !settings.providers.contains(where: { $0.name == builtIn.name && !$0.mx.isEmpty }) {
                self.builtInHosts.add(builtIn.mx, of: builtIn.name)
                if builtIn.isSubmission {
                    self.submissionHosts.add(builtIn.mx, of: builtIn.name)
                }
            }
        }
        for stated in settings.providers {
            self.rules[stated.name] = stated.rules
            guard stated.name != Settings.Provider.allName else { continue }
            var provider = self.provider(named: stated.name)
            provider.isNamed = true
            if let most = stated.connections {
                provider.connections = part(start: most, most: most)
            }
            if let rate = stated.rate?.divided(by: cells) {
                provider.rate = .init(start: rate, isCeiling: true)
            }
            provider.messagesPerConnection =
                stated.messagesPerConnection ?? provider.messagesPerConnection
            if stated.connections != nil || stated.rate != nil { provider.isShared = true }
            self.providers[stated.name] = provider
            self.statedDomains.add(stated.domains, of: stated.name)
            self.statedHosts.add(stated.mx, of: stated.name)
        }
        for name in settings.nextHosts.compactMap({ self.statedHosts[$0.route.via.host] }) {
            self.providers[name]?.isShared = true
        }
    }

    /// The built-in providers and those of the settings, sorted.
    package var names: [String] { self.providers.keys.sorted() }

    package func provider(domain: String, exchangers: [(preference: UInt16, host: String)])
        -> Provider
    {
        let domain = Self.plain(domain)
        if let name = self.statedDomains[domain] { return self.provider(named: name) }
        let first = exchangers.map { ($0.preference, Self.plain($0.host)) }.min { $0 < $1 }?.1
        guard let host = first, !host.isEmpty else {
            return self.provider(named: self.statedHosts[domain] ?? domain)
        }
        return self.provider(
            named: self.statedHosts[host] ?? self.builtInHosts[host] ?? Self.name(after: host))
    }

    /// An unknown name gives an unnamed provider with the default limits.
    package func provider(named name: String) -> Provider {
        if let known = self.providers[name] { return known }
        var provider = Provider(name: name, isNamed: false, connections: self.defaultConnections)
        provider.isShared = self.sharesAll || QueueGroup.isHop(name)
        // The operator's own mailboxes are no provider.
        if let rate = self.defaultRate, QueueGroup(name).usesPools {
            provider.rate = .init(start: rate, isCeiling: true)
        }
        return provider
    }

    /// Without DNS: the operator's `domains`, then the well-known domains of built-in providers.
    package func provider(ofDomain domain: String) -> Provider? {
        let domain = Self.plain(domain)
        return (self.statedDomains[domain] ?? self.builtInDomains[domain]).map(
            self.provider(named:))
    }

    /// The domains for which `provider(ofDomain:)` gives this provider. Patterns are not expanded.
    package func domains(of provider: String) -> [String] {
        (self.statedDomains.patterns(of: provider) + self.builtInDomains.patterns(of: provider))
            .filter { self.provider(ofDomain: $0)?.name == provider }
    }

    /// Tries the operator's patterns, then the built-in submission hosts, but never MX hosts.
    package func provider(ofRouteHost host: String, domain: String) -> Provider? {
        let host = Self.plain(host)
        return
            (self.statedDomains[Self.plain(domain)] ?? self.statedHosts[host]
            ?? self.submissionHosts[host])
            .map(self.provider(named:))
    }

    /// For a reply whose transaction is not known.
    package func judge(
        _ reply: Reply, at stage: ReplyStage, provider: String, role: HostRole = .exchanger
    ) -> Judgement {
        self.judge(MaskedReply(reply), at: stage, provider: provider, role: role)
    }

    package func judge(
        _ reply: MaskedReply, at stage: ReplyStage, provider: String, role: HostRole
    ) -> Judgement {
        guard reply.whole.isTransient || reply.whole.isPermanent else { return .unmatched }
        return Judgement(of: reply) { reading in
            let builtIn = role.adjust(
                BuiltInRules.judge(reading, at: stage), of: reading, at: stage)
            guard !self.rules.isEmpty else { return builtIn }
            let text = StatedRules.Text(reading, whole: reply.whole)
            for name in [provider, Settings.Provider.allName] {
                guard let rule = self.rules[name]?.first(where: text.matches) else { continue }
                return StatedRules.apply(rule, of: name, to: builtIn)
            }
            return builtIn
        }
    }

    private static func plain(_ name: String) -> String {
        (name.hasSuffix(".") ? name.dropLast() : name[...]).lowercased()
    }

    /// "mx1.example.org" gives "example.org", so that numbered hosts are one provider.
    private static func name(after host: String) -> String {
        let labels = host.split(separator: ".")
        guard labels.count > 2 else { return host }
        // "mail.co.uk" is a domain of its own.
        let registries: [Substring] = ["co", "com", "org", "net", "ac", "gov", "edu", "ne", "or"]
        if labels.count == 3, labels[2].count == 2, registries.contains(labels[1]) { return host }
        let words = labels[0].split { !$0.isLetter }
        let isGeneric = !words.isEmpty && words.allSatisfy(Self.genericWords.contains)
        return isGeneric ? labels.dropFirst().joined(separator: ".") : host
    }

    private static let genericWords: Set<Substring> = [
        "mx", "mxa", "mxb", "mxs", "mail", "smtp", "in", "inbound", "mailin", "smtpin", "mxin",
        "mta", "relay", "gw", "gateway", "mailgw", "mailhost", "mailserver", "alt", "backup", "a",
        "b", "c", "d",
    ]
}
