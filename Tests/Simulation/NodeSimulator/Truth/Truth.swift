// Truth.swift - what is known by nobody in the world: the one log, the one state, every disk.
//
// Takes     each entry that a node applies, each reply to a client, each final dot; starts and ends
//           of processes.
// Gives     the first broken promise of Docs/Internals/Architecture.md#invariants, by its number.
// See       TruthQueue (what each command may change), TruthBodies, TruthMail, TruthTables,
//           TruthErasures, TruthRepeats, TruthTimes, TruthZones.

import Cluster
import MailPolicy
import MailQueue
import Primitives
import QueueModel
import Raft
import Replication
import SMTP
import Settings
import Spool
import Tables

typealias QueueID = Primitives.QueueID

/// The record of one message, from its Enqueue on, for ever.
struct MailRecord {
    struct Recipient {
        var address: String
        var delivery: UInt16
        var notifies: Bool
        var isEnded = false
        /// How often a server has got it.
        var arrivals = 0
        /// The possible duplicates that the queue has counted for it.
        var repeats = 0
        var isErased = false
        /// A report has told of its failure.
        var isReported = false
        /// It has ended because its server has accepted the message.
        var isDelivered = false
        /// It has ended as a repeat of the message at this place in `mail`.
        var absorber: Int?
    }
    var queueID: QueueID
    /// Equal for what a client sends again.
    var content: UInt64
    var recipients: [Recipient]
    var hasNullSender: Bool
    var isReport: Bool
    var isDoubleBounce: Bool
    var times: MailTimes?
    var reportsOwed = 0
    /// An operator wanted something of a delivery in flight.
    var isMeddledWith = false
    var mayBeDropped = false
    var isFinished = false
    var keepsContent = false
    /// Its sender or one of its recipients is.
    var isErased = false
    /// Recipients that were counted when the client had been told no.
    var late = 0
    var hasFingerprint = false
    var wasLeased = false

    var isAbsorbed: Bool { self.recipients.contains { $0.absorber != nil } }
}

/// What is counted, for people and for tests.
package enum Count: String, CaseIterable, Sendable {
    case entries, hashes, expiries, lateOfClosed, admissions, removals, recipientsEnded, arrivals
    case repeats, snapshots, leaders, rotten, wiped, realTLS
    /// Overlapped messages, the `copies` commands for them, and those that cancelled a message.
    case overlapped, copyNotices, disproved
    /// Messages that were sent again on purpose, and messages that a first copy has absorbed.
    case deliberate, absorbed
    /// Retries that must not arrive.
    case retriesAfterCrash, retriesAfterLostReply
    case spansChecked, zonesLost, zonesWiped
    case timesKept, limitsReached, withdrawn
    case pausedMail, overQuota
    case kept, erased, erasedInFlight
    case sickNodes, backlogs, allowedStops
    /// A node was set aside for an outage that all nodes share, until the other nodes probed too.
    case briefBlames
    case refusals, concerned, unconcerned
    /// Recoveries that were measured, and those that a limit which `why` names has slowed.
    case recoveries, limitedRecoveries
    case batches, pages, rowsExpired, rowsEvicted
    /// With `--scale`: bytes that a node sends for each message that it takes. The leader's are for
    /// each member and each message of the cluster.
    case bodyBytes, otherBytes, leaderBytes
}

/// `@unchecked Sendable`: touched by whoever has the timeline's turn.
final class Truth: @unchecked Sendable {
    let world: World
    let scenario: Scenario
    let routes: RouteTable
    /// The most next hops that one attempt may try.
    let hops: Int
    private(set) var nodes: [SimulatedNode] = []
    /// Every committed entry, applied once.
    var queue = MailQueue()
    var applied: UInt64 = 0
    /// By index - 1.
    private var terms: [UInt64] = []
    private var results: [CommandResult?] = []
    private var hashes: [UInt64: UInt64] = [:]
    /// The last change of members.
    private(set) var lastChange: UInt64 = 0
    private var leaders: [UInt64: MemberID] = [:]
    /// When each term had its first committed entry.
    private(set) var firstCommits: [(term: UInt64, time: Instant)] = []
    /// Sessions that their nodes have closed in order.
    var closedInOrder: Set<SessionID> = []
    /// Hears of commits.
    weak var ambush: Ambush?
    /// Messages whose Cancel is in the log.
    var cancelled: Set<QueueID> = []
    var effects: [Effect] = []
    /// In the order of their Enqueue; `places` is looked up only.
    var mail: [MailRecord] = []
    var places: [QueueID: Int] = [:]
    /// Messages that are not finished, by their place in `mail`.
    var live: [Int] = []
    var firstResults: [QueueID: CommandResult] = [:]
    var boots: [MemberID: BootNumber] = [:]
    var cleared: Set<ReportID> = []
    /// Reports and waivers that have taken effect.
    var handled: Set<QueueID> = []
    /// Whether the command that is being applied waives a report that is only a delay notice.
    var waivesDelayNotice = false
    /// Messages that a client was told 250 for, before the end.
    var promised: [QueueID] = []
    /// Overlapped messages that have had no 250, so their holders may lack the body.
    var unanswered: Set<QueueID> = []
    /// Clients were told no; the Cancel is not in the log yet.
    var givenUp: [OwedCancel] = []
    /// All messages whose clients were refused.
    var refusals: [QueueID] = []
    /// Their processes ended before.
    var lostCancels: Set<QueueID> = []
    /// Messages that a client sends again without having been told no.
    var excused: Set<UInt64> = []
    /// These final dots are on their way.
    var dots: [(delivery: DeliveryID, session: HostSession)] = []
    /// The final dots that each node has written.
    var dotCounts: [String: Int] = [:]
    /// The nodes have not closed these connections to mail servers.
    var connections: [HostSession] = []
    /// The present leases, with the sweep that first saw each. The keys are only looked up.
    var leases: [DeliveryID: (holder: SessionID, since: Instant)] = [:]
    var counts: [Count: Int] = [:]
    var tables = TableTruth()
    var erasures = ErasureTruth()
    var repeats = RepeatTruth()
    /// The zones that each new message must be in; nil while faults may excuse fewer.
    var zonesOwed: Int?

    private static let sweepEvery = Duration.milliseconds(500)

    init(_ world: World, _ scenario: Scenario) {
        self.world = world
        self.scenario = scenario
        let settings = scenario.settings(0, nil)
        self.routes = RouteTable(settings)
        self.hops = 1 + (settings.routes.map(\.fallbacks.count).max() ?? 0)
        self.queue.events.isOn = true
        guard scenario.hasErasures else { return }
        self.tables.counted.formUnion([
            KeptMessage.table.id, KeptCopy.table.id, HistoryErasure.table.id,
        ])
    }

    func begin(_ nodes: [SimulatedNode]) {
        self.nodes = nodes
        self.sweepLater()
    }

    /// Forgets the nodes, which know it.
    func end() { self.nodes = [] }

    func count(_ what: Count) { self.counts[what, default: 0] += 1 }

    // MARK: What is broken.

    func fail(_ invariant: Int, _ text: @autoclosure () -> String) {
        self.world.note("VIOLATION: \(text())")
        self.world.mail.violate("invariant \(invariant): \(text())")
    }

    func check(_ invariant: Int, _ holds: Bool, _ text: @autoclosure () -> String) {
        if !holds { self.fail(invariant, text()) }
    }

    // MARK: Who is there.

    func node(of disk: MemberID) -> SimulatedNode? {
        self.nodes.first { $0.holder?.incarnation == disk }
    }

    func node(_ product: Node) -> SimulatedNode {
        guard let node = self.nodes.first(where: { $0.product === product }) else {
            unreachable("a node that nobody has started")
        }
        return node
    }

    var isEmpty: Bool {
        self.queue.core.counts.messages == 0 && self.queue.core.counts.reportsOwed == 0
    }

    // MARK: Now and then, and at the end.

    private func sweepLater() {
        self.world.timeline.plan(in: Self.sweepEvery) {
            self.sweep()
            self.sweepLater()
        }
    }

    private func sweep() {
        for node in self.nodes {
            self.checkLease(of: node)
            self.checkLapse(of: node, within: Self.sweepEvery)
            if let product = node.running { self.checkLeader(product) }
        }
        for place in self.live { self.checkCopies(self.mail[place].queueID, "in passing") }
        self.checkKeptBodies()
        self.checkLeaseTimes()
        for session in self.queue.roster.openSessions {
            let count =
                self.queue.leases(of: session).count
                + self.queue.roster.reportLeases(of: session).count
            self.check(
                6, count <= self.scenario.credit, "session \(session.raw) holds \(count) leases")
        }
    }

    func checkEnd() {
        self.check(5, self.live.isEmpty, "messages without an end")
        for record in self.mail {
            for recipient in record.recipients {
                let again = max(0, recipient.arrivals - 1)
                self.counts[.repeats, default: 0] += again
                self.check(
                    6, again <= recipient.repeats,
                    "\(record.queueID.text) \(recipient.address) came \(recipient.arrivals) times, "
                        + "\(recipient.repeats) counted")
            }
        }
        self.checkContents()
        self.checkRefusals()
        self.checkPromises()
        self.checkOtherRecipients()
        let hash = self.queue.stateHash()
        for node in self.nodes {
            self.check(
                7, node.running?.stateHash() == hash, "\(node.name) ends with another state")
        }
    }
}

// MARK: The log.

extension Truth: NodeObserver {
    func applied(_ entry: Entry, _ result: CommandResult?, by product: Node) {
        let name = product.disk.node
        if entry.index == self.applied + 1 {
            self.applied = entry.index
            if self.terms.last != entry.term {
                self.firstCommits.append((entry.term, self.world.timeline.now))
                self.ambush?.leaderIsReady()
            }
            self.terms.append(entry.term)
            self.results.append(self.apply(entry))
            if entry.kind != .normal { self.lastChange = entry.index }
            self.count(.entries)
            if entry.index % self.scenario.hashEvery == 0 {
                self.hashes[entry.index] = self.queue.stateHash()
            }
        }
        guard entry.index <= self.applied else {
            return self.fail(7, "\(name) is ahead of what is committed")
        }
        let place = Int(entry.index) - 1
        self.check(
            7, self.terms[place] == entry.term && self.results[place] == result,
            "\(name) at \(entry.index): \(String(describing: result)), others: "
                + String(describing: self.results[place]))
        self.compare(product)
        self.checkLeader(product)
    }

    func installedSnapshot(by product: Node) {
        self.count(.snapshots)
        let session = product.look { $0.session }
        self.check(
            6, session == .none || product.look { $0.queue.roster.isOpen(session) },
            "\(product.disk.node) keeps a session that its snapshot has closed")
        self.checkPosition(product, "installs a snapshot")
        self.compare(product)
    }

    /// A process begins with what its disk has kept.
    func started(_ product: Node, promised: HardState) {
        let state = product.syncedHardState
        let keepsVote = promised.vote == .none || state.vote == promised.vote
        self.check(
            8, state.term > promised.term || state.term == promised.term && keepsVote,
            "\(product.disk.node) forgets \(promised): \(state)")
        for place in self.live { self.checkCopies(self.mail[place].queueID, "after a start") }
        self.checkPosition(product, "starts")
        self.watchTables(of: product)
        self.compare(product)
    }

    /// What is applied was committed, and is what all have.
    private func checkPosition(_ product: Node, _ what: String) {
        let position = product.look { $0.applied }
        let isKnown = position.index <= self.applied
        self.check(
            7,
            position.index == 0
                || isKnown && self.terms[Int(position.index) - 1] == position.term,
            "\(product.disk.node) \(what) of another log")
    }

    /// The state of a node against that of the others at its index (invariant 7).
    private func compare(_ product: Node) {
        guard let expected = self.hashes[product.look({ $0.applied.index })] else { return }
        self.count(.hashes)
        let hash = product.stateHash()
        self.check(7, hash == expected, "\(product.disk.node) has another state")
        self.world.timeline.note(hash)
    }

    /// Two leaders in one term: a member has forgotten its vote (invariant 8).
    private func checkLeader(_ product: Node) {
        let (id, term, leads) = product.look {
            ($0.id, $0.term, $0.replica.raft.role == .leader)
        }
        guard leads else { return }
        if self.leaders[term] == nil {
            self.leaders[term] = id
            self.count(.leaders)
        }
        self.check(8, self.leaders[term] == id, "two leaders in term \(term)")
    }
}
