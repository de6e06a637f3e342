// ThrottleSnapshot.swift - a copy of the throttling state and settings, for use off the loop.
//
// Gives     the tuners of a provider; the status notes about pauses, blocks, alerts and pools.

import Charges
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

struct ThrottleSnapshot: Sendable {
    /// An alert is shown for this long after its last reply or pause.
    private static let alertTime = Duration.seconds(3600)

    /// Paused providers that the status names.
    private static let pausesMax = 5

    var settings: ThrottleSettings
    var table = ThrottleTable()
    var now = QueueTime.zero
    var wall = WallTime(milliseconds: 0)
    /// The source addresses of each node that takes deliveries.
    var lists: [SourceList] = []
    /// The nodes of `lists` that have no pool, with their `MailQueue.publicAddresses`.
    var unpooled: [(node: NodeName, address: String?)] = []
    var sourceMap = SourceMap()
    /// If this is set, pauses that cover only other next hosts are left out.
    var route: String?

    func text(_ time: QueueTime) -> String { (self.wall + (time - self.now)).rfc3339 }

    /// Returns the values of `ThrottleKey.source` that mail without a pool has at the provider.
    func unpooledSources(at provider: Provider) -> [String] {
        let isShared = provider.isShared || !QueueGroup(provider.name).usesPools
        return self.unpooled.map { isShared ? "" : $0.address ?? "" }.withoutDuplicates
    }

    /// One for each address that a node may send from, for `others`, and for each record in force.
    func tuners(of provider: Provider, others: [String] = []) -> [ThrottleTuner] {
        let pooled = QueueGroup(provider.name).usesPools ? self.lists : []
        let own = pooled.flatMap(\.pools).flatMap(\.addresses) + self.unpooledSources(at: provider)
        let known = self.table[provider: provider.name]
            .filter { $0.isCurrent(at: self.now) && !self.isHandedOver($0.key) }.map(\.key.source)
        let paused = self.pauses(of: provider.name).map { self.subject(of: $0).source }
        return Set(own + known + paused + others + (pooled.isEmpty ? [""] : [])).sorted().map {
            self.tuner(ThrottleKey(provider: provider.name, source: $0), at: provider)
        }
    }

    /// Returns whether no node obeys these shared limits, because each has those of its address.
    private func isHandedOver(_ key: ThrottleKey) -> Bool {
        guard key.source.isEmpty, !self.unpooled.isEmpty else { return false }
        let provider = self.settings.directory.provider(named: key.provider)
        return !self.unpooledSources(at: provider).contains("")
    }

    func isAlerting(_ tuner: ThrottleTuner) -> Bool {
        let last = max(tuner.record.pausedUntil, tuner.state.replies.last?.at ?? .zero)
        return tuner.state.alerts && self.now < last + Self.alertTime
    }

    /// Whether nodes deliver, but none has an address of the pool.
    ///
    /// - Parameter pool: empty: the default one.
    func lacks(pool: String) -> Bool {
        !self.lists.isEmpty && self.lists.allSatisfy { $0.sources(of: pool).isEmpty }
    }

    /// Returns the limits of an address or a domain, with the widest pause that stops its mail.
    func tuner(_ key: ThrottleKey, at provider: Provider? = nil) -> ThrottleTuner {
        let tuner = ThrottleTuner(
            provider ?? self.settings.directory.provider(named: key.provider), key, self.table[key],
            now: self.now)
        let pauses = self.pauses(of: key.provider).filter {
            $0.subject == key || self.subject(of: $0) == key
        }
        .sorted { $0.attributes.count < $1.attributes.count }
        return (pauses.first { $0.until > self.now } ?? pauses.first).map(tuner.showing) ?? tuner
    }

    /// One for each record and each paused address or domain.
    var allTuners: [ThrottleTuner] {
        let paused = self.table.charges.all(at: self.now).filter(\.rule.isPause).map(self.subject)
        let recorded = self.table.records.map(\.key).filter { !self.isHandedOver($0) }
        return (recorded + paused).withoutDuplicates.map { self.tuner($0) }
    }

    /// `SourceStates` shows the pauses of incoming mail.
    private func pauses(of provider: String) -> [Charge] {
        self.table.charges.pauses(of: provider, at: self.now).filter {
            !$0.attributes.isIncoming
                && (self.route == nil || [nil, self.route].contains($0.attributes[.route]))
        }
    }

    /// A cluster that has one address and no pool shows a pause with that address's limits.
    func subject(of pause: Charge) -> ThrottleKey {
        var key = pause.subject
        let node = self.unpooled.first { ThrottleKey.source(ofNode: $0.node) == key.source }
        key.source = node?.address ?? key.source
        if self.sourceMap.members.allSatisfy({ $0.list.pools.isEmpty && $0.sources == [key.source] }
        ), !self.isHandedOver(ThrottleKey(provider: key.provider, source: "")) {
            key.source = ""
        }
        return key
    }

    private func title(of tuner: ThrottleTuner) -> String {
        let tenant = tuner.pause.flatMap(self.settings.directory.tenant)
        return (tenant.map { "\($0) at " } ?? "") + providerTitle(tuner.key.provider)
    }

    func rateNote(on tuner: ThrottleTuner) -> StatusReason {
        let key = tuner.key
        return StatusReason(
            .learntRate,
            "mail from \(key.senderDomain.map(String.init) ?? key.sourceText) to "
                + "\(providerTitle(key.provider)) is slowed to \(tuner.hourlyRate ?? 0) messages "
                + "per hour",
            remedy: ProblemKind.learntRate.remedy.replacing(
                "PROVIDER", with: shellWord(key.provider))
        ).about(.provider, key.provider).quoting(tuner.state.replies.last?.text)
    }

    func reserveNotes(at provider: String? = nil) -> [StatusReason] {
        self.table.charges.all(at: self.now)
            .filter { $0.rule == .warmUpReserve && !$0.attributes.isIncoming }.map(\.subject)
            .filter {
                provider ?? $0.provider == $0.provider && self.table[$0]?.stop(at: self.now) == nil
            }
            .prefix(Self.pausesMax).map { key in
                StatusReason(
                    .warmUp,
                    "\(key.source) keeps the rest of today's warm-up allowance for "
                        + "\(providerTitle(key.provider)) for transactional mail"
                ).about(.provider, key.provider)
            }
    }

    /// - Parameters:
    ///   - waiting: deliveries, by the queue's names of providers.
    ///   - accountPools: the pools of the accounts that have mail.
    func notes(waiting: [String: Int], accountPools: Set<String> = []) -> [StatusReason] {
        let pools = accountPools.union(self.settings.pools.values)
            .union([self.settings.defaultPool])
        let tuners = self.allTuners
        let states = SourceStates(self)
        // A listed address has one warning, which stands for the blocks of all providers.
        let listed = states.listedSources
        let alerts: [StatusReason] = tuners.compactMap { tuner in
            if tuner.isBlocked, listed.contains(tuner.key.source) { return nil }
            if self.hasLostRecord(tuner) { return nil }
            var note = self.note(on: tuner)?.about(.provider, tuner.key.provider)
            // A route's host that refuses all mail has one problem, not one for each sender.
            let host = StatusReason(.hostUnusable, "").about(
                .host, providerTitle(tuner.key.provider))
            let isOfHost = !tuner.isBlocked && QueueGroup.isHop(tuner.key.provider)
            note?.cause = states.causeOfRefusal(tuner) ?? (isOfHost ? host.identity : nil)
            return note
        }
        return pools.sorted().filter(self.lacks(pool:)).map(self.note(onPool:))
            + states.notes() + alerts + self.sharedAddressNotes()
            + self.lostRecordNotes() + self.pauseNotes(tuners, waiting) + self.reserveNotes()
            + tuners.filter(\.isSlowed).prefix(Self.pausesMax).map(self.rateNote)
    }

    /// One for each address that several nodes share, and one for the nodes without an address.
    private func sharedAddressNotes() -> [StatusReason] {
        guard self.settings.isDirect else { return [] }
        let groups = Dictionary(grouping: self.unpooled) { $0.address ?? "" }
        return groups.sortedByKey.filter { $0.value.count > 1 }.map { address, nodes in
            let cause = address.isEmpty ? "have no known public address" : "share \(address)"
            return StatusReason(
                .sharedAddress,
                "\(SourceStates.list(nodes.map(\.node))) \(cause), so together they send to a "
                    + "provider as fast as one node"
            ).about(.source, address.nilIfEmpty ?? "unknown")
        }
    }

    /// The note on a lost DKIM record replaces the alert about its domain, whose remedy differs.
    func hasLostRecord(_ tuner: ThrottleTuner) -> Bool {
        let key = tuner.key
        guard let domain = key.senderDomain.map(String.init) else { return false }
        return self.table.charges.all(at: self.now).contains { charge in
            charge.attributes[.provider] == key.provider
                && LostKeyRecord(charge)?.identity.domain == domain
        }
    }

    /// One for each paused provider that has mail, the largest backlog first.
    private func pauseNotes(_ tuners: [ThrottleTuner], _ waiting: [String: Int]) -> [StatusReason] {
        let paused = tuners.filter { tuner in
            tuner.record.pausedUntil > self.now && waiting[tuner.key.provider, default: 0] > 0
                && self.note(on: tuner) == nil
        }
        .withoutDuplicates(by: \.key.provider)
        .map { (tuner: $0, count: waiting[$0.record.key.provider, default: 0]) }
        .sorted { $0.count > $1.count }
        let notes = paused.prefix(Self.pausesMax).compactMap { tuner, count in
            self.stopNote(on: tuner)?.counting(deliveries: count).about(
                .provider, tuner.key.provider)
        }
        guard paused.count > Self.pausesMax else { return notes }
        return notes + [
            StatusReason(
                .providerPaused, "other paused providers: \(paused.count - Self.pausesMax)",
                remedy: "posthouse queue summary")
        ]
    }

    /// Why nothing goes from this source to this provider; nil if mail may go.
    func stopNote(on tuner: ThrottleTuner) -> StatusReason? {
        guard let until = tuner.stop else { return nil }
        if let block = self.note(on: tuner) { return block }
        let key = tuner.key
        let who = key.senderDomain.map(String.init) ?? key.sourceText
        guard tuner.record.pausedUntil > self.now else {
            return StatusReason(
                .warmUp,
                "\(who) has used today's warm-up allowance for \(providerTitle(key.provider))",
                remedy: self.overflow(of: key.source).map {
                    "no action is needed: when all addresses of the pool have used their "
                        + "allowance, the pool \($0) sends the remaining mail"
                })
        }
        return StatusReason(
            .providerPaused,
            "mail from \(who) to \(self.title(of: tuner)) is paused until "
                + "\(self.text(until).prefix(19))Z" + tuner.extent,
            remedy: "wait: sending resumes automatically after the pause; if the cause is fixed: "
                + "posthouse provider resume \(shellWord(key.provider))"
        ).quoting(tuner.record.reason?.summary)
    }

    private func overflow(of address: String) -> String? {
        self.lists.flatMap(\.pools).first { $0.addresses.contains(address) }?.overflow
    }

    /// Nil if nothing stops these deliveries now.
    func note(on stop: DeliveryStop, deliveries count: Int) -> StatusReason? {
        switch stop {
        case .throttle(let key):
            return self.stopNote(on: self.tuner(key))?.counting(deliveries: count)
        case .noAddress(let pool): return self.note(onPool: pool).counting(deliveries: count)
        case .account(let name):
            return StatusReason.paused(account: name).counting(deliveries: count)
        case .unsure(let provider):
            guard
                let tuner = self.tuners(of: self.settings.directory.provider(named: provider))
                    .first(where: { $0.record.pausedUntil > self.now }),
                var note = self.stopNote(on: tuner)
            else { return nil }
            note.sentence = "some of this mail may still wait: " + note.sentence
            return note
        }
    }

    func note(onPool pool: String) -> StatusReason {
        let name = pool.isEmpty ? self.settings.defaultPool : pool
        let accounts = self.settings.pools.filter { $0.value == name }.keys.sorted()
        let named = accounts.prefix(5).joined(separator: ", ") + (accounts.count > 5 ? ", …" : "")
        let whose =
            name == self.settings.defaultPool
            ? "all mail without another pool"
            : named.isEmpty ? "the mail of its accounts" : "the mail of account \(named)"
        return StatusReason(
            .poolMissing, "no delivering node has an address of pool \(name), so \(whose) waits",
            remedy: self.settings.proxiedPools.contains(name)
                ? "restore one of the pool's proxies; posthouse cluster status shows why they fail"
                : nil
        ).about(.pool, name)
    }

    /// Nil unless the provider blocks the source, or has refused it in a way that needs a person.
    func note(on tuner: ThrottleTuner) -> StatusReason? {
        guard tuner.isBlocked || self.isAlerting(tuner) else { return nil }
        let key = tuner.key
        let reply = tuner.record.reason?.summary ?? tuner.state.replies.last?.text ?? ""
        let resume = "posthouse provider resume \(shellWord(key.provider))"
        let isRoute = QueueGroup.isHop(tuner.pause?.attributes[.route] ?? key.provider)
        var advice = Advice(reply, tuner.state.replies.last?.replyClass, isRoute: isRoute)
        if let domain = key.senderDomain {
            if advice == .other { advice = isRoute ? .sender : .senderRecords }
            var alert = StatusReason(
                .providerAlert, "\(providerTitle(key.provider)) refuses mail from \(domain)",
                remedy: advice.remedy(then: resume).replacing(
                    "DOMAIN", with: shellWord(String(domain))))
            alert.needsAttention = isRoute
            return alert.quoting(reply)
        }
        if advice == .senderRecords { advice = .addressRecords }
        guard tuner.isBlocked else {
            return StatusReason(
                .providerAlert,
                "\(providerTitle(key.provider)) has refused mail from \(key.sourceText)",
                remedy: advice.remedy(then: resume)
            ).quoting(reply)
        }
        let block = StatusReason(
            .sourceBlocked, "\(self.title(of: tuner)) blocks \(key.sourceText)" + tuner.extent,
            remedy: (advice == .other ? .blocked : advice).remedy(then: resume)
        ).quoting(reply)
        // Anybody can run a host that answers like a block list, and have mail sent to that host.
        let isChosenByOperator =
            self.settings.directory.provider(named: key.provider).isNamed
            || QueueGroup.isHop(key.provider)
        // The block of one client or domain is not urgent while the provider accepts other mail.
        let isPartial =
            tuner.pause?.isNarrow == true
            && self.table[provider: key.provider].allSatisfy { $0.stoppedSince == .zero }
        return isChosenByOperator && !isPartial ? block : block.unconfirmed
    }

    /// The sources of all members.
    var presentSources: Set<String> { Set(self.sourceMap.members.flatMap(\.sources)) }

    /// The sources of the members that have no pools.
    var unpooledSources: Set<String> {
        Set(self.sourceMap.members.filter(\.list.pools.isEmpty).flatMap(\.sources))
    }
}

/// What explanations need of the settings.
struct ThrottleSettings: Sendable {
    let directory: ProviderDirectory
    /// The pool and the rate of each `[[account]]`.
    let pools: [String: String]
    let accountRates: [String: AccountRate]
    /// The steps of each address that has a warm-up. An empty list means the default steps.
    let warmUpSteps: [String: [Int]]
    /// The accounts that routes name, and that are no `[[account]]`.
    let routedAccounts: [String]
    let defaultPool: String
    let proxiedPools: Set<String>
    let messagesPerConnection: Int?
    /// Of one node, to all providers.
    let connections: Int
    let lateAfter: Duration
    /// Mail goes to the recipients' own hosts, unless a route selects it.
    let isDirect: Bool

    init(_ settings: Settings) {
        self.isDirect = settings.generalRoute?.isDirect != false
        let usual = settings.defaultPool
        self.directory = ProviderDirectory(settings)
        self.pools = settings.accountOptions.mapValues { $0.pool.nilIfEmpty ?? usual }
        self.accountRates = settings.accountOptions.compactMapValues(\.rate)
        self.warmUpSteps = settings.warmUps.mapValues(\.steps)
        self.routedAccounts =
            Set(settings.routes.flatMap(\.accounts)).subtracting(self.pools.keys).sorted()
        self.defaultPool = usual
        self.connections = settings.delivery.connections
        self.lateAfter = settings.delivery.lateAfter
        self.proxiedPools = Set(settings.pools.filter { !$0.proxies.isEmpty }.map(\.name))
        self.messagesPerConnection = settings.delivery.statedMessagesPerConnection
    }

    /// Returns whether the provider is built in, in the settings, or the host of a route.
    func isNamed(provider name: String) -> Bool {
        QueueGroup.isHop(name) || self.directory.provider(named: name).isNamed
    }

    /// Nodes assign a provider only to groups with a backlog. For others, the name may tell it.
    ///
    /// - Parameter name: a group's provider as the queue knows it.
    func provider(ofQueued name: String) -> String {
        let group = QueueGroup(name)
        return group.hostProvider ?? self.directory.provider(ofDomain: group.host)?.name
            ?? group.host
    }
}

extension StatusReason {
    fileprivate func counting(deliveries count: Int) -> StatusReason {
        var note = self
        note.sentence =
            "\(count) \(count == 1 ? "delivery waits" : "deliveries wait"): " + self.sentence
        return note
    }
}

extension Charge {
    fileprivate var isNarrow: Bool {
        self.attributes[.client] != nil || self.attributes[.route] != nil
    }
}

extension ThrottleTuner {
    var key: ThrottleKey { self.record.key }

    /// Says whose mail the pause of an address covers, unless the pause covers all mail.
    fileprivate var extent: String {
        guard let mail = self.pause?.attributes, self.record.key.senderDomain == nil,
            mail[.client] != nil || mail[.senderDomain] != nil || mail[.stream] != nil
        else { return "" }
        let kind = mail[.stream].map { "\($0) mail" } ?? "mail"
        let owner = mail[.client] == nil ? kind : "one client's \(kind)"
        return " (the pause covers \(owner)\(mail[.senderDomain].map { " from \($0)" } ?? ""))"
    }
}

extension ThrottleKey {
    var sourceText: String { self.source.isEmpty ? "our address" : self.source }
}

extension Settings.Rate {
    var perSecond: Double { Double(self.count) / self.per.inSeconds }
}

extension ThrottleSnapshot {
    init(_ settings: ThrottleSettings, _ queue: MailQueue, at now: QueueTime) {
        self.init(
            settings: settings, table: queue.throttle, now: now, wall: SystemClock.wallTime(),
            sourceMap: queue.outliers.sourceMap(in: queue.roster))
        let addresses = queue.publicAddresses
        for session in queue.roster.sessionViews
        where session.isOpen && session.delivers && !session.draining {
            let list = queue.roster.sources(of: session.node)
            self.lists.append(list)
            if list.pools.isEmpty { self.unpooled.append((session.node, addresses[session.node])) }
        }
        self.unpooled.sort { $0.node < $1.node }
    }
}
