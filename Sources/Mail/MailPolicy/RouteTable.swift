// RouteTable.swift - routes a recipient's mail: by the first matching route, otherwise by MX.
//
// Takes     a recipient, and who has handed the message in.
// Gives     the route, and the name under which the queue and the connections are grouped.
// See       Docs/Internals/Delivery.md#routes.

package import Primitives
import QueueModel
package import SMTP
package import Settings
package import Throttle

/// The configured routes. A reload builds a new table.
package struct RouteTable: Sendable {
    /// A route, or one of its fallbacks.
    package final class Hop: Sendable {
        package let settings: Settings.Route
        package let fallback: Hop?
        /// Hops of one name hand mail over alike. That of a direct hop follows the domain.
        package let name: String
        /// A fallback leads to the recipient's MX hosts, so domains must be kept apart.
        package let hasDirectFallback: Bool
        /// An override can make this host, or one of its fallbacks, require TLS.
        fileprivate let followsTLSOverrides: Bool

        /// What this host and its fallbacks add. Recipients travel together only if it is equal.
        package let addedFields: String
        /// A delivery counts as a recipient check. A smart host, or the host beside a `verify_via`,
        /// may take mail for any name.
        package let provesRecipients: Bool

        init(_ settings: Settings.Route, name: String, fallback: Hop?) {
            (self.settings, self.name, self.fallback) = (settings, name, fallback)
            let own = settings.signing.addedFields.map { "\n" + $0.line }.joined()
            let later = fallback?.addedFields ?? ""
            self.addedFields = later.isEmpty ? own : own + "\n" + later
            self.provesRecipients =
                !settings.isDirect && settings.verify != .some(.none)
                && settings.hostForChecks == nil && !settings.domains.contains("*")
            self.hasDirectFallback = settings.fallbacks.contains(where: \.isDirect)
            self.followsTLSOverrides =
                settings.followsTLSOverrides || fallback?.followsTLSOverrides == true
        }
    }

    /// The result of a lookup.
    private struct Choice {
        /// The number of the route; nil if no route matches.
        var number: Int?
        /// The next host that a row of the route's lookup table names.
        var row: Hop?
        /// While the provider is not known, `number` is nil, and the mail must not leave.
        var dependsOnProvider = false
        /// The expiry of the usual route. A move keeps it, or old mail could expire at once.
        var expire: Duration?
    }

    /// A message's `routeDraw` is below this number.
    package static let draws: UInt64 = 1 << 14

    private var hops: [Hop] = []
    private var numbersByRouteName: [String: Int] = [:]
    /// For each route with weights: its hosts, each with the other hosts as its fallbacks.
    private var shares: [Int: [(weight: UInt64, hop: Hop)]] = [:]
    private let providerMarks: ProviderMarks
    /// For moved mail: the stricter variants of the first hosts of each named route.
    private var variants: [Int: [(of: Hop, tls: TLSDemand, hop: Hop)]] = [:]
    /// The providers of the routes that require TLS.
    let providersWithTLS: [String]
    /// The provider may decide whether mail is stored, refused or discarded instead of moved.
    private let keepsSomeProvider: Bool
    /// The conditions that any route's `RouteSelection` has.
    package let conditions: ConditionSet
    private var hopsByName: [String: Hop] = [:]
    /// Nil if no provider can apply to a route.
    private let providers: ProviderDirectory?
    package let tlsOverrides: TLSOverrides
    /// Rewriting of this host's local addresses.
    package let local: LocalAddresses
    /// The address in the From field of our reports.
    package let reportAuthor: String
    /// These three index the routes that depend on the domain alone. They give the first route for
    /// each domain, for each parent domain ("*.example.org"), and for "*".
    private var exact: [Substring: Int] = [:]
    private var below: [Substring: Int] = [:]
    private var all: Int?
    /// The other routes; nil if there are none.
    private let conditional: RuleList?
    private let tables: TableRoutes?
    /// Where mail for `postmaster` without a domain goes.
    private let postmaster: String
    private let postmasterDomain: String
    private let tagSeparators: String
    /// Some route asks the next host about each recipient (`verify = "rcpt"`), or is a Maildir.
    package let verifies: Bool
    /// Some route has `via = "refuse"`, or a lookup table.
    package let refuses: Bool

    package init(_ settings: Settings) {
        let isBuiltIn = settings.nextHosts.contains {
            BuiltInProvider.isSubmissionHost($1.via.host)
        }
        self.providers =
            settings.providers.isEmpty && !isBuiltIn ? nil : ProviderDirectory(settings)
        self.tlsOverrides = TLSOverrides(settings.tlsOverrides)
        self.local = LocalAddresses(
            hostname: settings.node.hostname, domain: settings.relay.defaultDomain,
            routes: settings.routedDomains)
        let daemon = self.local.sender("MAILER-DAEMON@\(settings.node.hostname)")
        let author = settings.delivery.reportFrom
        self.reportAuthor = author.isEmpty ? daemon : author
        let stated = settings.delivery.postmaster
        self.postmaster = stated.isEmpty ? "postmaster@\(settings.node.hostname)" : stated
        self.postmasterDomain = Recipient(address: self.postmaster).domain.lowercased()
        self.tagSeparators = settings.relay.recipientDelimiter
        self.verifies = settings.routes.contains { $0.verify == .rcpt || $0.maildir != nil }
        self.refuses = settings.routes.contains { $0.scheme == .refuse || $0.table != nil }
        self.tables = TableRoutes(settings)
        let others = settings.routes.enumerated().filter { !$1.isByDomain }
        self.conditional = others.isEmpty ? nil : RuleList(routes: others)
        self.providerMarks = ProviderMarks(settings)
        let guarded = settings.routes.filter(\.requiresTLS).flatMap(\.selection.providers)
        self.providersWithTLS = Set(guarded).sorted()
        self.keepsSomeProvider =
            settings.routes.contains { !$0.allowsMoves || $0.table != nil }
            && settings.routes.contains { !$0.selection.providers.isEmpty }
        self.conditions = ConditionSet(of: settings.routes.flatMap(\.selection.conditions))
        var names = HopNames(settings.routes)
        for (number, route) in settings.routes.enumerated() {
            if !route.name.isEmpty { self.numbersByRouteName[route.name] = number }
            if route.weight != nil { self.addShares(of: route, number: number, &names) }
            self.hops.append(self.add(route, &names))
            if !route.name.isEmpty { self.addVariants(ofRoute: number) }
        }
        for (index, route) in settings.routes.enumerated().reversed() where route.isByDomain {
            for pattern in route.domains {
                let name = pattern.lowercased()
                if name == "*" {
                    self.all = index
                } else if name.hasPrefix("*.") {
                    self.below[name.dropFirst(2)] = index
                } else {
                    self.exact[name[...]] = index
                }
            }
        }
    }

    private mutating func add(_ route: Settings.Route, _ names: inout HopNames) -> Hop {
        let name = names.name(of: route)
        let fallback = route.nextFallback.map { self.add($0, &names) }
        let hop = Hop(route.withInheritedTLS, name: name, fallback: fallback)
        if self.hopsByName[name] == nil { self.hopsByName[name] = hop }
        return hop
    }

    private mutating func addVariants(ofRoute number: Int) {
        for hop in self.shares[number]?.map(\.hop) ?? [self.hops[number]] {
            for tls in TLSDemand.all {
                let variant = hop.requiring(tls)
                self.variants[number, default: []].append((hop, tls, variant))
                for one in sequence(first: variant, next: \.fallback)
                where self.hopsByName[one.name] == nil { self.hopsByName[one.name] = one }
            }
        }
    }

    private mutating func addShares(
        of route: Settings.Route, number: Int, _ names: inout HopNames
    ) {
        let heads = route.weightedHosts
        // A host gets its plain name where it comes first, and a number where it stands in.
        for head in heads { _ = names.name(of: head) }
        for head in heads {
            let hop = self.add(head, &names)
            self.shares[number, default: []].append((UInt64(head.weight ?? 0), hop))
        }
    }

    /// Whether a recipient's domain alone decides about the next host of mail that is not moved.
    package var isByDomain: Bool { self.conditional == nil && !self.hasWeights }
    package var selects: Bool { !self.conditions.isEmpty }
    package var hasWeights: Bool { !self.shares.isEmpty }
    package var selectsByProvider: Bool { !self.providerMarks.isEmpty }

    // MARK: The route

    /// The first host of the mail's route; nil: MX. Ask `awaitsProvider` first.
    package func hop(for recipient: Recipient, from client: RouteClient) -> Hop? {
        let choice = self.choose(for: recipient, from: client)
        return choice.row ?? choice.number.map { self.firstHost(of: $0, recipient, client) }
    }

    /// The mail's route as it is written, whichever of its hosts the weights choose.
    package func writtenHop(for recipient: Recipient, from client: RouteClient) -> Hop? {
        self.writtenHop(of: self.choose(for: recipient, from: client))
    }

    private func writtenHop(of choice: Choice) -> Hop? {
        choice.row ?? choice.number.map { self.hops[$0] }
    }

    package func route(for recipient: Recipient, from client: RouteClient) -> Settings.Route? {
        self.writtenHop(for: recipient, from: client)?.settings
    }

    package func hop(ofRoute name: String) -> Hop? {
        self.numbersByRouteName[name].map { self.hops[$0] }
    }

    /// Whether the route cannot be chosen until the recipient's provider has been looked up.
    package func awaitsProvider(for recipient: Recipient, from client: RouteClient) -> Bool {
        self.selectsByProvider && !self.knowsProvider(of: client)
            && self.choose(for: recipient, from: client).dependsOnProvider
    }

    private func knowsProvider(of client: RouteClient) -> Bool {
        client.provider.map { !self.providerMarks.isOutdated($0) } ?? false
    }

    private func choose(for recipient: Recipient, from client: RouteClient) -> Choice {
        var choice = self.usualChoice(for: recipient, from: client)
        choice.expire = choice.number.flatMap { self.hops[$0].settings.expire }
        guard case .route(let name)? = client.move, let number = self.numbersByRouteName[name]
        else { return choice }
        if self.writtenHop(of: choice)?.settings.allowsMoves == false { return choice }
        if choice.dependsOnProvider, !self.knowsProvider(of: client) {
            if self.keepsSomeProvider { return choice }
            choice.dependsOnProvider = false
        }
        choice.number = number
        choice.row = nil
        return choice
    }

    private func usualChoice(for recipient: Recipient, from client: RouteClient) -> Choice {
        let first = self.first(for: recipient, from: client, ignoring: ConditionSet(.provider))
        guard first.dependsOnProvider else { return first }
        var choice = Choice()
        if self.knowsProvider(of: client) { choice = self.first(for: recipient, from: client) }
        choice.dependsOnProvider = true
        return choice
    }

    private func first(
        for recipient: Recipient, from client: RouteClient, ignoring ignored: ConditionSet = []
    ) -> Choice {
        let domain = recipient.domain
        var row: (route: Int, match: TableRoutes.Match)?
        var first = self.firstByDomain(self.domain(domain))
        if let conditional {
            let address = domain.isEmpty ? self.postmaster : recipient.address
            var mail = client.traits(withMessage: self.selects)
            mail.recipient = address
            var subject = RuleSubject(
                mail, mayRelay: client.sender != nil, tagSeparators: self.tagSeparators)
            // A stranger chooses the recipient and the size of a report about its mail.
            subject.isSelectable = client.sender != nil || mail.isIncoming
            subject.ignored = ignored
            let tables = self.tables
            let found = conditional.first(subject, below: first) { rule in
                guard let match = tables?.match(address, route: rule.number) else { return false }
                row = (rule.number, match)
                return true
            }
            first = found?.number ?? first
        }
        guard first != .max else { return Choice() }
        var choice = Choice(number: first)
        choice.dependsOnProvider =
            self.selectsByProvider && !self.hops[first].settings.selection.providers.isEmpty
        guard let row, row.route == first else { return choice }
        switch row.match {
        case .route(let number): choice.number = number
        case .host(let hop): choice.row = hop
        }
        return choice
    }

    private func firstHost(of number: Int, _ recipient: Recipient, _ client: RouteClient) -> Hop {
        let hop = self.share(of: number, recipient, client)
        guard case .route? = client.move, let tls = self.demandedTLS(for: recipient, from: client)
        else { return hop }
        return self.variants[number]?.first { $0.of === hop && $0.tls == tls }?.hop ?? hop
    }

    /// The host that the weights give the mail. Mail without a draw is spread by its recipient.
    private func share(of number: Int, _ recipient: Recipient, _ client: RouteClient) -> Hop {
        guard self.hasWeights, let shares = self.shares[number] else { return self.hops[number] }
        var hash = StableHash()
        hash.add(recipient.address)
        let total: UInt64 = shares.reduce(0) { $0 + $1.weight }
        var place = (client.draw ?? hash.value) % Self.draws * total / Self.draws
        for share in shares {
            if place < share.weight { return share.hop }
            place -= share.weight
        }
        unreachable("the place is below the sum of the weights")
    }

    /// The first route that takes all mail for `domain` (any case); nil: MX.
    package func hop(for domain: some StringProtocol) -> Hop? {
        let first = self.firstByDomain(domain.lowercased())
        return first == .max ? nil : self.hops[first]
    }

    package func route(for domain: some StringProtocol) -> Settings.Route? {
        self.hop(for: domain)?.settings
    }

    package func hop(named name: String) -> Hop? {
        self.hopsByName[name] ?? self.tables?.hop(named: name)
    }

    /// `Int.max` if there is none.
    private func firstByDomain(_ domain: String) -> Int {
        var name = domain[...]
        var first = min(self.all ?? .max, self.exact[name] ?? .max)
        while !self.below.isEmpty, let dot = name.firstIndex(of: ".") {
            name = name[name.index(after: dot)...]
            first = min(first, self.below[name] ?? .max)
        }
        return first
    }

    /// The answer of a route that refuses. The relay's postmaster is always accepted (RFC 5321
    /// §4.5.1), and that mail waits for a way.
    package func refusal(of recipient: Recipient, from client: RouteClient) -> Reply? {
        guard self.refuses, !recipient.domain.isEmpty else { return nil }
        let choice = self.choose(for: recipient, from: client)
        guard let refusal = self.writtenHop(of: choice)?.settings.refusal else { return nil }
        guard self.selects, !client.hasMessage else { return refusal }
        // An earlier route may still take the mail, once the message is known.
        let open = ConditionSet.all.subtracting(ConditionSet(of: [.account, .incoming]))
        let earliest = self.first(for: recipient, from: client, ignoring: open)
        return earliest.number == choice.number ? refusal : nil
    }

    /// The route whose host or Maildir can say whether the recipient exists. All clients share the
    /// answers, so nobody is asked about mail that a route takes for its sender or account.
    package func verifier(of recipient: Recipient, from client: RouteClient) -> Settings.Route? {
        guard let route = self.route(for: recipient, from: client), !route.isByClient else {
            return nil
        }
        if self.selects, client.sender != nil,
            self.writtenHop(for: recipient, from: client)
                !== self.writtenHop(for: recipient, from: .stranger)
        {
            return nil
        }
        return route.maildir != nil || route.connects && !route.isDirect ? route : nil
    }

    // MARK: Its name

    /// The lowercase domain to route by. An address without a domain uses the postmaster's.
    package func domain(_ domain: some StringProtocol) -> String {
        domain.isEmpty ? self.postmasterDomain : domain.lowercased()
    }

    /// The name of the mail's `QueueGroup`. Its host is the route's next hop ("smtp:10.1.1.1:25"),
    /// else the domain. Mail that `awaitsProvider` is queued under its domain.
    package func destination(for recipient: Recipient, from client: RouteClient) -> String {
        let domain = self.domain(recipient.domain)
        let choice = self.choose(for: recipient, from: client)
        let hop = choice.row ?? choice.number.map { self.firstHost(of: $0, recipient, client) }
        var group = self.group(by: hop, to: domain)
        group.expireSeconds = choice.expire.map { UInt32($0.components.seconds) }
        if choice.dependsOnProvider, group != QueueGroup(host: domain) {
            group.provider = client.provider.map(self.providerMarks.mark(of:))
        }
        if case .pool(let name)? = client.move { group.pool = name }
        return group.name
    }

    /// Returns the name of a domain's queue group. Use it only if the table `isByDomain`.
    package func groupName(for domain: some StringProtocol) -> String {
        let name = self.domain(domain)
        return self.group(by: self.hop(for: name), to: name).name
    }

    /// See `SteeringOrder.route`.
    package func usualGroup(ofRoute name: String) -> String {
        self.group(by: self.hop(ofRoute: name), to: "").name
    }

    private func group(by hop: Hop?, to domain: String) -> QueueGroup {
        var group = QueueGroup(host: self.destination(by: hop, to: domain))
        group.pool = hop?.settings.pool
        group.expireSeconds = hop?.settings.expire.map { UInt32($0.components.seconds) }
        return group
    }

    /// The name of the next host for mail that only its domain routes.
    package func destination(for domain: some StringProtocol) -> String {
        let name = self.domain(domain)
        return self.destination(by: self.hop(for: name), to: name)
    }

    /// - Parameter domain: in lower case.
    package func destination(by hop: Hop?, to domain: String) -> String {
        guard let hop else { return domain }
        if hop.settings.isDirect { return domain + hop.name }
        var name = hop.name
        if self.tlsOverrides.hasDemands, hop.followsTLSOverrides {
            name += self.tlsOverrides.suffix(for: domain)
        }
        guard let provider = self.provider(of: domain, hop.settings) else { return name }
        return "\(name);site=\(provider.name)"
    }

    /// For each next host, the key of mail whose domain no `[[provider]]` names.
    package var groups: [String] {
        let shared = self.hops.indices.flatMap { self.shares[$0] ?? [] }.map(\.hop)
        return (shared + self.hops).flatMap { sequence(first: $0, next: \.fallback) }.filter {
            !$0.settings.isDirect && $0.settings.viaTable == nil
        }
        .map { self.destination(by: $0, to: "") }
    }

    /// The `[[provider]]` of routed mail for `domain`, which is in lower case.
    package func provider(of domain: String, _ route: Settings.Route) -> Provider? {
        guard let providers, route.namesHost, route.scheme != .lmtp else { return nil }
        return providers.provider(ofRouteHost: route.via.host.lowercased(), domain: domain)
    }

    /// The current destination of the mail in `group` as far as routes by domain decide it. Nil if
    /// the name is a next hop, since that group may hold mail for several domains.
    package func destination(ofGroup group: String) -> String? {
        guard !self.hasWeights else { return nil }
        if self.all == 0, self.providers == nil, !self.hops[0].settings.isDirect,
            !self.tlsOverrides.hasDemands || !self.hops[0].followsTLSOverrides
        {
            return self.hops[0].name
        }
        let isHop = Settings.Route.Scheme.allCases.contains { group.hasPrefix("\($0.rawValue):") }
        let parsed = QueueGroup(group)
        return isHop || parsed.hasHostOptions ? nil : self.destination(for: parsed.host)
    }
}

extension Settings.Route {
    /// Nil unless the route refuses mail.
    package var refusal: Reply? {
        guard self.scheme == .refuse else { return nil }
        return Reply(self.reply, or: "Mail for this recipient is not accepted here")
    }
}
