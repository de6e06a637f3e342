// IntakeShortages.swift - handles new mail while the node lacks a node session or enough holders.
//
// Session   A paused or partitioned node loses its node session and opens a new one within a round
//           trip. Complete messages wait for it, as they do for a leader. After `gracePeriod`, new
//           mail is refused. After `commit_timeout`, waiting clients get 451 4.3.2. Their messages
//           have no queue id yet, so they cannot have been enqueued.
// Copies    No message can be accepted while fewer than R disks take bodies, even with a quorum. If
//           disks are full, clients get 452 at once. If nodes are down, clients get 421 or 451
//           after `gracePeriod` and readiness fails, so they need not each wait for
//           `commit_timeout`.
// Limits    ContentMemory counts waiting messages until their verdict, like all other content.
// See       NodeIntake, NodeBodies (placements already in progress keep waiting).

import Logging
import Networking
import NodeAPI
import Primitives
import Spool
import Storage

/// A complete message waiting for the next node session, which will assign its queue id.
struct Sessionless {
    /// Called with whether a session has opened.
    var resume: (Bool) -> Void
    var since: Instant
}

/// Tracks what the node lacks to accept mail, and since when.
struct Shortages {
    var sessionless: [Sessionless] = []
    /// When the node session was lost; nil if one is open or the node is starting.
    var sessionSince: Instant?
    /// The new node session was refused, so waiting is pointless.
    var isSessionRefused = false
    /// Since when fewer than R disks take bodies; nil if there are enough.
    var copiesSince: Instant?
    /// The shortage is caused by full disks, not by absent nodes.
    var isForSpace = false
}

extension Node {
    /// Shorter outages (election, reconnect) only delay SMTP sessions.
    static let gracePeriod = Duration.seconds(10)

    // MARK: The node session.

    func waitForSession(_ resume: @escaping (_ isOpen: Bool) -> Void) {
        guard self.mesh != nil, self.phase == .ready, !self.shortages.isSessionRefused else {
            return resume(false)
        }
        self.shortages.sessionless.append(
            Sessionless(resume: resume, since: SystemClock.bootTime()))
    }

    /// Enqueues the waiting messages in arrival order.
    func enqueueSessionless() {
        let waiting = self.shortages.sessionless
        self.shortages.sessionless = []
        for one in waiting { one.resume(true) }
    }

    /// - Parameter now: nil refuses all waiting messages, because no node session will open.
    func giveUpSessionless(_ now: Instant?) {
        let late = self.shortages.sessionless.prefix { one in
            now.map { $0 - one.since >= self.options.commitTimeout } ?? true
        }
        self.shortages.sessionless.removeFirst(late.count)
        for one in late { one.resume(false) }
    }

    var isSessionlessForLong: Bool {
        if self.shortages.isSessionRefused { return true }
        guard let since = self.shortages.sessionSince else { return false }
        return SystemClock.bootTime() - since >= Self.gracePeriod
    }

    // MARK: Copies.

    /// The refusal caused by too few holders; nil if there are enough or mail may still wait.
    var copiesObstacle: Obstacle? {
        guard let since = self.shortages.copiesSince else { return nil }
        if self.shortages.isForSpace { return .full }
        return SystemClock.bootTime() - since >= Self.gracePeriod ? .noCopies : nil
    }

    /// Checks that at least R nodes take copies. Runs once a second.
    func countHolders(_ now: Instant) {
        guard self.mesh != nil, self.phase == .ready else { return }
        let up = self.context.bodyHolders(now).filter { $0.isUp && $0.holder != self.ownHolder }
        let taking = 1 + up.count { !$0.isLowOnDisk }
        guard taking < self.copies else {
            if self.shortages.copiesSince != nil {
                self.updateObstacleAfter { $0.copiesSince = nil }
            }
            if self.context.has(.noCopies) {
                self.context.end(.noCopies)
                self.logger.notice("enough nodes take copies again")
            }
            return
        }
        self.updateObstacleAfter {
            $0.copiesSince = $0.copiesSince ?? now
            $0.isForSpace = 1 + up.count >= self.copies
        }
        // A removed node is expected to have no peers.
        guard self.copiesObstacle != nil, !self.context.has(.noCopies), !self.context.has(.removed)
        else { return }
        self.context.raise(
            .noCopies,
            "too few nodes accept copies of new mail: \(self.identity.node) refuses new mail")
        let remedy =
            self.shortages.isForSpace
            ? "Make room on the disks of nodes that are short of it, or add a node."
            : "Bring back a node that is away, or add one; `posthouse cluster status` names them."
        self.logger.error(
            "new mail is refused: too few nodes take copies",
            metadata: ["taking": "\(taking)", "copies": "\(self.copies)", "remedy": "\(remedy)"])
    }

    private func updateObstacleAfter(_ change: (inout Shortages) -> Void) {
        change(&self.shortages)
        self.updateObstacle()
    }
}
