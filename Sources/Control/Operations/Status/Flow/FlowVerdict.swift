// FlowVerdict.swift - decides whether mail is flowing through the cluster.
//
// All nodes can be healthy while no mail moves, as when a firewall closes port 25. So the status
// also examines the mail: what became of the newest messages, and how each node has answered its
// clients. The verdict is one state for the cluster, and findings about the cluster, a node or an
// account. A total outage gives `stopped`, and a partial outage `impaired`. Otherwise the state is
// `flowing` if mail was delivered in the last two minutes, and `idle` if not.
//
// A few messages may leave the cause open. For example, one message that cannot connect may mean a
// dead domain or a closed port. The verdict then lists the probes (test connections) that would
// decide the question, and a later verdict receives their results. If only this node's probes show
// a total outage, another node must agree, unless no other node is reachable.
//
// The verdict is a pure function of `FlowInputs`, and reads neither a node nor a clock.
//
// See       DeliveryOutage, IntakeFindings, NodeFindings; Docs/Reference/MailFlow.md.

import API
import Charges
import MailQueue
import NodeAPI
import Primitives
import QueueModel

struct FlowInputs {
    var hasQuorum = true
    /// These count the deliveries in the queue. The value is nil while the node catches up.
    var queue: (waiting: Int, held: Int)? = (0, 0)
    var recent = FlowSurvey()
    /// The reachable nodes, by name. A node of an earlier release has empty vitals.
    var nodes: [(name: NodeName, vitals: NodeVitals)] = []
    /// Something is known to hold mail up, so less evidence is needed.
    var hasKnownCause = false
    /// A provider blocks us. If a sender may have chosen that provider, the block explains only
    /// the mail that waits for a pause.
    var hasBlock = false
    /// The sentence that describes the block of each such provider.
    var blocks: [String: String] = [:]
    /// The problem because of which a node accepts no mail.
    var refusalCause: StatusReason.Identity?
    /// Whether a rate in the settings can make this mail wait for long.
    var isThrottled: (FlowSurvey.Sample) -> Bool = { _ in false }
    /// Returns the provider of a destination.
    var provider: (String) -> String = { $0 }
    /// Whether the settings or the built-in list name the destination's provider.
    var isNamedProvider: (String) -> Bool = { _ in false }
    /// The customers whose mail has trouble, if there are several accounts.
    var customers: Set<String> = []
    /// A standing rule is in force.
    var hasRules = false
    /// A standing rule holds every new message.
    var holdsAllMail = false
    /// The last results of this node's probes, by destination.
    var probes: [String: FlowProbes.Result] = [:]
    /// The warning about a filter that has failed on any node.
    var filterFault: StatusReason?
    var filterProbe: FlowProbes.Result?

    var explainsPauses: Bool { self.hasKnownCause || self.hasBlock }

    mutating func takeCauses(from problems: [StatusReason]) {
        self.hasKnownCause = problems.contains { $0.label.holdsMailUp && !$0.isUnconfirmed }
        self.hasBlock = problems.contains { $0.label == .sourceBlocked }
        for problem in problems where problem.label == .sourceBlocked {
            if let provider = problem.subject?.name { self.blocks[provider] = problem.sentence }
        }
        self.refusalCause = problems.first { $0.label.has(.refusesMail) }?.identity
        self.filterFault = problems.first { $0.label == .filterFailing }
    }

    /// Returns whether the relay also serves others than this account. A customer is not the only
    /// one just because the other customers are silent at night.
    func hasOthers(than account: String) -> Bool {
        !account.isEmpty
            && (self.customers.contains(account) || self.recent.senders.contains { $0 != account })
    }

    /// The outages that have stopped all mail on other nodes.
    var peerOutages: [StatusReason] {
        self.nodes.flatMap(\.vitals.symptoms).filter(\.label.isOutage)
    }
}

struct FlowVerdict: Sendable {
    /// Mail is flowing if a delivery has succeeded within this time.
    private static let flowingWindow: Duration = .seconds(120)

    /// At most this many accounts or clients get a finding of each kind.
    static let namedMax = 5
    /// A node reports the same failure of a filter only every 10 seconds. A probe must therefore be
    /// this much newer than the last report to be newer than the last failure.
    private static let filterReportLag = Duration.seconds(15)

    private(set) var state = FlowState.idle
    private(set) var sentence = ""
    var warnings: [StatusReason] = []
    /// These findings concern nodes. Only they make the cluster degraded.
    var faults: [StatusReason] = []
    /// The outages that stop all mail as far as this node can tell. They inform the nodes that have
    /// started since, and confirm the failures of other nodes' probes.
    private(set) var forPeers: [StatusReason] = []
    private(set) var probes: [PathProbe] = []
    private(set) var probesFilters = false
    /// Mail waits, but none has come or left since this node started.
    private(set) var isBlind = false

    init() {}

    init(_ inputs: FlowInputs) {
        guard inputs.hasQuorum, let queue = inputs.queue else {
            self.state = .stopped
            self.sentence =
                inputs.hasQuorum
                ? "this node has not caught up with the cluster yet"
                : "no mail is accepted or delivered without a quorum"
            guard inputs.hasQuorum else { return }
            self.faults = [StatusReason(.nodeStarting, "this node is starting")]
            return
        }
        self.judgeIntake(inputs)
        if inputs.recent.all.cohorts.isEmpty {
            self.judgeBacklog(inputs, waiting: queue.waiting, held: queue.held)
        } else {
            self.judgeDelivery(inputs)
        }
        self.judgeIncoming(inputs)
        self.judgeFilters(inputs)
        self.compareNodes(inputs)
        guard !self.state.isOutage else { return }
        let delivers = inputs.recent.delivers(within: Self.flowingWindow)
        self.state = delivers ? .flowing : .idle
        let waits = queue.waiting == 1 ? "1 delivery waits" : "\(queue.waiting) deliveries wait"
        self.sentence =
            queue.held > 0
            ? "\(waits), and \(queue.held) \(queue.held == 1 ? "is" : "are") held"
            : queue.waiting == 0 ? "no mail is waiting" : waits
    }

    /// Adds an outage. The worst outage determines the cluster's state and sentence.
    mutating func add(outage: StatusReason, isTotal: Bool) {
        self.warnings.append(outage)
        guard !self.state.isOutage || isTotal && self.state != .stopped else { return }
        (self.state, self.sentence) = (isTotal ? .stopped : .impaired, outage.sentence)
    }

    /// - Parameter isByProbe: only this node's probes show that the outage is total. The fault may
    ///   then be this node's alone, so another node must agree.
    private mutating func add(
        _ outage: StatusReason, isTotal: Bool, isByProbe: Bool, _ inputs: FlowInputs
    ) {
        if let index = self.warnings.firstIndex(where: { $0.label == outage.label }) {
            // A suspicion must not hide a confirmed outage of the same kind.
            guard outage.severity < self.warnings[index].severity else { return }
            if self.warnings.remove(at: index).sentence == self.sentence {
                self.sentence = outage.sentence
            }
        }
        if isTotal { self.forPeers.append(outage) }
        let isShared = inputs.peerOutages.contains { $0.label == outage.label }
        let isCertain = isTotal && (!isByProbe || inputs.nodes.count <= 1)
        self.add(outage: outage, isTotal: isCertain || isShared)
    }

    private mutating func judgeDelivery(_ inputs: FlowInputs) {
        let evidence = FlowEvidence(inputs.recent.all, of: .outgoing, inputs)
        let rules = OutageRules(evidence, inputs)
        self.probes += rules.probes
        if let outage = rules.outage?.beyondOneAccount(evidence, inputs) {
            let isByProbe = outage.probeFailure != nil
            let isShared = inputs.peerOutages.contains { $0.label == outage.finding.label }
            if outage.isSuspicion, !isShared {
                self.warnings.append(outage.finding)
            } else {
                self.add(outage.finding, isTotal: outage.isTotal, isByProbe: isByProbe, inputs)
            }
            // An outage of several accounts is not reported again for each account.
            if outage.accounts.count > 1 { return }
        }
        self.warnings += inputs.recent.accounts.compactMap { name, series in
            OutageRules(FlowEvidence(series, of: .account, inputs), inputs).outage?
                .finding(ofAccount: name)
        }.prefix(Self.namedMax)
    }

    private mutating func judgeIncoming(_ inputs: FlowInputs) {
        let rules = OutageRules(FlowEvidence(inputs.recent.incoming, of: .incoming, inputs), inputs)
        self.probes += rules.probes
        guard let outage = rules.outage else { return }
        let sendsMail = inputs.recent.all.delivers(within: outage.witnesses.oldest)
        self.add(
            outage.finding, isTotal: outage.isTotal && !sendsMail,
            isByProbe: outage.probeFailure != nil, inputs)
    }

    /// Refusals of strangers are not counted, so a probe shows whether a failed filter is dead.
    private mutating func judgeFilters(_ inputs: FlowInputs) {
        guard let fault = inputs.filterFault else { return }
        let sinceFailure = inputs.nodes.compactMap {
            $0.vitals.figures[NodeVitals.sinceFilterFailure]
        }.min()
        if let probe = inputs.filterProbe, probe.outcome == .passed, let sinceFailure,
            probe.age + Self.filterReportLag < Duration.seconds(sinceFailure)
        {
            return
        }
        self.probesFilters = true
        guard inputs.filterProbe?.confirmedFailure != nil else { return }
        let outage = StatusReason(.mailRefused, "mail is refused", remedy: fault.remedy).quoting(
            fault.sentence)
        let isTotal = !inputs.recent.delivers(within: FlowSurvey.patience)
        self.add(outage, isTotal: isTotal, isByProbe: true, inputs)
        // The clients' refusals may have raised the outage before the probes did.
        if let index = self.warnings.firstIndex(where: { $0.label == .mailRefused }) {
            self.warnings[index].cause = self.warnings[index].cause ?? fault.identity
        }
    }

    /// No mail has come since this node started, as after a restore.
    private mutating func judgeBacklog(_ inputs: FlowInputs, waiting: Int, held: Int) {
        guard inputs.recent.all.sinceDelivery == nil, inputs.recent.incoming.cohorts.isEmpty else {
            return
        }
        self.isBlind = waiting > 0
        // A peer's dead filter says nothing about this node's filter.
        if let outage = inputs.peerOutages.first(where: { $0.label != .mailRefused }) {
            self.add(outage: outage, isTotal: true)
        } else if waiting == 0, inputs.hasRules, held >= Threshold.Flow.unexplained {
            let sentence = "all mail in the queue is held (deliveries: \(held))"
            self.add(
                outage: StatusReason(.mailHeld, sentence),
                isTotal: true)
        } else if waiting > 0, inputs.hasKnownCause {
            let sentence = "mail waits, and none is delivered (deliveries: \(waiting))"
            self.add(
                outage: StatusReason(.mailStuck, sentence),
                isTotal: true)
        }
    }
}

extension FlowSurvey {
    fileprivate func delivers(within time: Duration) -> Bool {
        self.all.delivers(within: time) || self.incoming.delivers(within: time)
    }
}

extension FlowSurvey.Series {
    func delivers(within time: Duration) -> Bool { self.sinceDelivery.map { $0 < time } ?? false }
}
