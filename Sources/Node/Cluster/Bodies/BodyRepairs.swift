// BodyRepairs.swift - re-replicates bodies with too few copies and reports lost copies.
//
// Copying   1 RepairPlanner picks a message and a holder. 2 The body is fetched piece by piece into
//           the local journal, and its digest is checked. 3 The copy's queue id is allocated only
//           with the last piece, so a slow holder cannot block the node session's ResultWindow.
//           4 The journal syncs the copy. 5 Only then is `replicaAdded` proposed, under that same
//           queue id. Until its result is known, the id is unresolved and the copy is not garbage
//           (Docs/Internals/Storage.md, "Copies").
// Losing    a copy confirmed lost is removed from the placement by `replicasLost`, which is retried
//           until it is in the log.
// Decides   nothing: this is the driver of Repairs.
// Durable   only the journal. After a restart, the plan is rebuilt from the state.

import Logging
import MailQueue
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication
import Spool
import Storage

/// Confined to the node's loop.
///
/// `@unchecked Sendable`: other threads report read failures through `onLoop`.
final class BodyRepairs: @unchecked Sendable {
    /// Messages checked in one step of a census (a scan for missing local bodies).
    private static let censusSlice = 1000

    let context: NodeContext
    let fetches: BodyFetches
    let checks: CopyChecks
    private let waits: BodyWaits
    private var repairs: Repairs
    private var isPlanned = false
    /// Copies in progress.
    private var copies: [BodyCopy] = []
    /// The queue ids under which local repair copies are stored, by message.
    private var copyIDs: [QueueID: QueueID] = [:]
    private var knowsCopies = false
    /// Recovery found damage, so outcome notes may be missing.
    private(set) var mayLackNotes = false
    /// Unfinished messages whose only copy is lost. Used to log each loss only once.
    private var lostMessages: Set<QueueID> = []

    init(_ context: NodeContext, _ waits: BodyWaits, _ fetches: BodyFetches) {
        self.context = context
        self.waits = waits
        self.fetches = fetches
        self.checks = CopyChecks(context, waits)
        self.repairs = Repairs(own: context.ownHolder)
    }

    /// Sets how long to wait for a copy before declaring a body lost. Tests shorten it.
    func setLostBodyTimeout(_ time: Duration) { self.repairs.planner.lostBodyTimeout = time }

    /// Sets how long an absent holder is waited for before its copies are replaced.
    func waitForAbsent(_ time: Duration) { self.repairs.planner.waitsFor = time }

    // MARK: Planning.

    /// The members as this node sees them now.
    private var bodyMembers: [BodyPeer] {
        self.context.machine.bodyMembers(
            own: self.context.ownHolder, isLowOnDisk: self.context.storage.level != .normal,
            isDraining: self.context.phase != .ready, peers: self.context.directory.bodyPeers
        ).map { member in
            // The copies on a rolled-back disk are replaced like those of an absent node.
            var member = member
            if self.context.directory[member.holder.node]?.isRolledBack == true {
                member.isUp = false
            }
            return member
        }
    }

    /// Members that have been away for so long that their copies are replaced.
    var absentMembers: [Holder] {
        self.repairs.planner.absent(self.bodyMembers, now: SystemClock.bootTime())
    }

    /// Once a second, and soon after anything that may have changed the plan.
    func planSoon() {
        guard self.context.mesh != nil, !self.isPlanned else { return }
        self.isPlanned = true
        self.context.loop.execute { self.plan() }
    }

    private func plan() {
        self.isPlanned = false
        guard self.context.mesh != nil, self.context.phase == .ready,
            self.context.machine.session != .none
        else { return }
        self.knowCopies()
        self.takeCensus()
        self.loseCopies(self.checks.lacking([]))
        self.tellLosses()
        self.checks.run()
        self.carryOut(
            self.repairs.plan(
                self.context.machine, members: self.bodyMembers, now: SystemClock.bootTime()))
    }

    private func carryOut(_ actions: [Repairs.Action]) {
        for action in actions {
            switch action {
            case .copy(let copy, let holder): self.copy(copy, from: holder)
            case .giveUp(let message):
                self.sayLost(message, "no copy is left")
                self.context.proposeAsLeader(Command(.bodyLost(message)))
            }
        }
    }

    // MARK: Copying.

    private func copy(_ which: Repairs.Copy, from holder: Holder) {
        let copy = BodyCopy(self, self.context, which)
        self.copies.append(copy)
        // Report failure asynchronously, to avoid re-entering the planner.
        if !copy.begin(from: holder) {
            self.context.loop.assumeIsolated().execute { self.copyFailed(copy) }
        }
    }

    private func forget(_ copy: BodyCopy) { self.copies.removeAll { $0 === copy } }

    /// Handles a failed fetch by trying the next holder.
    func copyFailed(_ copy: BodyCopy) {
        self.forget(copy)
        self.carryOut(
            self.repairs.failed(
                copy.copy, self.context.machine, members: self.bodyMembers,
                now: SystemClock.bootTime()))
    }

    /// Called when the whole body has arrived.
    ///
    /// - Returns: the queue id to store it under; nil if the copy is no longer needed.
    func queueID(for copy: BodyCopy) -> QueueID? {
        switch self.repairs.whole(copy.copy, &self.context.machine) {
        case .store(let queueID): return queueID
        case .ignored: return nil
        case .unwanted:
            self.forget(copy)
            self.planSoon()
            return nil
        }
    }

    /// The copy is in the journal, up to `position`.
    func copyAppended(_ copy: BodyCopy, at position: UInt64) {
        self.waits.add(.copy(copy), at: position)
    }

    /// The journal has synced the copy.
    func stored(_ copy: BodyCopy) {
        guard let queueID = copy.queueID else { unreachable("what is stored has its queue id") }
        self.context.propose(
            queueID, self.repairs.addition(of: copy.copy),
            .answer { result in
                if self.repairs.added(copy.copy, result) {
                    self.context.metrics.bodyRepaired()
                    self.copyIDs[copy.copy.message] = queueID
                }
                self.forget(copy)
                self.planSoon()
            })
    }

    /// Aborts all copies when the node session closes; its uncommitted copies are now garbage.
    func end() {
        let copies = self.copies
        self.copies = []
        for copy in copies { copy.end() }
        self.repairs.end()
    }

    /// Loads the ids of repair copies made by earlier processes. Runs once.
    private func knowCopies() {
        guard !self.knowsCopies else { return }
        self.knowsCopies = true
        for (message, copy) in self.context.machine.queue.core.laterCopies(
            on: self.context.ownHolder)
        {
            self.copyIDs[message] = copy
        }
    }

    /// Hints to storage that a finished message's repair copy may be reclaimed.
    func ended(_ message: QueueID) {
        if !self.lostMessages.isEmpty { self.lostMessages.remove(message) }
        guard !self.copyIDs.isEmpty,
            let queueID = self.copyIDs.removeValue(forKey: message)
        else { return }
        self.context.storage.hintEnded(queueID)
    }

    // MARK: Losing.

    /// Records lost local copies, identified by the queue ids they are stored under.
    func loseCopies(_ queueIDs: [QueueID]) {
        if !queueIDs.isEmpty { self.checks.noteDamage() }
        guard self.context.mesh != nil else { return }
        for _ in 0..<self.repairs.lose(queueIDs) { self.context.metrics.copyLost() }
        if self.context.phase == .ready { self.tellLosses() }
    }

    /// Records the damage found at startup. The bodies are checked once the state is current.
    func found(_ damage: [Damage]) {
        var queueIDs: [QueueID] = []
        // Also without damage: the last process may have dropped a damaged body and ended before
        // the log knew of it.
        self.repairs.beginCensus()
        self.mayLackNotes = damage.contains { $0.mayCostNotes }
        for found in damage {
            switch found.kind {
            case .body(let queueID): queueIDs.append(queueID)
            case .unknownBodies: self.checks.noteDamage()
            case .tornTail, .note, .batchHeader: continue
            }
        }
        self.loseCopies(queueIDs)
    }

    private func tellLosses() {
        let queueIDs = self.repairs.losses(self.context.machine)
        guard !queueIDs.isEmpty else { return }
        self.context.logger.error(
            "body copies on this node are lost; other nodes hold or will restore them",
            metadata: ["count": "\(queueIDs.count)", "first": "\(queueIDs[0].text)"])
        self.context.propose(
            .replicasLost(self.context.ownHolder, queueIDs),
            .answer { result in
                guard let told = self.repairs.told(queueIDs, result) else { return }
                for queueID in told { self.context.storage.hintEnded(queueID) }
                self.planSoon()
            })
    }

    /// Storage has met a damaged body. The census finds it, so that the copy is replaced.
    func beginCensus() {
        self.checks.noteDamage()
        self.repairs.beginCensus()
    }

    /// Checks that the local disk has the bodies for the next slice of messages.
    private func takeCensus() {
        guard self.repairs.hasCensus else { return }
        let queueIDs = self.repairs.nextOfCensus(self.context.machine, messages: Self.censusSlice)
        self.loseCopies(self.checks.lacking(queueIDs))
        guard self.repairs.hasCensus else { return }
        self.isPlanned = true
        self.context.slices.add { self.plan() }
    }

    /// Resumes paused copies. Called on every tick.
    func resume() { for copy in self.copies { copy.resume() } }

    var isCopying: Bool { !self.copies.isEmpty }

    // MARK: The last copy.

    private static let lostBodyRemedy =
        "The disk under node.data has changed or lost what was written and synced. Look at the"
        + " kernel's log and at smartctl -a, move node.data to a good disk, and ask the sender for"
        + " the message."

    /// Logs and counts a lost body, once per message.
    func sayLost(_ message: QueueID, _ found: String) {
        guard self.lostMessages.insert(message).inserted else { return }
        self.context.metrics.bodyLost()
        self.context.raise(
            .bodyLost, "the only copy of a message is lost: its senders are notified")
        self.context.logger.error(
            "the only copy of a message is lost: its recipients fail and the sender is told",
            metadata: [
                "id": "\(message.text)", "found": "\(found)", "remedy": "\(Self.lostBodyRemedy)",
            ])
    }
}

extension Damage {
    /// Whether outcome notes may have been lost. A disk that lost a body may have lost notes too.
    fileprivate var mayCostNotes: Bool {
        switch self.kind {
        case .tornTail, .body, .unknownBodies, .note: true
        case .batchHeader: false
        }
    }
}
