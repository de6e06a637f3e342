// NodeObstacle.swift - whether this node takes new mail now, and why not.
//
// Takes     changes of leader, node session, disk space, copies, quota and drain state.
// Gives     the refusal for clients (IntakeRefusal: 421, 451, 452); readiness for load balancers.
// See       NodeCancels (clients whose message is on its way), IntakeShortages.

import MailPolicy
import MailQueue
import Networking
import Primitives
import QueueModel
import Replication
import Storage
import Synchronization

extension Node {
    enum Obstacle: UInt8 {
        case none = 0
        case full = 1
        case noLeader = 2
        case stopping = 3
        case overQuota = 4
        /// The applied state is not known to be new enough.
        case catchingUp = 5
        /// Too few nodes take bodies.
        case noCopies = 6
        /// See MailGate.
        case withheld = 7
        /// See NodeLiveness.
        case stalled = 9
    }

    /// Why new mail is refused now, or nil. Readable from any thread.
    var obstacle: IntakeRefusal? {
        switch Obstacle(rawValue: self.shared.obstacle.load(ordering: .relaxed)) {
        case .some(.none): nil
        case .full: .full
        case .overQuota: .overQuota
        case .noLeader, .catchingUp, nil: .unavailable
        case .withheld, .stalled: .withheld
        case .stopping: .stopping
        case .noCopies: .noCopies
        }
    }

    var awaitsListeners: Bool { self.shared.awaitsListeners.load(ordering: .relaxed) }

    /// For balancers; from any thread.
    var readiness: Readiness {
        if self.shared.isDraining.load(ordering: .relaxed)
            || self.shared.isLeaving.load(ordering: .relaxed)
        {
            return .notReady(.draining)
        }
        switch Obstacle(rawValue: self.shared.obstacle.load(ordering: .relaxed)) {
        // A full queue answers 452 but stays ready, since all nodes share the same queue.
        case .some(.none), .overQuota:
            if self.awaitsListeners { return .notReady(.catchingUp) }
            if self.shared.keepsCrashing.load(ordering: .relaxed) { return .notReady(.crashLoop) }
            if self.shared.prefersPeers.load(ordering: .relaxed) { return .notReady(.disk) }
            return self.shared.isRefusing.load(ordering: .relaxed) ? .notReady(.refusing) : .ready
        case .stalled: return .notReady(.stalled)
        case .full: return .notReady(.disk)
        case .stopping: return .notReady(.draining)
        case .noLeader: return .notReady(.noQuorum)
        case .noCopies: return .notReady(.storage)
        case .withheld: return .notReady(.withheld)
        case .catchingUp, nil: return .notReady(.catchingUp)
        }
    }

    /// There has been no leader for `gracePeriod`, so new mail is refused instead of waiting.
    private var isLeaderless: Bool {
        guard self.mesh != nil, let since = self.leaderlessSince else { return false }
        return SystemClock.bootTime() - since >= Self.gracePeriod
    }

    /// Re-evaluates whether new mail is refused.
    func updateObstacle() {
        let obstacle: Obstacle
        switch self.phase {
        case .stopping, .stopped: obstacle = .stopping
        case .starting where self.isLeaderless, .opening where self.isLeaderless,
            .ready where self.isLeaderless:
            obstacle = .noLeader
        case .starting, .opening: obstacle = .catchingUp
        case .ready where self.liveness.isAside && !self.members.isDrained: obstacle = .stalled
        // A cluster node needs a node session to allocate queue ids.
        case .ready where self.mesh != nil && self.isSessionlessForLong: obstacle = .catchingUp
        case .ready where self.members.isDrained: obstacle = .stopping
        case .ready where self.context.withholdsMail: obstacle = .withheld
        case .ready where self.storage.level != .normal: obstacle = .full
        case .ready: obstacle = self.copiesObstacle ?? (self.isQueueFull ? .overQuota : .none)
        }
        self.shareSuppressionPolicy()
        self.shared.hasSeveralCopies.store(self.copies > 1, ordering: .relaxed)
        self.shared.obstacle.store(obstacle.rawValue, ordering: .relaxed)
    }
}
