// Explanation.swift - turns what is known about a provider into the answer of `posthouse why`.
//
// Never     reads the node: ProviderService gathers the values.

import API
import Charges
import Cluster
import MailQueue
import NodeAPI
import QueueModel
import SMTP
import Settings
import Throttle

struct Explanation {
    private static let deferralsShown = 3

    let found: FoundProvider
    let throttle: ThrottleSnapshot
    /// The groups that were asked about, and all of the provider.
    let own: [GroupLoad]
    private let all: [GroupLoad]
    /// The domain's groups from before it had a route, if their mail has not moved yet.
    let former: [GroupLoad]
    /// The other groups to which a route or a move may have taken the mail that was asked about.
    let otherWays: [String]
    /// A sample of that mail, with its causes and expected times.
    var routed: [DeliveryView] = []
    var survey = ProviderSurvey()
    var deferrals: [Deferral] = []
    /// A sample of the mail in `own` that was asked about, with its causes and expected times.
    var waiting: [DeliveryView] = []
    var isSampleWhole = true
    /// Those with due mail in `own`.
    var senders: [Sender] = []
    /// The accounts among `senders`.
    var accounts: [AccountRow] = []
    var rules: [RuleDocument] = []
    /// By the id of a move to a route: the suspended groups that have some of its mail.
    var suspendedByMove: [String: [GroupLoad]] = [:]
    var hasQuorum = true
    /// A group in `own` has delivered mail recently.
    var hasDelivered = true
    var setAside: [SetAsideNode] = []
    var awaited: [AwaitedNode] = []

    init(_ found: FoundProvider, _ throttle: ThrottleSnapshot, _ loads: [GroupLoad]) {
        let isOwn = { (load: GroupLoad) in QueueGroup(load.name).host == found.group }
        var own = throttle
        own.route = found.domain == nil ? nil : found.group
        self.found = found
        self.throttle = own
        self.all = loads.filter {
            isOwn($0) || throttle.settings.provider(ofQueued: $0.provider) == found.provider.name
        }
        self.own = found.group == nil ? self.all : self.all.filter(isOwn)
        let ownNames = Set(self.own.map(\.name))
        self.otherWays = loads.map(\.name).filter { name in
            let group = QueueGroup(name)
            return !ownNames.contains(name)
                && (QueueGroup.isHop(group.host) || group.hasHostOptions)
        }
        self.former = loads.filter {
            QueueGroup($0.name).host == found.domain && !isOwn($0) && $0.deferred > 0
        }
    }

    var document: WhyDocument {
        var document = WhyDocument()
        (document.domain, document.provider) = (self.found.domain, self.found.provider.name)
        document.found = self.found.how
        (document.queue, document.providerQueue) = (Self.sum(self.own), Self.sum(self.all))
        let providerGroups = Set(self.all.map(\.name))
        for view in self.routed {
            Self.add(view.state, to: &document.queue)
            if providerGroups.contains(view.destination) { continue }
            Self.add(view.state, to: &document.providerQueue)
        }
        let tuners = self.throttle.tuners(
            of: self.found.provider, others: self.survey.uses.map(\.use.source))
        let sorted = tuners.filter { $0.stop != nil } + tuners.filter { $0.stop == nil }
        document.sources = sorted.filter { $0.record.key.senderDomain == nil }
            .prefix(WhyDocument.sourcesMax).map(self.source)
        document.senderDomains = sorted.filter {
            $0.record.key.senderDomain != nil
                && ($0.stop != nil || self.throttle.isAlerting($0)
                    || $0.hourlyRate != nil)
        }.prefix(WhyDocument.sourcesMax).map(self.source)
        if let load = self.own.first(where: { $0.suspendedUntil != nil }) {
            document.suspendedUntil = load.suspendedUntil.map(self.throttle.text)
            document.suspension = load.suspension?.summary
        }
        document.deferrals = self.commonDeferrals
        document.causes = self.causes
        // Retry times mean nothing while no mail can go.
        let isOpenEnded =
            !self.waiting.isEmpty
            && self.waiting.allSatisfy { $0.cause == .sourcePaused && $0.nextAttempt == nil }
        if document.suspendedUntil == nil, !isOpenEnded,
            document.sources.contains(where: { $0.until == nil })
        {
            let times = self.deferrals.map(\.until).filter { $0 > self.throttle.now }
            document.nextAttempt = times.min().map(self.throttle.text)
        }
        (document.rules, document.silentNodes) = (self.rules, self.survey.silent)
        document.reasons = self.reasons(document, tuners)
        return document
    }

    private static func add(_ state: DeliveryState, to sum: inout WhyDocument.Waiting) {
        switch state {
        case .queued: sum.due += 1
        case .leased: sum.leased += 1
        case .deferred: sum.deferred += 1
        case .held: sum.held += 1
        case .ended, .scheduled: break
        }
    }

    private static func sum(_ loads: [GroupLoad]) -> WhyDocument.Waiting {
        loads.reduce(into: WhyDocument.Waiting()) { sum, load in
            sum.due += load.due
            sum.leased += load.leased
            sum.deferred += load.deferred
            sum.held += load.held
        }
    }

    func state(of tuner: ThrottleTuner) -> WhyDocument.SourceState {
        let key = tuner.key
        let mail: Attributes = [.source: key.source, .provider: key.provider]
        let charges = self.throttle.table.charges.covering(mail, at: self.throttle.now)
        if charges.contains(where: { $0.rule == .pausedByOperator }) { return .paused }
        if tuner.isBlocked { return .blocked }
        if tuner.record.pausedUntil > self.throttle.now { return .paused }
        if tuner.stop != nil { return .spent }
        return tuner.pause != nil || tuner.state.isProbing ? .probing : .open
    }

    private func source(_ tuner: ThrottleTuner) -> WhyDocument.Source {
        let key = tuner.key
        var source = WhyDocument.Source()
        source.source = key.senderDomain.map(String.init) ?? key.source.nilIfEmpty
        source.state = self.state(of: tuner).rawValue
        source.until = tuner.stop.map(self.throttle.text)
        source.replies = tuner.state.replies.map { reply in
            var heard = WhyDocument.Heard()
            (heard.reply, heard.replyClass) = (reply.text, reply.replyClass.label)
            heard.at = self.throttle.text(reply.at)
            return heard
        }
        guard key.senderDomain == nil else {
            source.rate.allowed = tuner.hourlyRate.map(Int.init)
            return source
        }
        source.pool =
            self.throttle.lists.lazy.flatMap(\.pools).first { $0.addresses.contains(key.source) }?
            .name
        source.connections.allowed = tuner.connections
        source.connections.isMax = tuner.connections >= tuner.provider.connections.most
        source.rate.allowed = tuner.rate.map { Int(($0.perSecond * 3600).rounded()) }
        source.rate.isMax = tuner.rate != nil && tuner.rate == tuner.statedRate
        source.messagesPerConnection = tuner.messagesPerConnection(
            stated: self.found.route?.messagesPerConnection
                ?? self.throttle.settings.messagesPerConnection, isEarned: true)
        if tuner.record.allowanceUntil > self.throttle.now {
            var today = WhyDocument.Limit()
            today.used = Int(clamping: tuner.record.sent &- tuner.state.warmUp.sentAtStart)
            today.allowed = Int(clamping: tuner.state.warmUp.daily)
            let steps = self.throttle.settings.warmUpSteps[key.source] ?? []
            source.warmUp = today
            source.warmUpSteps = steps.isEmpty ? WarmUp.defaultSteps : steps
        }
        for (name, use) in self.survey.uses.sorted(by: { $0.node < $1.node })
        where use.source == key.source {
            var node = WhyDocument.Node()
            (node.name, node.connections, node.share) = (name, Int(use.connections), Int(use.share))
            source.nodes.append(node)
            source.connections.used += node.connections
            source.rate.used += Int(use.hourly)
        }
        // An estimate from a few seconds, which would read like a broken limit.
        source.rate.used = min(source.rate.used, source.rate.allowed ?? .max)
        return source
    }

    /// Replies of one class and code differ in addresses and ids, so one stands for all.
    private var commonDeferrals: [WhyDocument.Heard] {
        let groups = Dictionary(grouping: self.deferrals.compactMap(\.verdict)) {
            "\($0.replyClass?.label ?? "") \($0.reply.code)"
        }
        return groups.largestFirst(by: \.count)
            .prefix(Self.deferralsShown).map { _, verdicts in
                var heard = WhyDocument.Heard()
                heard.reply = verdicts[0].reply.summary
                (heard.replyClass, heard.count) = (verdicts[0].replyClass?.label, verdicts.count)
                return heard
            }
    }
}
