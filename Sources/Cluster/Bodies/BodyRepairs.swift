// BodyRepairs.swift - copies that are missing are made again; copies that are gone are told.
//
// Copying   1 RepairPlanner names a message and a holder. 2 The body comes from the holder, piece
//           by piece, into the own journal, its digest checked. 3 With the last piece a queueID of
//           the own session is drawn, under which it lies: a slow holder keeps no number back,
//           behind which results would have to be remembered (ResultWindow). 4 The journal has
//           synced it. 5 Only then `replicaAdded` is proposed as the command of that very queueID:
//           until its fate is known the queueID is not resolved, and the copy no garbage
//           (Docs/Design/Storage.md, "Copies").
// Losing    what is proven to be no copy any more is taken out of the placement (`replicasLost`);
//           told until the log has it.
// Decides   nothing: Repairs does, for this driver and the node simulator's.
// Durable   nothing but the journal: a start makes the plan again of the state.

import Logging
import MailQueue
import NIOCore
import Networking
import Primitives
import Spool
import Storage

/// Confined to the node's loop.
///
/// `@unchecked Sendable`: what cannot be read is told from other threads, by `onLoop`.
final class BodyRepairs: @unchecked Sendable {
    /// Messages that one step of a census looks at.
    private static let censusSlice = 1000

    let context: NodeContext
    let fetches: BodyFetches
    private let waits: BodyWaits
    private var rules: Repairs
    private var isPlanned = false
    /// Copies that are coming.
    private var copies: [BodyCopy] = []
    /// Own copies of messages that lie under other queue ids, by message.
    private var copyIDs: [QueueID: QueueID] = [:]
    private var knowsCopies = false
    /// The start has found damage: notes of what was attempted may be lost.
    private(set) var mayLackNotes = false
    /// Messages whose only copy is lost, until they have ended: said once each.
    private var lostMessages: Set<QueueID> = []

    init(_ context: NodeContext, _ waits: BodyWaits, _ fetches: BodyFetches) {
        self.context = context
        self.waits = waits
        self.fetches = fetches
        self.rules = Repairs(own: context.ownHolder)
    }

    /// How long a body is hoped for before it is given up; a test has less patience.
    func hope(for time: Duration) { self.rules.planner.hopesFor = time }

    /// Sets how long an absent holder is waited for before its copies are replaced.
    func waitForAbsent(_ time: Duration) { self.rules.planner.waitsFor = time }

    // MARK: Planning.

    /// The members as this node sees them now.
    private var bodyMembers: [BodyPeer] {
        self.context.machine.bodyMembers(
            own: self.context.ownHolder, isLowOnDisk: self.context.storage.level != .normal,
            isDraining: self.context.phase != .ready, peers: self.context.directory.bodyPeers)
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
        self.tellLosses()
        self.carryOut(
            self.rules.plan(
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
        // Never inside the planner's own step.
        if !copy.begin(from: holder) {
            self.context.loop.assumeIsolated().execute { self.copyFailed(copy) }
        }
    }

    private func forget(_ copy: BodyCopy) { self.copies.removeAll { $0 === copy } }

    /// That holder has not given it: the next one may.
    func copyFailed(_ copy: BodyCopy) {
        self.forget(copy)
        self.carryOut(
            self.rules.failed(
                copy.copy, self.context.machine, members: self.bodyMembers,
                now: SystemClock.bootTime()))
    }

    /// All of it has come.
    ///
    /// - Returns: under which queueID it ends; nil: nobody wants it any more.
    func queueID(for copy: BodyCopy) -> QueueID? {
        switch self.rules.whole(copy.copy, &self.context.machine) {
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
            queueID, self.rules.addition(of: copy.copy),
            .answer { result in
                if self.rules.added(copy.copy, result) {
                    self.context.metrics.bodyRepaired()
                    self.copyIDs[copy.copy.message] = queueID
                }
                self.forget(copy)
                self.planSoon()
            })
    }

    /// The own session is closed: copies under its queueIDs are garbage from now on.
    func end() {
        let copies = self.copies
        self.copies = []
        for copy in copies { copy.end() }
        self.rules.end()
    }

    /// What a start finds: copies of earlier starts.
    private func knowCopies() {
        guard !self.knowsCopies else { return }
        self.knowsCopies = true
        for (message, copy) in self.context.machine.queue.laterCopies(on: self.context.ownHolder) {
            self.copyIDs[message] = copy
        }
    }

    /// The message has ended: an old file with its copy is worth a look.
    func ended(_ message: QueueID) {
        if !self.lostMessages.isEmpty { self.lostMessages.remove(message) }
        guard !self.copyIDs.isEmpty,
            let queueID = self.copyIDs.removeValue(forKey: message)
        else { return }
        self.context.storage.hintEnded(queueID)
    }

    // MARK: Losing.

    /// Bodies of the own disk, by their queueIDs there, that are no copies any more.
    func loseCopies(_ queueIDs: [QueueID]) {
        guard self.context.mesh != nil else { return }
        for _ in 0..<self.rules.lose(queueIDs) { self.context.metrics.copyLost() }
        if self.context.phase == .ready { self.tellLosses() }
    }

    /// What a start has found, once: the bodies themselves are looked for when the state is there.
    func found(_ damage: [Damage]) {
        var queueIDs: [QueueID] = []
        self.mayLackNotes = damage.contains { $0.mayCostNotes }
        for found in damage {
            switch found.kind {
            case .body(let queueID): queueIDs.append(queueID)
            case .unknownBodies: self.rules.beginCensus()
            case .tornTail, .note, .batchHeader: continue
            }
        }
        self.loseCopies(queueIDs)
    }

    private func tellLosses() {
        let queueIDs = self.rules.losses(self.context.machine)
        guard !queueIDs.isEmpty else { return }
        self.context.logger.error(
            "copies of bodies on this node are lost; others have them or make them again",
            metadata: ["count": "\(queueIDs.count)", "first": "\(queueIDs[0].text)"])
        self.context.propose(
            .replicasLost(self.context.ownHolder, queueIDs),
            .answer { result in
                guard let told = self.rules.told(queueIDs, result) else { return }
                for queueID in told { self.context.storage.hintEnded(queueID) }
                self.planSoon()
            })
    }

    /// Storage has met a damaged body. The census finds it, so that the copy is replaced.
    func beginCensus() { self.rules.beginCensus() }

    /// Looks a slice of messages up on the own disk.
    private func takeCensus() {
        guard self.rules.hasCensus else { return }
        let queueIDs = self.rules.nextOfCensus(self.context.machine, messages: Self.censusSlice)
        self.loseCopies(self.context.storage.lacking(queueIDs))
        if self.rules.hasCensus { self.planSoon() }
    }

    /// With each tick.
    func goOn() { for copy in self.copies { copy.goOn() } }

    // MARK: The last copy.

    private static let lostBodyRemedy =
        "The disk under node.data has changed or lost what was written and synced. Look at the"
        + " kernel's log and at smartctl -a, move node.data to a good disk, and ask the sender for"
        + " the message."

    /// Said and counted once a message.
    func sayLost(_ message: QueueID, _ found: String) {
        guard self.lostMessages.insert(message).inserted else { return }
        self.context.metrics.bodyLost()
        self.context.raise(.bodyLost)
        self.context.logger.error(
            "the only copy of a message is lost: its recipients fail and the sender is told",
            metadata: [
                "id": "\(message.text)", "found": "\(found)", "remedy": "\(Self.lostBodyRemedy)",
            ])
    }
}

extension Damage {
    /// Whether what was noted of attempts may be among what is lost. A disk that has lost one thing
    /// is not trusted to have kept the other.
    fileprivate var mayCostNotes: Bool {
        switch self.kind {
        case .tornTail, .body, .unknownBodies, .note: true
        case .batchHeader: false
        }
    }
}
