// ProviderList.swift - the providers that get mail, with their states, limits and last hour.
//
// Cost      one copy of the groups' counts, the statistics of an hour, and a question to each node
//           for each listed provider that is in use. All callers share one answer for a few
//           seconds.
// See       Explanation, which gives the same numbers for each address.

package import API
package import Cluster
import MailQueue
import Networking
import Primitives
import QueueModel
import SMTP
import Throttle

/// `smtp:10.1.1.1:25;tls=none` is `10.1.1.1:25` for people.
func providerTitle(_ provider: String) -> String {
    guard provider.hasPrefix("smtp:") || provider.hasPrefix("smtps:") else { return provider }
    return String(provider.drop { $0 != ":" }.dropFirst().prefix { $0 != ";" })
}

/// How mail flows now.
struct ProviderOverview: Sendable {
    var document = SitesDocument()
    /// See `ProviderState.isKnown`.
    var known: Set<String> = []
}

/// All that the state says about one provider.
struct ProviderState {
    var loads: [GroupLoad] = []
    var hour: StatsRow?
    var state = SitesDocument.State.open
    var waiting = 0
    /// The recipients that `mail_late` reports.
    var late = 0
    private var deferred = 0
    /// The part of `deferred` whose destinations are suspended.
    private var suspended = 0
    /// Built in, in the settings, or a route's next host.
    var isKnown = false

    /// The worst first, then the largest. Only a survey can tell whether a provider is `limited`.
    static func ranked(
        _ throttle: ThrottleSnapshot, _ loads: [GroupLoad], hour: [StatsRow],
        late: [String: Int] = [:]
    ) -> (listed: [(name: String, standing: Self)], total: Int) {
        var providers: [String: Self] = [:]
        for load in loads {
            let name = throttle.settings.provider(ofQueued: load.provider)
            providers[name, default: Self()].add(load)
        }
        for row in hour where row.name != StatsRow.noName && row.name != StatsRow.otherNames {
            providers[row.name ?? "", default: Self()].hour = row
        }
        for tuner in throttle.allTuners where tuner.isKnown || tuner.pause != nil {
            guard let state = throttle.trouble(of: tuner) else { continue }
            providers[tuner.key.provider, default: Self()].worsen(to: state)
        }
        for (name, count) in late { providers[name]?.late = count }
        let known = Set(throttle.settings.directory.names)
        var listed: [(name: String, standing: Self)] = []
        // Few of many thousand providers are listed, so most are compared only with the last one.
        var last = (rank: Int.max, name: "")
        for (name, var standing) in providers {
            standing.judgeLoads()
            standing.isKnown = known.contains(name) || QueueGroup.isHop(name)
            let rank = standing.rank
            guard (rank, name) < last else { continue }
            let place = listed.firstIndex { (rank, name) < ($0.standing.rank, $0.name) }
            listed.insert((name, standing), at: place ?? listed.count)
            guard listed.count > SitesDocument.providersMax else { continue }
            let dropped = listed.removeLast()
            last = (dropped.standing.rank, dropped.name)
        }
        return (listed, providers.count)
    }

    private mutating func add(_ load: GroupLoad) {
        self.loads.append(load)
        self.waiting += load.due + load.leased + load.deferred
        self.deferred += load.deferred
        if load.suspendedUntil != nil { self.suspended += load.deferred }
    }

    /// Late mail comes first. Mistyped domains are always suspended or deferring, and must not
    /// push providers down.
    fileprivate var rank: Int {
        guard self.late == 0 else { return -(1 << 41) - self.late }
        let isUsual =
            (self.state == .suspended || self.state == .deferring) && !self.isKnown
            && self.waiting < ProblemList.backlogMin
        let size = min(self.waiting + Int(clamping: self.hour?.delivered ?? 0), 1 << 40)
        return ((isUsual ? .open : self.state).rank << 41) - size
    }

    fileprivate mutating func worsen(to state: SitesDocument.State) {
        if state.rank < self.state.rank { self.state = state }
    }

    /// One domain of a large provider that is down, or one full mailbox, says nothing about the
    /// provider.
    private mutating func judgeLoads() {
        guard self.deferred > 0 else { return }
        if 2 * self.suspended > self.waiting { self.worsen(to: .suspended) }
        if self.hour.map({ $0.deferred > $0.delivered }) ?? (2 * self.deferred > self.waiting) {
            self.worsen(to: .deferring)
        }
    }
}

extension SitesDocument.State {
    private static let ranks = Dictionary(uniqueKeysWithValues: zip(Self.allCases, 0...))

    fileprivate var rank: Int { Self.ranks[self] ?? 0 }
}

extension ThrottleSnapshot {
    fileprivate func trouble(of tuner: ThrottleTuner) -> SitesDocument.State? {
        if tuner.isBlocked { return .blocked }
        if self.isAlerting(tuner) { return .alert }
        if tuner.record.pausedUntil > self.now { return .paused }
        return tuner.stop == nil ? nil : .spent
    }
}

extension SitesDocument.Site {
    init(
        _ name: String, _ standing: ProviderState, _ throttle: ThrottleSnapshot,
        _ survey: ProviderSurvey
    ) {
        let found = FoundProvider(
            provider: throttle.settings.directory.provider(named: name), how: "its name")
        var explanation = Explanation(found, throttle, standing.loads)
        explanation.survey = survey
        let why = explanation.document
        let open = why.sources.filter { $0.until == nil }
        let isLimited = why.reasons.contains { $0.label == "rate" || $0.label == "connections" }
        self.init()
        (self.provider, self.title, self.queue) = (name, providerTitle(name), why.providerQueue)
        self.state = (standing.state == .open && isLimited ? .limited : standing.state).rawValue
        let suspendedUntil = standing.state == .suspended ? why.suspendedUntil : nil
        self.late = standing.late
        self.until = suspendedUntil ?? why.sources.compactMap(\.until).min()
        self.rate = Self.sum(open.map(\.rate))
        self.connections = Self.sum(open.map(\.connections))
        (self.addresses, self.addressesStopped) = (
            why.sources.count, why.sources.count - open.count
        )
        self.isWarmingUp = why.sources.contains { $0.warmUp != nil }
        self.lastReply = (why.sources + why.senderDomains).flatMap(\.replies)
            .max { $0.at ?? "" < $1.at ?? "" }
        if standing.state == .suspended {
            self.lastReply = WhyDocument.Heard()
            self.lastReply?.reply = why.suspension ?? "no reply"
        }
        guard let hour = standing.hour else { return }
        var results = SitesDocument.Results()
        (results.delivered, results.deferred) = (hour.delivered, hour.deferred)
        results.failed = hour.returned + hour.expired
        self.lastHour = results
    }

    private static func sum(_ limits: [WhyDocument.Limit]) -> WhyDocument.Limit {
        var sum = WhyDocument.Limit()
        sum.used = limits.reduce(0) { $0 + $1.used }
        let allowed = limits.compactMap(\.allowed)
        sum.allowed = allowed.count == limits.count ? allowed.reduce(0, +) : nil
        sum.isMax = !limits.isEmpty && limits.allSatisfy(\.isMax)
        return sum
    }
}

extension ProviderService {
    package func providers() async throws(NodeError) -> SitesDocument {
        try await self.providerOverview().get().document
    }

    func providerOverview() async -> Result<ProviderOverview, NodeError> {
        await self.recentProviders.value {
            do throws(NodeError) {
                let (overview, cost) = try await self.makeProviderOverview()
                return (.success(overview), cost)
            } catch {
                return (.failure(error), .zero)
            }
        }
    }

    /// - Returns: also the time that it took, without the wait for peers.
    private func makeProviderOverview() async throws(NodeError) -> (ProviderOverview, Duration) {
        let start = SystemClock.bootTime()
        let (throttle, loads) = try await self.throttleAndLoads()
        var overview = ProviderOverview()
        let hour = await self.lastHourByProvider()
        let (listed, total) = ProviderState.ranked(
            throttle, loads, hour: hour?.rows ?? [], late: self.lateMail.byProvider)
        var cost = SystemClock.bootTime() - start
        let surveys = listed.map { name, standing in
            let isInUse = standing.waiting > 0 || standing.hour != nil
            return Task { isInUse ? await self.node.survey(name) : ProviderSurvey() }
        }
        var silent: Set<String> = []
        var ranked: [(rank: Int, shown: SitesDocument.Site)] = []
        for (provider, task) in zip(listed, surveys) {
            let survey = await task.value
            let begun = SystemClock.bootTime()
            var shown = SitesDocument.Site(provider.name, provider.standing, throttle, survey)
            if hour != nil, shown.lastHour == nil { shown.lastHour = SitesDocument.Results() }
            if shown.lastReply == nil, provider.standing.isKnown,
                provider.standing.state == .deferring,
                let verdict = await self.sample(
                    QueueFilter(state: .deferred), in: provider.standing.loads.map(\.name)
                ).found.last?.deferral?.verdict
            {
                shown.lastReply = WhyDocument.Heard()
                shown.lastReply?.reply = verdict.reply.summary
            }
            var standing = provider.standing
            if shown.state == SitesDocument.State.limited.rawValue { standing.worsen(to: .limited) }
            ranked.append((standing.rank, shown))
            if provider.standing.isKnown { overview.known.insert(provider.name) }
            silent.formUnion(survey.silent)
            cost += SystemClock.bootTime() - begun + .microseconds(300)
        }
        overview.document.providers = ranked.sorted { $0.rank < $1.rank }.map(\.shown)
        overview.document.total = total + (hour.map { $0.names - $0.rows.count } ?? 0)
        overview.document.silentNodes = silent.sorted()
        return (overview, cost)
    }

    /// Nil if the statistics cannot be read.
    private func lastHourByProvider() async -> StatsDocument? {
        var query = StatsQuery()
        (query.since, query.by, query.limit) = ("1h", "site", StatsQuery.pageRows)
        do { return try await self.statistics(query) } catch { return nil }
    }
}
