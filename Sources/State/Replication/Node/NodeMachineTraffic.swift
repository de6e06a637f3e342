// NodeMachineTraffic.swift - who must hear of an entry at once, and how long the node may sleep.
//
// Under load, the Raft leader delays entries and commits for which a member does not wait. Raft
// does not understand the commands, so this file tells it how heavy the traffic is, and who waits.
//
// For example, B proposes an Enqueue, which queues a new message, and the delivery is leased to C.
// B hears of the commit at once, because its client waits. C is notified when the leader has
// applied the entry. D learns of it with a later batch.
//
// A voter may postpone the sync of an Outcome (a delivery's result) until the next Enqueue. So the
// leader never delays an Enqueue behind a few uncommitted entries that include no other Enqueue.
// With up to 16 uncommitted entries, it also sends its own Outcomes at once: an Outcome that only
// the leader knows becomes a duplicate delivery if the leader fails. Other nodes repeat their
// Outcomes to the next leader.
//
// None of this affects safety, since every member gets every entry sooner or later.
//
// See       Raft's Batching, TickSchedule; Docs/Internals/Consensus.md, "Batches".

import MailQueue
package import Primitives
import QueueModel
import Raft

/// Judges the log's growth by a moving average over about eight ticks.
struct LogTrafficMeter {
    /// The moving average covers about this many ticks.
    private static let averagedTicks: Double = 8

    private var lastIndex: UInt64?
    private var entriesPerTick = 0.0
    /// The index of the last Enqueue that this node has appended as the leader.
    fileprivate var lastEnqueue: UInt64 = 0
    /// The index of the last entry that the leader has sent without waiting for an answer.
    fileprivate var lastReleased: UInt64 = 0

    /// - Parameter busyEntries: one tick with so many is heavy traffic, and so is an average of
    ///   half as many. An average of an eighth is steady.
    mutating func tick(lastIndex: UInt64, busyEntries: UInt64) -> LogTraffic {
        let busy = Double(busyEntries)
        let added = min(busy, Double(lastIndex - min(lastIndex, self.lastIndex ?? lastIndex)))
        self.lastIndex = lastIndex
        self.entriesPerTick += (added - self.entriesPerTick) / Self.averagedTicks
        if added >= busy || self.entriesPerTick >= busy / 2 { return .heavy }
        return self.entriesPerTick >= busy / 8 ? .steady : .light
    }
}

extension NodeMachine {
    /// A voter does not postpone the sync of more entries than this; see Storage's SyncSchedule.
    private static let postponedEntriesMax: UInt64 = 16

    /// Sends a new entry to the voters at once if the entry must not wait for a postponed sync.
    ///
    /// Under heavy traffic, the leader holds entries back until a voter has answered. But the voter
    /// may postpone its sync, and so its answer, until the next Enqueue arrives. If the leader held
    /// that Enqueue back, both would wait. If the leader held back an Outcome of its own and then
    /// failed, no other node would know of the delivery, and the message would be sent again.
    mutating func releaseIfUrgent(_ command: Command, at index: UInt64) {
        let commit = self.replica.raft.commit
        let isUrgent: Bool
        if command.action.kind == .enqueue {
            let previous = self.trafficMeter.lastEnqueue
            let followsOutcomes = previous <= commit || previous < self.trafficMeter.lastReleased
            isUrgent = followsOutcomes && commit + 1 < index
            self.trafficMeter.lastEnqueue = index
        } else {
            isUrgent = command.action.kind == .outcome && command.origin?.session == self.session
        }
        guard isUrgent, index - commit - 1 <= Self.postponedEntriesMax,
            self.replica.raft.traffic == .heavy
        else { return }
        self.trafficMeter.lastReleased = index
        self.replica.releaseEntries()
    }

    /// Tells the nodes whose leases the entry that was just applied has changed.
    mutating func notifyHolders(_ effects: ArraySlice<Effect>) {
        var notified = self.session
        for effect in effects {
            switch effect {
            case .leased(_, let session), .reportLeased(_, let session),
                .leaseEnded(_, let session), .recalled(_, let session):
                guard session != notified,
                    let member = self.queue.roster.incarnation(ofSession: session)
                else { continue }
                notified = session
                self.replica.notify(member, of: self.applied.index)
            case _: continue
            }
        }
    }

    /// How many ticks may be taken at once without delaying a heartbeat, an election or a command.
    package var ticksUntilDue: Int {
        let isSettled =
            self.applied.term == self.term && self.earlyElection == nil && !self.isStalled
            && !self.expiry.hasProven && self.expiry.term == (self.isReadyLeader ? self.term : 0)
        return isSettled ? self.replica.raft.ticksUntilDue : 1
    }

    /// Whether this leader must expire a session by then, unless it is renewed.
    package func expiresSession(by time: Instant) -> Bool {
        !self.expiry.overdue(now: time).isEmpty
    }
}

extension Command {
    /// The member that waits for the commit; nil if any may. The leader stands for nobody, since
    /// it needs no message. Whoever gets a lease is told by `notifyHolders`.
    func waiter(sender: MemberID?, leader: MemberID) -> MemberID? {
        switch self.action {
        case .outcome, .grant, .giveBack: leader
        case .enqueue, .report, .replicaAdded, .assignProvider, .reach: sender
        case _: nil
        }
    }
}
