// ProblemRanking.swift - turns the status into two answers and one ranked list.
//
// Order     by severity; then a cause before its effects; then the most waiting mail first.
// Never     reads the node: ProblemGathering gathers the values.

import API
import Cluster
import MailQueue
import NodeAPI
import Primitives

struct ProblemRanking {
    typealias Problem = ProblemsDocument.Problem

    /// From this many deliveries on, a provider that takes no mail is a problem even if it is no
    /// provider. A provider that only defers needs as many.
    static let backlogMin = 100
    /// Recipients in an hour.
    static let failuresMin: UInt64 = 100
    private static let providersMax = 5
    /// A change of settings is a suspect for this long.
    private static let suspectTime = Duration.seconds(86_400)

    var status: ClusterStatus
    var ofPeers: [Problem] = []
    var providers = ProviderOverview()
    /// The oldest first.
    var versions: [SettingsVersion] = []
    var now: WallTime

    var document: ProblemsDocument {
        let notes = self.status.warnings + self.status.notes.filter { !$0.isWarning }
        let own = (self.status.reasons + notes).map { Problem($0) }
        var all = self.groupingZones(Self.merged(own + self.ofPeers))
        all += self.providerProblems(besides: all)
        all += self.failingProviders
        for index in all.indices { self.complete(&all[index]) }
        // The sort is stable, and the status has its reasons in the order of their weight.
        all.sort { Self.rank($0) < Self.rank($1) }
        var document = ProblemsDocument()
        document.flow = .init(self.status.flow.state.rawValue, self.status.flow.sentence)
        document.safety = self.safety(all)
        document.problems = Array(all.prefix(ProblemsDocument.problemsMax))
        return document
    }

    private static func rank(_ problem: Problem) -> (Int, Int, Int) {
        let severity = ["critical", "warning"].firstIndex(of: problem.severity) ?? 2
        let isRoot = problem.kind?.has(.explainsOthers) == true
        return (severity, isRoot ? 0 : problem.causedBy == nil ? 1 : 2, -(problem.waiting ?? 0))
    }

    /// Several nodes report the same host, each in its own words.
    private static func merged(_ problems: [Problem]) -> [Problem] {
        var merged: [Problem] = []
        var places: [[String]: Int] = [:]
        for problem in problems {
            let host = problem.subject.flatMap { $0.kind == "host" ? $0.name : nil }
            let key = [problem.label, host ?? problem.sentence]
            guard let place = places[key] else {
                places[key] = merged.count
                merged.append(problem)
                continue
            }
            merged[place].nodes = Set(merged[place].nodes + problem.nodes).sorted()
        }
        return merged
    }

    /// One problem for a zone whose nodes are all lost, instead of one for each node.
    private func groupingZones(_ problems: [Problem]) -> [Problem] {
        let lost = self.status.nodes.filter { $0.state == .unreachable }.map(\.name)
        let down = (self.status.zones ?? []).filter {
            !$0.nodes.isEmpty && $0.nodes.allSatisfy(lost.contains)
        }
        guard !down.isEmpty else { return problems }
        func isLoss(_ problem: Problem, of nodes: [String]) -> Bool {
            (problem.kind == .voterUnreachable || problem.kind == .workerUnreachable)
                && problem.nodes.contains(where: nodes.contains)
        }
        let covered = down.flatMap(\.nodes)
        let zones = down.map { zone -> Problem in
            let names = zone.nodes.joined(separator: ", ")
            let reason = StatusReason(
                .zoneDown, "zone \(zone.name) is down: none of its nodes is reachable (\(names))",
                remedy: "start \(names), or repair the zone's network; until then take no other "
                    + "node down")
            var problem = Problem(reason.about(.zone, zone.name))
            let effects = problems.filter { isLoss($0, of: zone.nodes) }.flatMap {
                $0.effects ?? []
            }
            problem.nodes = zone.nodes
            problem.effects = effects.isEmpty ? nil : effects
            return problem
        }
        return problems.filter { !isLoss($0, of: covered) } + zones
    }

    /// Providers that take no mail although they have not paused us, such as when port 25 is
    /// closed.
    private func providerProblems(besides known: [Problem]) -> [Problem] {
        // The list of providers can be a few seconds older than the status.
        guard self.status.report.queue?.deferred != 0 else { return [] }
        let hosts = known.compactMap(\.subject).filter { $0.kind == "host" }.map(\.name)
        return self.providers.document.providers.compactMap { provider -> Problem? in
            let isSuspended = provider.state == "suspended"
            let matters = self.providers.known.contains(provider.provider)
            guard isSuspended || provider.state == "deferring",
                provider.queue.deferred >= Self.backlogMin || (isSuspended && matters),
                !hosts.contains(where: { Self.provider(provider, has: $0) })
            else { return nil }
            let said = provider.lastReply?.reply.prefix(StatusReason.errorCharactersMax) ?? ""
            let sentence =
                isSuspended
                ? "no host of \(provider.title) can be used: \(said)"
                : "\(provider.title) has deferred more mail than it accepted in the last hour"
            var reason = StatusReason(
                isSuspended ? .providerSuspended : .providerDeferring, sentence)
            if isSuspended, said.hasPrefix("451 4.4.3") {
                reason.remedy = "check the DNS servers in dns.servers or /etc/resolv.conf"
            } else if isSuspended, QueueFilter.isHop(provider.provider) {
                reason.remedy = ProblemKind.hostUnusable.remedy(on: nil)
            }
            return Problem(reason.about(.provider, provider.provider))
        }.prefix(Self.providersMax).map(\.self)
    }

    /// Mail that fails leaves the queue, so no backlog shows it.
    private var failingProviders: [Problem] {
        self.providers.document.providers.compactMap { provider -> Problem? in
            guard let hour = provider.lastHour, hour.failed >= Self.failuresMin,
                hour.failed > hour.delivered
            else { return nil }
            let all = hour.failed + hour.delivered
            let sentence =
                "\(hour.failed) of \(all) recipients at \(provider.title) "
                + "have failed in the last hour"
            return Problem(
                StatusReason(.providerFailing, sentence).about(.provider, provider.provider))
        }.prefix(Self.providersMax).map(\.self)
    }

    private static func provider(_ provider: SitesDocument.Site, has host: String) -> Bool {
        provider.title == host || provider.title.hasPrefix(host + ":") || provider.provider == host
    }

    private func complete(_ problem: inout Problem) {
        if let subject = problem.subject, subject.kind == "site" || subject.kind == "host" {
            let own = self.providers.document.providers.filter {
                subject.kind == "site"
                    ? $0.provider == subject.name : Self.provider($0, has: subject.name)
            }
            if let first = own.first {
                problem.waiting = own.reduce(0) { $0 + $1.queue.due + $1.queue.deferred }
                // A host that is not found has no port in its name, but `why` needs one.
                if subject.kind == "host" { problem.subject?.name = first.title }
            }
        }
        problem.suspect = self.suspect(of: problem).map(ConfigHistoryDocument.Version.init)
        problem.steps = ProblemsDocument.Step.all(for: problem)
    }

    /// The recent version that brought the subject's name in, or else the newest that changed the
    /// tables that the problem depends on.
    private func suspect(of problem: Problem) -> SettingsVersion? {
        let isRoute = problem.subject.map { $0.kind == "site" && QueueFilter.isHop($0.name) }
        let tables =
            isRoute == true && problem.kind == .providerSuspended
            ? ["route"] : problem.kind?.settingsTables ?? []
        guard !tables.isEmpty else { return nil }
        let recent = zip(self.versions, self.versions.dropFirst()).suffix(10).reversed()
            .filter { self.now - $1.time < Self.suspectTime }
        if let subject = problem.subject, subject.kind != "node" {
            let name = providerTitle(subject.name)
            let host = name.lastIndex(of: ":").map { String(name[..<$0]) } ?? name
            // A host that is no longer named was the fault of a version that has been corrected.
            if subject.kind == "host" || isRoute == true,
                [name, host].contains(where: { word in
                    self.versions.last?.text.holds(word) == false
                        && recent.contains { $0.0.text.holds(word) }
                })
            {
                return nil
            }
            for word in [name, host] where self.versions.last?.text.holds(word) == true {
                if let found = recent.first(where: { !$0.0.text.holds(word) }) { return found.1 }
            }
        }
        return recent.map(\.1).first { version in
            tables.contains { version.summary.holds(" \($0)") }
        }
    }

    private func safety(_ problems: [Problem]) -> ProblemsDocument.Answer {
        guard self.status.health != .noQuorum else {
            let voters = "\(self.status.votersReachable) of \(self.status.voters)"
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

extension String {
    /// By bytes, which is much faster than by characters on a long text.
    fileprivate func holds(_ part: String) -> Bool {
        Array(self.utf8).firstRange(of: Array(part.utf8)) != nil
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
        self.nodes = reason.node.map { [$0] } ?? []
        self.causedBy = reason.cause?.label
        self.effects = reason.effects.isEmpty ? nil : reason.effects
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
