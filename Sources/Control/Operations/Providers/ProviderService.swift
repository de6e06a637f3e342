// ProviderService.swift - `posthouse why` and `provider resume`, on any node for the whole cluster.
//
// Takes     the applied state; the DNS and the peers as far as they answer in time
//           (ProviderSurveys).
// Cost      one copy of the groups' counts, and a sample of deferred mail within `Sample`.
// See       Explanation (the document and its reasons);
//           Docs/Guides/Troubleshooting.md#why-is-mail-slow-or-stuck.

package import API
import Charges
package import Cluster
package import Directories
import MailPolicy
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
package import Settings
import Synchronization
import Throttle

/// Answers an operator's query for statistics, which Tenants keeps.
package typealias StatisticsSource = @Sendable (StatsQuery) async throws -> StatsDocument

package final class ProviderService: ProviderServing {
    /// What the service needs of the settings. A reload replaces it.
    private struct Configuration {
        let throttle: ThrottleSettings
        let routes: RouteTable

        init(_ settings: Settings) {
            self.throttle = ThrottleSettings(settings)
            self.routes = RouteTable(settings)
        }
    }

    private enum Sample {
        static let deliveries = 1000
        static let time = Duration.milliseconds(100)
    }
    /// A record may change between reading it and replacing it.
    private static let resumeAttempts = 5

    let node: NodeAccess
    let accounts: ClusterAccounts
    let statistics: StatisticsSource
    let routeTrier = Mutex<(any RouteTrier)?>(nil)  // existential: Delivery is beside this target
    let recentProviders = CachedAnswer<Result<ProviderOverview, NodeError>>()
    let lateMail = LateMailWatch()
    private let configuration: Mutex<Configuration>

    package init(
        _ node: NodeAccess, _ settings: Settings, accounts: ClusterAccounts,
        statistics: @escaping StatisticsSource
    ) {
        self.node = node
        self.accounts = accounts
        self.statistics = statistics
        self.configuration = Mutex(Configuration(settings))
    }

    package func use(_ settings: Settings) {
        let fresh = Configuration(settings)
        self.configuration.withLock { $0 = fresh }
    }

    var throttle: ThrottleSettings { self.configuration.withLock { $0.throttle } }
    var routes: RouteTable { self.configuration.withLock { $0.routes } }

    /// - Parameters:
    ///   - name: a domain, provider or next host, as `QueueFilter.domain` gives it.
    ///   - address: the recipient, if the operator named one.
    package func why(_ name: String, address: String?) async throws(NodeError) -> WhyDocument {
        let (throttle, loads) = try await self.throttleAndLoads()
        let found = try await self.findProvider(name, throttle, loads)
        var explanation = Explanation(found, throttle, loads)
        explanation.survey = await self.node.survey(found.provider.name)
        let groups = explanation.own.map(\.name)
        // A route's group also has the mail of other domains.
        let isShared = found.group.map(QueueGroup.isHop) == true && !QueueGroup.isHop(name)
        var filter = QueueFilter(domain: isShared ? found.domain : nil)
        (explanation.waiting, explanation.isSampleWhole) = await self.sample(filter, in: groups)
        filter.state = .deferred
        explanation.deferrals = await self.sample(filter, in: groups).found.compactMap(\.deferral)
        if !QueueGroup.isHop(name) {
            let ways = explanation.otherWays
            explanation.routed = await self.routedMail(of: found, in: ways, throttle.settings)
        }
        let routedRules: [UInt64] = explanation.routed.flatMap(\.rules).map(\.id)
        explanation.setAside = await self.node.setAsideNodes(
            for: groups + [found.group ?? found.provider.name])
        explanation.awaited = await self.node.peek { queue, _ in queue.awaitedNodes(for: groups) }
        explanation.hasQuorum = await self.node.state().hasQuorum
        explanation.hasDelivered = await self.node.peek {
            GroupLoad.hasDelivered(in: groups, at: $1, $0)
        }
        (explanation.senders, explanation.rules) = await self.node.peek { queue, now in
            let steering = queue.core.steeringRules(in: groups).union(routedRules)
            let rules = queue.records.standingRules(at: now).filter { row in
                if steering.contains(row.id) { return true }
                // Only a move to a route takes its mail out of these groups.
                switch row.rule.order {
                case .pool, .rate: return false
                case .route, nil: break
                }
                if row.rule.action == .transcribe { return false }
                guard row.rule.verb != nil,
                    row.rule.filter.provider.map({ $0 == found.provider.name }) != false
                else { return false }
                guard let domain = found.domain, let group = found.group else {
                    let filter = row.rule.filter
                    return filter.to == nil && filter.domain == nil
                        || groups.contains { filter.canMatch(domain: $0, address: nil, group: $0) }
                }
                return row.rule.filter.canMatch(domain: domain, address: address, group: group)
            }
            return (
                GroupLoad.dueSenders(in: groups, at: now, queue),
                rules.map { RuleDocument($0, at: now) }
            )
        }
        if explanation.rules.contains(where: { $0.steering.toRoute != nil }) {
            let suspended = loads.filter { $0.suspension != nil }
            explanation.suspendedByMove = await self.node.peek { queue, _ in
                var found: [String: [GroupLoad]] = [:]
                for load in suspended {
                    for id in queue.core.steeringRules(in: [load.name]) {
                        found[String(id), default: []].append(load)
                    }
                }
                return found
            }
        }
        explanation.accounts = explanation.senders.filter(\.isAccount)
            .compactMap { self.accounts.row($0.name) }
        return explanation.document
    }

    /// Ends the provider's pauses and alerts, and forgets the limits that its replies have lowered.
    package func resume(_ name: String) async throws(NodeError) -> ResumeDocument {
        try await self.node.awaitCurrentState()
        let (throttle, loads) = try await self.throttleAndLoads()
        // The status names a provider as its records do, even if that looks like another's domain.
        let recorded = throttle.allTuners.map(\.record).first {
            $0.key.provider.lowercased() == name
        }
        var providers = QueueGroup.isHop(name) ? self.providers(ofHop: name, throttle, loads) : []
        if providers.isEmpty, let recorded {
            providers = [throttle.settings.directory.provider(named: recorded.key.provider)]
        } else if providers.isEmpty {
            providers = [try await self.findProvider(name, throttle, loads).provider]
        }
        var document = ResumeDocument()
        document.provider = providers[0].name
        for provider in providers {
            var resumed: Set<ThrottleKey> = []
            for key in throttle.table[provider: provider.name].map(\.key) {
                if try await self.resume(key, provider) { resumed.insert(key) }
            }
            for charge in throttle.table.charges.all(at: throttle.now)
            where (charge.rule.isPause || charge.rule == .dkimRecordLost)
                && charge.attributes[.provider] == provider.name
            {
                if try await self.end(charge) { resumed.insert(throttle.subject(of: charge)) }
            }
            if document.resumed == 0, !resumed.isEmpty { document.provider = provider.name }
            document.resumed += resumed.count
        }
        await self.recentProviders.forget()
        return document
    }

    /// - Returns: false if there was nothing to end.
    func resume(_ key: ThrottleKey, _ provider: Provider) async throws(NodeError) -> Bool {
        try await self.change(key) { ThrottleTuner(provider, key, $0[key], now: $1).resuming() }
    }

    /// - Returns: false if the charge has already ended.
    func end(_ charge: Charge) async throws(NodeError) -> Bool {
        try await self.change(charge.key) { table, now in
            guard var known = table.charges[charge.key], known.isInForce(at: now) else {
                return nil
            }
            known.end(at: now)
            return known.record
        }
    }

    /// Replaces a throttle record by what `next` makes of the present table.
    ///
    /// - Returns: false if `next` has returned nil.
    func change(
        _ key: ThrottleKey,
        to next: @escaping @Sendable (ThrottleTable, QueueTime) -> ThrottleRecord?
    ) async throws(NodeError) -> Bool {
        for _ in 0..<Self.resumeAttempts {
            let record = await self.node.peek { queue, now in next(queue.throttle, now) }
            guard let record else { return false }
            let answer = try await self.node.propose(.setThrottle(record))
            if answer == .done { return true }
            guard answer == .refused(.unknown) else { throw await self.node.error(for: answer) }
        }
        let place = key.provider == Charge.provider ? "a provider" : key.provider
        throw .conflict("\(place) keeps refusing the address; try again")
    }

    func throttleAndLoads() async throws(NodeError) -> (ThrottleSnapshot, [GroupLoad]) {
        let settings = self.throttle
        return try await self.node.read { queue, now in
            (ThrottleSnapshot(settings, queue, at: now), GroupLoad.all(at: now, in: queue))
        }
    }

    /// Samples the mail for the domain or the provider that waits in these other groups.
    private func routedMail(
        of found: FoundProvider, in groups: [String], _ settings: ThrottleSettings
    )
        async -> [DeliveryView]
    {
        guard !groups.isEmpty else { return [] }
        var wanted = QueueFilter(domain: found.domain)
        if found.domain == nil {
            let known = await ProviderLookup(node: self.node, throttle: settings)
                .groups(of: found.provider.name, within: ProviderLookup.briefTimeMax)
            wanted.provider = found.provider.name
            wanted.providerGroups = known.groups
        }
        return await self.sample(wanted, in: groups).found
    }

    func sample(_ filter: QueueFilter, in groups: [String]) async -> (
        found: [DeliveryView], isWhole: Bool
    ) {
        let end = SystemClock.bootTime() + Sample.time
        var found: [DeliveryView] = []
        var next: Int? = groups.isEmpty ? nil : 0
        while let start = next, found.count < Sample.deliveries {
            let slice = await self.node.peek { [limit = Sample.deliveries - found.count] queue, _ in
                RoutedMail.views(filter, in: groups, from: start, limit: limit, queue)
            }
            found += slice.found
            next = slice.next
            if SystemClock.bootTime() >= end { break }
        }
        found = await WaitForecast(node: self.node, settings: self.throttle).complete(found)
        return (found, next == nil && found.count < Sample.deliveries)
    }
}
