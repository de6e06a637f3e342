// Node.swift - the driver of the node's machine: journal below, sessions and deliveries above.
//
// Takes     submissions, outcomes, operators' commands; the journal's progress.
// Gives     verdicts, leased work, views.
// Threads   everything here is confined to `loop`; others come in by `execute`. What is read from
//           other threads stands in `shared`.
// Durable   an entry is applied, and its result told, only after the journal has synced it.
// See       NodeStart (first and last steps), NodeIntake, NodeCommit, NodeWork, NodeUpkeep.

import Logging
import MailQueue
import NIOCore
import Networking
import OpenSSL
package import Primitives
import Raft
import SMTP
import Settings
import Spool
import Storage
import Synchronization

/// Reads the wall clock, on any thread.
package typealias WallClock = @Sendable () -> WallTime

/// One node of the cluster.
///
/// `@unchecked Sendable`: mutable state is touched on `loop` only; `shared` guards itself.
package final class Node: @unchecked Sendable {
    let context: NodeContext
    let bodies: NodeBodies
    let stores: PendingStores
    let checkpoints: Checkpoints
    let snapshots: NodeSnapshots
    let comparison: StateComparison
    let lease: SessionLease
    let connectionQuota: NodeConnectionQuota
    let members: NodeMembers
    private(set) lazy var bootstrap = NodeBootstrap(self.context) { [unowned self] in
        self.startAgreeing($0, isFounding: $1)
    }
    /// It has not worked yet, and it is too soon to say that there is no leader.
    var isYoung: Bool {
        (self.phase == .starting || self.phase == .opening)
            && SystemClock.bootTime() - self.startedAt < .seconds(10)
    }
    /// Who waits for results of the own session's commands, by their numbers.
    var waiters = NumberedRing<Waiter>(capacity: 256)
    var current = Turn()
    var followerLag = FollowerLag()
    /// Nothing is applied any more: the process is to end.
    var hasFailed = false
    /// Tells what ends the process.
    var fault: @Sendable (StorageError) -> Void = { _ in }
    var withheld = WithheldLeases()
    let recalls: NodeRecalls
    /// Counts sessions that are opened in this process, too.
    var boot: BootNumber
    /// Another session of this process is being opened.
    var isReopening = false
    var wants = Wants()
    var leaving = Leaving()
    /// The term in which this node has done a new leader's first duties.
    var dutiesDoneIn: UInt64 = 0
    var rates = Rates()
    var workTimer = WorkTimer()
    var deliveryFaults = DeliveryFaults()
    var healthLog = HealthLog()
    var quota: QueueQuota
    /// Of a simulation; nil in the product.
    var observer: (any NodeObserver)?
    /// Called once, when the node is ready.
    var whenReady: ((Result<Void, any Error>) -> Void)?

    package enum Phase: Equatable, Sendable { case starting, opening, ready, stopping, stopped }

    /// What a turn is about; the arrays keep their memory.
    struct Turn {
        var isUnderWay = false
        var isPlanned = false
        /// Bodies are to be written with it.
        var isFlushWanted = false
        var actions: [Replica.Action] = []
        var posts: [Post] = []
        /// Of the entry that is being applied.
        var effects: [Effect] = []
        var endedRecipients: [EndedRecipients] = []
    }

    /// Who is to be told a result.
    struct Waiter {
        var proposedAt: Instant
        var purpose: Purpose
    }

    enum Purpose {
        case submission(Submission, MessageBody?, QueueID)
        /// The client was told 451, and the Cancel goes behind the Enqueue.
        case givenUp(QueueID)
        case cancel(QueueID)
        case answer((CommandResult) -> Void)
        case nothing
    }

    struct Rates {
        var accepted = RateCounter()
        var delivered = RateCounter()
        var deferred = RateCounter()
        var bounced = RateCounter()
    }

    /// A session that waits for room in the journal.
    struct Paused: Sendable {
        var loop: any EventLoop
        var resume: NIOLoopBound<() -> Void>
    }

    /// What other threads read and write at any time.
    final class Shared: Sendable {
        let obstacle = Atomic<UInt8>(Obstacle.catchingUp.rawValue)
        let sessionsIn = Atomic<Int>(0)
        let connectionsOut = Atomic<Int>(0)
        let connectionsPerDestination = Atomic<Int>(1)
        /// The journal is durable up to here.
        let durable = Atomic<UInt64>(0)
        let drainScheduled = Atomic<Bool>(false)
        /// Somebody waits for chunks to be written.
        let streamsWait = Atomic<Bool>(false)
        /// When the leases lapse, in nanoseconds of CLOCK_BOOTTIME; 0: they have.
        let lapsesAt = Atomic<Int64>(0)
        /// The session that `lapsesAt` is of.
        let renewedSession = Atomic<UInt64>(0)
        /// G, in nanoseconds.
        let guardTime = Atomic<Int64>(LeaseClock.guardTime.inNanoseconds)
        /// T of the own session, in nanoseconds.
        let sessionTimeout = Atomic<Int64>(SessionTiming().timeout.inNanoseconds)
        /// Other nodes have opened sessions: what lapses here may be leased elsewhere.
        let hasOthers = Atomic<Bool>(false)
        /// By an operator.
        let isDraining = Atomic<Bool>(false)
        /// It will stop: see NodeLeaving.
        let isLeaving = Atomic<Bool>(false)
        /// When somebody asked for the readiness last, in nanoseconds of CLOCK_BOOTTIME; 0: never.
        let checkedAt = Atomic<Int64>(0)
        let paused = Mutex<[Paused]>([])
    }

    init(
        loop: any EventLoop, storage: Storage, identity: NodeIdentity, settings: Settings,
        clusterSettings: ClusterSettingsFile, machine: consuming NodeMachine, logger: Logger,
        wallClock: @escaping WallClock
    ) {
        self.context = NodeContext(
            loop: loop, storage: storage, identity: identity, options: NodeOptions(settings),
            clusterSettings: clusterSettings, machine: machine, logger: logger,
            wallClock: wallClock)
        self.bodies = NodeBodies(self.context)
        self.stores = PendingStores(storage, term: self.context.machine.term)
        self.checkpoints = Checkpoints(self.context)
        self.snapshots = NodeSnapshots(self.context, self.checkpoints, self.stores)
        self.comparison = StateComparison(self.context, self.checkpoints)
        self.lease = SessionLease(self.context)
        self.connectionQuota = NodeConnectionQuota(self.context, self.lease)
        self.recalls = NodeRecalls(self.context)
        self.members = NodeMembers(self.context, self.bodies.placements, self.stores)
        self.quota = QueueQuota(settings.relay)
        self.boot = identity.boot
        self.context.node = self
        self.shared.connectionsPerDestination.store(
            settings.delivery.connectionsPerDestination, ordering: .relaxed)
    }

    /// Runs `body` on the node's loop: at once if this is it.
    func onLoop(_ body: @escaping @Sendable (Node) -> Void) {
        if self.loop.inEventLoop {
            body(self)
        } else {
            self.loop.execute { body(self) }
        }
    }

    func note(connectionsOut: Int) {
        self.shared.connectionsOut.store(connectionsOut, ordering: .relaxed)
    }

    /// Whether a session may go on reading; if not, `resume` is called on its loop later.
    func mayReadOn(_ loop: any EventLoop, resume: @escaping () -> Void) -> Bool {
        if self.storage.mayTakeBytes { return true }
        let paused = Paused(loop: loop, resume: NIOLoopBound(resume, eventLoop: loop))
        self.shared.paused.withLock { $0.append(paused) }
        // 1 The writer was relieved before the line above: nobody would come. 2 So look again.
        if self.storage.mayTakeBytes { self.resumePaused() }
        return false
    }

    /// From any thread: all that wait may read again.
    func resumePaused() {
        let all = self.shared.paused.withLock { paused in
            defer { paused = [] }
            return paused
        }
        for paused in all { paused.loop.execute { paused.resume.value() } }
    }
}
