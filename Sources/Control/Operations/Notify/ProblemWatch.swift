// ProblemWatch.swift - decides when the beginning and the end of a grave problem are reported.
//
// Problem   the status changes from one look to the next, but people want one message when a
//           problem begins and one when it is really over.
// Example   a smart host fails for a minute, every three minutes. The first failure causes two
//           messages, and the second failure causes a third. The host must then work for five
//           minutes before the end is reported, so further failures cause no message.
// Takes     the problems in the status, every few seconds; what a channel has been told.
// Gives     the changes that the channel must be told.

import NodeAPI
import Primitives
import QueueModel

struct ProblemWatch {
    enum Limit {
        /// An election or a quick restart is over within this time.
        static let beginning = Duration.seconds(15)
        /// A problem that comes and goes is reported when its short spells add up to this time.
        static let spells = Duration.seconds(60)
        /// The nodes of a new cluster are started one after another.
        static let founding = Duration.seconds(300)
        /// How long a problem must be absent, by the number of times that it has returned.
        static let absences: [Duration] = [.seconds(30), .seconds(300), .seconds(1800)]
        /// After a start or a lost quorum, a node needs this long to find a problem with mail.
        static let rediscovery = Duration.seconds(150)
    }

    /// The beginning or the end of a problem, with the row that records its report.
    struct Change: Equatable, Sendable {
        var row: NotifiedProblem
        var remedy = ""
    }

    private struct Span {
        /// When the present spell began.
        var first: Instant
        var last: Instant
        /// The sum of the spells, which excludes the pauses between them.
        var total = Duration.zero
    }

    private let startedAt: Instant
    /// When this node last knew too little to see the end of any problem.
    private var blindAt: Instant
    /// When mail last waited of which this node had seen no result since its start.
    private var blindToMailAt: Instant
    private var now: Instant
    /// When each problem was last present. An outage that is no longer confirmed has not ended.
    private var sightings: [String: Instant] = [:]
    /// The latest time during which each problem was grave.
    private var graveSpans: [String: Span] = [:]
    /// When each node was last unable to report its problems.
    private var silences: [String: Instant] = [:]
    private var silentNodes: Set<NodeName> = []
    /// When a node last fell silent or returned.
    private var silenceChangedAt: Instant
    /// The problems that are present, have lasted long enough, and are no part of another one.
    private(set) var lasting: [StatusReason] = []

    init(at now: Instant) {
        self.startedAt = now
        self.blindAt = now
        self.blindToMailAt = now
        self.silenceChangedAt = now
        self.now = now
    }

    /// - Parameters:
    ///   - silent: the members that are unreachable or starting.
    ///   - isBlindToMail: mail waits from before the start, so an outage may still go on.
    mutating func look(
        at problems: [StatusReason], silent: [NodeName],
        isBlindToMail: Bool = false, _ now: Instant
    ) {
        let previous = self.now
        self.now = now
        if Set(silent) != self.silentNodes { self.silenceChangedAt = now }
        self.silentNodes = Set(silent)
        if isBlindToMail { self.blindToMailAt = now }
        if problems.contains(where: { $0.label == .noQuorum }) { self.blindAt = now }
        let longest = Limit.absences[Limit.absences.count - 1]
        self.sightings = self.sightings.filter { now - $0.value <= longest }
        self.graveSpans = self.graveSpans.filter { now - $0.value.last < Limit.absences[0] }
        self.silences = self.silences.filter { now - $0.value <= longest }
        for node in silent { self.silences[node] = now }
        for problem in problems { self.sightings[NotifiedProblem.cut(problem.identity.text)] = now }
        let grave = problems.filter { $0.isGrave && $0.label != .more && !$0.label.has(.lingers) }
        let identities = Set(grave.map(\.identity))
        self.lasting = []
        for problem in grave {
            let key = NotifiedProblem.cut(problem.identity.text)
            var span = self.graveSpans[key] ?? Span(first: now, last: now)
            if span.last >= previous {
                span.total = span.total + (now - span.last)
            } else {
                span.first = now
            }
            span.last = now
            self.graveSpans[key] = span
            let isEffect = problem.cause.map(identities.contains) == true
            let patience = problem.label == .notFounded ? Limit.founding : problem.plannedFor
            let isLong =
                patience > .zero
                ? span.total >= patience
                : now - span.first >= Limit.beginning || span.total >= Limit.spells
            let hasLasted = isLong || problem.label.has(.summarizesPast)
            if hasLasted, !isEffect { self.lasting.append(problem) }
        }
    }

    /// Returns the lasting problems that a node can vouch for without a quorum. The node knows too
    /// little to judge the mail, and the peers that it misses may be sound while it is cut off.
    func lastingWithoutQuorum(on node: NodeName) -> [StatusReason] {
        self.lasting.filter {
            $0.weight == .reason && $0.label != .noCopies
                && ($0.label == .noQuorum || $0.node == node)
        }
    }

    /// Returns the problems among `candidates` whose beginning the channel has not been told.
    func beginnings(
        of candidates: [StatusReason], for channel: String, told: [NotifiedProblem]
    ) -> [Change] {
        var known = Set(told.filter(\.isOpen).map(\.identity))
        return candidates.compactMap { problem in
            var row = NotifiedProblem(
                channel: channel, identity: problem.identity.text,
                sentence: ([problem.sentence] + problem.effects).joined(separator: "; "),
                node: problem.node ?? "")
            guard known.insert(row.identity).inserted else { return nil }
            if let earlier = told.first(where: { $0.identity == row.identity }) {
                row.returns = min(earlier.returns, UInt8.max - 1) + 1
            }
            return Change(row: row, remedy: problem.remedy)
        }
    }

    func ends(of told: [NotifiedProblem]) -> [Change] {
        told.filter { $0.isOpen && self.isOver($0) }.map { open in
            var row = open
            row.isOpen = false
            return Change(row: row)
        }
    }

    private func isOver(_ row: NotifiedProblem) -> Bool {
        let absence = Limit.absences[min(Int(row.returns), Limit.absences.count - 1)]
        let kind = ProblemKind(rawValue: row.label)
        let isOfNodes = kind?.weight == .reason
        var blindUntil = max(self.silences[row.node] ?? self.blindAt, self.blindAt)
        if let kind, kind.isOutage || kind.holdsMailUp {
            blindUntil = max(blindUntil, self.blindToMailAt)
        }
        var seen = self.sightings[row.identity] ?? self.startedAt
        // A node that was cut off may have reported a lost quorum that this node never saw.
        if kind == ProblemKind.noQuorum { seen = max(seen, self.silenceChangedAt) }
        return self.now - seen >= absence
            && self.now - blindUntil >= (isOfNodes ? Limit.absences[0] : Limit.rediscovery)
    }
}
