// NodeOverlaps.swift - accepts messages whose copies and Enqueue are under way at the same time.
//
// A client with one connection waits for each 250 before it sends the next message. If the Enqueue
// (the log entry that queues the message) follows the copies of the body, each message takes two
// syncs in a row. Here the node proposes the Enqueue at once, and answers when both are done. For
// example, with syncs of 5 ms the client waits about 5 ms instead of 10.
// 1. The node proposes the Enqueue, but withholds its acknowledgement of the result. Other nodes do
//    not deliver the message while they wait for that acknowledgement.
// 2. OverlappedAcceptance waits for the result and for the copies.
// 3. The client gets 250, and this node may start its own deliveries of the message.
// 4. The node's next command, usually an Outcome or the next Enqueue, carries the acknowledgement.
//    A separate command follows only after 5 s, or after 20 ms if another node has a lease.
//
// A message that gets no result or too few copies times out like any other (NodeCancels).
//
// If the node's session closes before the reply, the message is an orphan. The holders' checks then
// decide whether the other nodes deliver the message, so the same checks decide the reply.
//
// See       HeldBackWork, CopyChecks, Docs/Internals/Storage.md#copies-beside-the-commit.

import MailQueue
import Networking
import Primitives
import QueueModel
import Replication
import Spool

/// This node's overlapped messages.
struct Overlaps {
    /// The messages whose clients wait for a verdict.
    fileprivate var waiting: [(queueID: QueueID, machine: OverlappedAcceptance)] = []
    /// The accepted messages whose acknowledgements may still wait for a command.
    fileprivate var accepted: [QueueID] = []
    fileprivate var firstAcceptedAt = Instant.zero

    var isEmpty: Bool { self.waiting.isEmpty }

    func contains(_ queueID: QueueID) -> Bool { self.index(of: queueID) != nil }

    fileprivate func index(of queueID: QueueID) -> Int? {
        self.waiting.isEmpty ? nil : self.waiting.firstIndex { $0.queueID == queueID }
    }

    mutating func sentAgain(_ queueID: QueueID) {
        if let index = self.index(of: queueID) { self.waiting[index].machine.sentAgain() }
    }

    mutating func sessionOpened() {
        for index in self.waiting.indices { self.waiting[index].machine.sessionOpened() }
    }
}

extension Node {
    /// An acknowledgement waits this long for a command that is sent anyway, such as the Outcome.
    private static let confirmAfter = Duration.seconds(5)
    /// The wait is this short if another node holds a lease back for the acknowledgement.
    private static let confirmAwaitedAfter = Duration.milliseconds(20)
    /// An orphan waits this long for the checks. The node opens no session meanwhile.
    private static let orphanWait: Duration = .seconds(3)

    /// Chooses the order of a client's message's copies and its Enqueue.
    func acceptancePath(for client: IncomingMessage.Client) -> AcceptancePath {
        guard self.mesh != nil else { return .alone }
        // The word of a single holder is not enough to cancel a message.
        guard self.copies > 1 else { return self.context.read { $0.isAlone } ? .alone : .serial }
        // Any node answers a repeated key from its state, which must therefore imply R copies.
        guard !client.hasKey, self.context.read({ $0.hasLeader }),
            self.overlaps.waiting.count < OverlappedAcceptance.underWayMax
        else { return .serial }
        return .overlapped
    }

    /// Proposes an Enqueue that names the holders which have been asked for a copy.
    func proposeOverlapped(_ enqueue: Enqueue, _ ended: Placing.Ended) {
        var enqueue = enqueue
        enqueue.isUnconfirmed = true
        let machine = OverlappedAcceptance(named: enqueue.receipt.holders)
        self.overlaps.waiting.append((ended.queueID, machine))
        self.propose(
            ended.queueID, .enqueue(enqueue), .submission(ended.client, ended.memory, ended.queueID)
        )
    }

    /// Handles the result of an overlapped Enqueue, whose waiter the caller has removed.
    func overlapCommitted(
        _ queueID: QueueID, _ waiter: Waiter, _ result: CommandResult, _ news: inout News
    ) {
        guard let index = self.overlaps.index(of: queueID) else { return }
        guard case .enqueued = result else {
            self.endOverlap(queueID)
            self.context.machine.releaseAcknowledgement(of: queueID)
            return self.answerClient(waiter, result, SystemClock.bootTime(), &news)
        }
        self.waiters.insert(waiter, at: queueID.sequence)
        let action = self.overlaps.waiting[index].machine.enqueued()
        self.advanceOverlap(queueID, action, &news)
    }

    /// R holders have synced the body of an overlapped message.
    func overlapPlaced(_ queueID: QueueID, _ holders: [Holder]) {
        guard let index = self.overlaps.index(of: queueID) else { return }
        let action = self.overlaps.waiting[index].machine.placed(holders)
        self.announce { self.advanceOverlap(queueID, action, &$0) }
    }

    private func advanceOverlap(
        _ queueID: QueueID, _ action: OverlappedAcceptance.Action, _ news: inout News
    ) {
        switch action {
        case .wait: break
        case .accept:
            // A holder may have lost its copy or its disk since it confirmed the body.
            let holders = self.context.read { $0.queue.holders(of: queueID) }
            guard holders?.count ?? self.copies >= self.copies else { return self.timeOut(queueID) }
            self.acceptOverlapped(queueID, &news)
        case .confirm(let holders):
            self.propose(
                .copies(of: queueID, .confirm(holders)),
                .answer { result in
                    guard result != .refused(.sessionClosed) else { return }
                    guard result == .done else { return self.timeOut(queueID) }
                    self.announce { self.acceptOverlapped(queueID, &$0) }
                })
        }
    }

    private func acceptOverlapped(_ queueID: QueueID, _ news: inout News) {
        guard let index = self.overlaps.index(of: queueID),
            let waiter = self.waiters.remove(queueID.sequence)
        else { return }
        self.overlaps.waiting.remove(at: index)
        let now = SystemClock.bootTime()
        if !self.context.machine.owesAcknowledgement || self.overlaps.accepted.isEmpty {
            self.overlaps.accepted.removeAll(keepingCapacity: true)
            self.overlaps.firstAcceptedAt = now
        }
        self.overlaps.accepted.append(queueID)
        self.context.machine.releaseAcknowledgement(of: queueID)
        self.answerClient(waiter, .enqueued(recipients: 1), now, &news)
        self.releaseHeldBack(&news.work)
    }

    /// Stops copying the body of an overlapped message that gets no 250.
    ///
    /// - Returns: whether its Enqueue is known to have succeeded; false for any other message.
    @discardableResult
    func endOverlap(_ queueID: QueueID) -> Bool {
        guard let index = self.overlaps.index(of: queueID) else { return false }
        self.bodies.placements.drop(queueID)
        return self.overlaps.waiting.remove(at: index).machine.isEnqueued
    }

    /// Stops all copying, since the session has closed. Messages that are in the queue become
    /// orphans. The others keep only their waiters, which the caller refuses.
    func endOverlaps() {
        for (queueID, _) in self.overlaps.waiting { self.bodies.placements.drop(queueID) }
        self.overlaps.waiting.removeAll { !$0.machine.isEnqueued }
        self.overlaps.accepted = []
    }

    /// Answers the orphans that the checks have decided, or that have waited for too long.
    func answerOrphans() {
        guard let since = self.shortages.sessionSince else { return }
        let mayWait: Bool = self.phase == .ready && SystemClock.bootTime() - since < Self.orphanWait
        for (queueID, machine) in self.overlaps.waiting {
            let own: Holder? = self.bodies.repairs.checks.hasSynced(queueID) ? self.ownHolder : nil
            let isAccepted: Bool? = self.context.machine.queue.isAccepted(
                orphan: queueID, named: machine.named, synced: own)
            if isAccepted == true {
                self.announce { self.acceptOverlapped(queueID, &$0) }
            } else if isAccepted == false || !mayWait {
                self.timeOut(queueID)
            }
        }
    }

    /// Sends acknowledgements that no other command has taken along. Runs with each tick.
    func confirmOverdue(_ now: Instant) {
        guard !self.overlaps.accepted.isEmpty else { return }
        guard self.context.machine.owesAcknowledgement else {
            return self.overlaps.accepted.removeAll(keepingCapacity: true)
        }
        let isAwaited = self.overlaps.accepted.contains {
            self.context.machine.queue.isAwaitedElsewhere($0)
        }
        let wait = isAwaited ? Self.confirmAwaitedAfter : Self.confirmAfter
        guard now - self.overlaps.firstAcceptedAt >= wait else { return }
        self.propose(.giveBack(deliveries: [], reports: []), .nothing)
    }

    /// Passes on the verdicts and leases that `body` collects.
    func announce(_ body: (inout News) -> Void) {
        var news = News()
        body(&news)
        guard !news.foreign.isEmpty || !news.work.isEmpty else { return }
        self.deliverVerdicts(news.foreign, news.work)
        self.recalls.askIfWanted()
    }
}
