// ProblemList.swift - turns the status into two answers and one ranked list.
//
// Never     reads the node: StatusService gathers the values.
// See       `StatusReason.ranked`, which also orders the status.

import API
import Cluster
import NodeAPI
import Primitives
import QueueModel

struct ProblemList {
    typealias Problem = ProblemsDocument.Problem

    /// From this many deliveries on, a provider that takes no mail is a problem even if it is no
    /// provider. A provider that only defers needs as many.
    static let backlogMin = 100
    /// Recipients in an hour.
    static let failuresMin: UInt64 = 100
    private static let providersMax = 5
    /// The last change of the settings is shown for this long.
    private static let changeTime = Duration.seconds(86_400)

    var status: ClusterStatus
    var providers = ProviderOverview()
    /// The newest version of the settings, unless it is the first one.
    var lastChange: SettingsVersion?
    var now: WallTime

    var document: ProblemsDocument {
        let notes = self.status.warnings + self.status.notes.filter { !$0.isWarning }
        var reasons = self.groupingZones(self.status.reasons + notes)
        reasons += self.providerProblems(besides: reasons) + self.failingProviders
        for (index, reason) in reasons.enumerated() {
            let counts = self.providers(of: reason).map { $0.queue.due + $0.queue.deferred }
            reasons[index].waiting = reason.waiting ?? counts.nilIfEmpty?.reduce(0, +)
        }
        let reports = reasons + self.status.symptoms.map(\.problem)
        let all = StatusReason.ranked(reasons).withoutDuplicates { [$0.name, $0.sentence] }
            .map { self.entry(for: $0, among: reports) }
        var document = ProblemsDocument()
        document.flow = self.status.flow
        document.safety = self.safety(all)
        document.problems = Array(all.prefix(ProblemsDocument.problemsMax))
        return document
    }

    /// One problem for a zone whose nodes are all lost, instead of one for each node.
    private func groupingZones(_ problems: [StatusReason]) -> [StatusReason] {
        let lost = self.status.nodes.filter { $0.state == .unreachable }.map(\.name)
        let down = (self.status.zones ?? []).filter {
            !$0.nodes.isEmpty && $0.nodes.allSatisfy(lost.contains)
        }
        var grouped = problems
        for zone in down {
            let names = zone.nodes.joined(separator: ", ")
            let losses = problems.filter {
                [.voterUnreachable, .workerUnreachable].contains($0.label)
                    && zone.nodes.contains($0.node ?? "")
            }
            var problem = StatusReason(
                .zoneDown, "zone \(zone.name) is down: none of its nodes is reachable (\(names))",
                remedy: "start \(names), or repair the zone's network; until then take no other "
                    + "node down"
            ).about(.zone, zone.name)
            problem.effects = losses.flatMap(\.effects)
            grouped.removeAll(where: losses.contains)
            // Equal sentences become one entry, which lists all their nodes.
            for node in zone.nodes {
                problem.node = node
                grouped.append(problem)
            }
        }
        return grouped
    }

    /// Providers that take no mail although they have not paused us, such as when port 25 is
    /// closed.
    private func providerProblems(besides known: [StatusReason]) -> [StatusReason] {
        // The list of providers can be a few seconds older than the status.
        guard self.status.queue?.deferred != 0 else { return [] }
        let named = known.filter { $0.subject?.kind == .host }.flatMap(self.providers(of:)).map(
            \.provider)
        return self.providers.document.providers.compactMap { provider -> StatusReason? in
            let isSuspended = provider.state == "suspended"
            let matters = self.providers.known.contains(provider.provider)
            guard isSuspended || provider.state == "deferring",
                provider.queue.deferred >= Self.backlogMin || (isSuspended && matters),
                !named.contains(provider.provider)
            else { return nil }
            let reply = provider.lastReply?.reply ?? ""
            let advice = Advice(reply, isRoute: QueueGroup.isHop(provider.provider))
            let problem =
                isSuspended
                ? StatusReason(
                    .providerSuspended, "no host of \(provider.title) can be used",
                    remedy: advice.remedy()
                ).quoting(reply)
                : StatusReason(
                    .providerDeferring,
                    "\(provider.title) has deferred more mail than it accepted in the last hour")
            return problem.about(.provider, provider.provider)
        }.prefix(Self.providersMax).map(\.self)
    }

    /// Mail that fails leaves the queue, so no backlog shows it.
    private var failingProviders: [StatusReason] {
        self.providers.document.providers.compactMap { provider -> StatusReason? in
            guard let hour = provider.lastHour, hour.failed >= Self.failuresMin,
                hour.failed > hour.delivered
            else { return nil }
            let all = hour.failed + hour.delivered
            let sentence =
                "\(hour.failed) of \(all) recipients at \(provider.title) "
                + "have failed in the last hour"
            return StatusReason(.providerFailing, sentence).about(.provider, provider.provider)
        }.prefix(Self.providersMax).map(\.self)
    }

    private func providers(of problem: StatusReason) -> [SitesDocument.Site] {
        guard let subject = problem.subject, [.provider, .host].contains(subject.kind) else {
            return []
        }
        return self.providers.document.providers.filter {
            $0.provider == subject.name
                || subject.kind == .host && "\($0.title):".hasPrefix("\(subject.name):")
        }
    }

    /// - Parameter reports: several nodes may report the same host, each in its own words.
    private func entry(for reason: StatusReason, among reports: [StatusReason]) -> Problem {
        let isHost = reason.subject?.kind == .host
        let same = reports.filter {
            isHost ? $0.identity == reason.identity : $0.sentence == reason.sentence
        }
        var problem = Problem(reason)
        problem.nodes = Set(same.compactMap(\.node)).sorted()
        // A host that is not found has no port in its name, but `why` needs one.
        if isHost, let first = self.providers(of: reason).first {
            problem.subject?.name = first.title
        }
        if reason.label.has(.dependsOnSettings), let lastChange,
            self.now - lastChange.time < Self.changeTime
        {
            problem.lastChange = ConfigHistoryDocument.Version(lastChange)
        }
        problem.steps = ProblemsDocument.Step.all(for: problem)
        return problem
    }

    private func safety(_ problems: [Problem]) -> ProblemsDocument.Answer {
        guard self.status.health != .noQuorum else {
            let voters = "\(self.status.local.votersReachable) of \(self.status.local.voters)"
            return .init("no_quorum", "there is no leader; \(voters) voters are reachable")
        }
        let count = self.status.canLose
        let margin =
            count == 0
            ? "it does not tolerate the loss of a node"
            : "it tolerates the loss of \(count) node\(count == 1 ? "" : "s")"
                + (self.status.canLoseZone == true ? ", or of any one zone" : "")
        let isHurt = problems.contains { $0.area == "safety" && $0.severity != "note" }
        if isHurt || self.status.health == .degraded { return .init("degraded", margin) }
        return .init(count == 0 ? "single" : "safe", margin)
    }
}

extension ProblemsDocument.Problem {
    init(_ reason: StatusReason) {
        self.init()
        self.label = reason.name
        self.sentence = reason.sentence
        self.remedy = reason.remedy
        self.severity = reason.severity.name
        self.area = reason.isWarning || reason.label.has(.affectsFlow) ? "flow" : "safety"
        self.reply = reason.reply
        self.waiting = reason.waiting
        self.causedBy = reason.cause?.label
        self.effects = reason.effects.nilIfEmpty
        guard let subject = reason.subject ?? reason.node.map({ StatusReason.Subject(.node, $0) })
        else { return }
        var shown = ProblemsDocument.Subject()
        shown.kind = subject.kind.rawValue
        shown.name = subject.name
        self.subject = shown
    }

    /// The declaration, unless a peer of a later release has reported the problem.
    var kind: ProblemKind? { ProblemKind(rawValue: self.label) }
}
