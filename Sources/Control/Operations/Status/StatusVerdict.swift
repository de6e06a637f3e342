// StatusVerdict.swift - derives all problems from the nodes' reports and the queue.
//
// A node raises the problems that only it can see, such as a full disk, and sends them to its peers
// in its vitals. All other problems follow from the reports and the replicated queue, so every node
// finds them by itself.
//
// Never     a node, links, clocks.
// See       HealthReasons, ZoneReasons, FlowVerdict; StatusDocuments (the result as JSON).

import API
import Cluster
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Settings
import Throttle

extension ClusterStatus {
    /// Completes `problems` and the document.
    ///
    /// - Parameter found: the problems that take too long to find on the node's loop.
    @discardableResult
    mutating func judge(
        _ queue: MailQueue, _ throttle: ThrottleSnapshot, found: [StatusReason], prober: FlowProber
    ) -> FlowVerdict {
        let problems = self.addingSymptoms(
            to: self.problems + self.memberProblems + Self.notes(on: queue, throttle) + found)
        self.document.rules = queue.ruleDocuments(at: throttle.now)
        var inputs = FlowInputs(self, queue, throttle)
        inputs.takeCauses(from: problems)
        inputs.recent.controls = prober.providers.completing(inputs.recent.controls)
        (inputs.probes, inputs.filterProbe) = prober.results
        let flow = FlowVerdict(inputs)
        let paused: [String] = queue.pausedAccounts.map { account, _ in account.name }
        let outages = flow.warnings.map {
            $0.tracingStuckMail(to: problems, isTotal: flow.state == .stopped)
                .advising(pausedAccounts: paused)
        }
        self.problems = StatusReason.ranked(
            StatusReason.linkingCauses(problems + flow.faults + outages))
        self.isBlindToMail = flow.isBlind
        self.document.flow = .init(flow.state.rawValue, flow.sentence)
        self.completeDocument()
        return flow
    }

    private static func notes(on queue: MailQueue, _ throttle: ThrottleSnapshot) -> [StatusReason] {
        var notes = throttle.notes(
            waiting: queue.waitingAtStoppedProviders(at: throttle.now),
            accountPools: queue.poolsOfAccounts)
        notes += StatusReason.onAccounts(throttle.settings, queue)
        notes += StatusReason.onBrake(throttle.settings, queue)
        notes += StatusReason.onHeldReports(queue.core.heldReports, at: throttle.now)
        notes += StatusReason.onHeldCopies(queue.core.heldCopies)
        return notes + StatusReason.onIgnoredRefusals(queue, at: throttle.now)
    }

    /// The problems in all nodes' vitals, each with the node that reports it.
    var symptoms: [(reporter: NodeName, problem: StatusReason)] {
        self.nodes.flatMap { node in
            (node.vitals?.symptoms ?? []).filter { symptom in
                // Only the removed node itself is unhealthy because of its removal.
                !symptom.label.isOutage && (symptom.label != .removed || node.name == self.node)
            }.map { symptom in
                var problem = symptom
                problem.node = problem.node ?? node.name
                return (node.name, problem)
            }
        }
    }

    /// Returns `known` and the symptoms that add to it. If several nodes report a problem, each in
    /// its own words, the node that has the problem is heard, and then the gravest report.
    func addingSymptoms(to known: [StatusReason]) -> [StatusReason] {
        func order(_ reporter: NodeName, _ problem: StatusReason) -> (
            UInt8, Int, ProblemKind.Severity, Int
        ) {
            (
                problem.weight.rawValue, reporter == problem.node ? 0 : 1, problem.severity,
                reporter == self.node ? 0 : 1
            )
        }
        var speakers = Dictionary(known.map { ($0.identity, "") }) { first, _ in first }
        var all = known
        for (reporter, problem) in self.symptoms.sorted(by: {
            order($0.0, $0.1) < order($1.0, $1.1)
        })
        where speakers[problem.identity, default: reporter] == reporter {
            // Several routes may lead to one host, which is named once.
            speakers[problem.identity] = problem.subject?.kind == .host ? "" : reporter
            all.append(problem)
        }
        return all
    }
}

extension FlowInputs {
    fileprivate init(_ status: ClusterStatus, _ queue: MailQueue, _ throttle: ThrottleSnapshot) {
        let settings = throttle.settings
        self.init(
            hasQuorum: status.hasQuorum,
            queue: status.queue.map { ($0.due + $0.leased + $0.deferred, $0.held) },
            recent: FlowSurvey.taken(at: throttle.now, in: queue))
        self.nodes = status.nodes.filter { $0.state != .unreachable }.map {
            ($0.name, $0.vitals ?? NodeVitals())
        }
        self.hasRules = status.rules.contains {
            $0.steering.words == nil && $0.action != "transcribe"
        }
        self.holdsAllMail = queue.records.standingRules(at: throttle.now).contains(
            where: \.rule.isPause)
        let troubled =
            self.recent.accounts.map(\.name)
            + self.nodes.flatMap { $0.vitals.intake.clients.map(\.account) }
        self.customers = Set(troubled.filter(queue.records.isOneOfSeveralCustomers))
        self.provider = { settings.provider(ofQueued: $0) }
        self.isNamedProvider = { settings.directory.provider(ofDomain: $0) != nil }
        self.isThrottled = { sample in
            if sample.state == .due, settings.accountRates[sample.account] != nil { return true }
            // At a faster rate, deliveries would be seen.
            let provider = settings.directory.provider(
                named: settings.provider(ofQueued: sample.provider))
            guard let rate = provider.rate?.start else { return false }
            return rate.per / max(1, rate.count) > FlowSurvey.patience / 5
        }
    }
}
