// NodeCommit.swift - proposals go into the log, committed entries come back to be applied.
//
// Order     1 Results are reported (an SMTP session writes its 250). 2 Leases of the same turn go
//           to Delivery. 3 The leader looks for more work. So no delivery starts before its 250.
// Durable   an entry counts as stored on this member only after the journal has synced it. A result
//           is reported once its entry is committed and applied.

import Logging
import MailPolicy
import MailQueue
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import Raft
import Replication
import Storage
import Synchronization

extension Node {
    /// Proposes a command of this node's session under a previously allocated queue id. Call on the
    /// node's loop.
    func propose(_ queueID: QueueID, _ action: Command.Action, _ purpose: Purpose) {
        self.loop.preconditionInEventLoop()
        guard self.context.machine.submit(queueID, action) else {
            self.answer(purpose, .refused(.sessionClosed))
            return
        }
        self.waiters.insert(
            Waiter(proposedAt: SystemClock.bootTime(), purpose: purpose), at: queueID.sequence)
        self.planTurn()
    }

    /// Proposes a leader-generated command. If the log has no room, it becomes due again later.
    func proposeAsLeader(_ command: Command) {
        if self.context.machine.propose(command, at: self.clocks) != nil { self.planTurn() }
    }

    /// Schedules a turn after the loop's current work. All proposals made until then are stored in
    /// one write and acknowledged together.
    func planTurn() {
        guard !self.current.isUnderWay, !self.current.isPlanned else { return }
        self.current.isPlanned = true
        self.loop.execute {
            self.current.isPlanned = false
            let applied = self.context.machine.applied.index
            self.turn()
            // A peer's answer may commit an entry after the local sync, and so make work due.
            if self.context.machine.applied.index != applied { self.dispatch() }
        }
    }

    /// Schedules a journal flush after the loop's current work, for appends without a log entry.
    /// All bodies received in one poll of the sockets share one sync.
    func flushSoon() {
        self.current.isFlushWanted = true
        self.planTurn()
    }

    /// Proposes a command of this node's session.
    func propose(_ action: Command.Action, _ purpose: Purpose) {
        guard let queueID = self.context.machine.allocateQueueID() else {
            self.answer(purpose, .refused(.sessionClosed))
            return
        }
        self.propose(queueID, action, purpose)
    }

    /// The journal is durable up to `position`. From the writer thread.
    func journalProgressed(to position: UInt64) {
        self.shared.durable.store(position, ordering: .releasing)
        if !self.shared.drainScheduled.exchange(true, ordering: .acquiringAndReleasing) {
            self.loop.execute { self.drain() }
        }
    }

    /// Tells the machine what has become durable.
    func drain() {
        // Exchange, not store: the load below must see what the writer stored before it saw `true`.
        _ = self.shared.drainScheduled.exchange(false, ordering: .acquiringAndReleasing)
        let durable = self.shared.durable.load(ordering: .acquiring)
        var ticket: UInt64?
        while let store = self.stores.next(upTo: durable) {
            ticket = store.ticket
            if let snapshot = store.installs { self.installed(snapshot) }
        }
        if let ticket { self.context.machine.stored(upTo: ticket) }
        self.bodies.durable(upTo: durable)
        self.turn()
        self.dispatch()
    }

    /// Carries out what the machine asks for, until it asks for nothing more.
    func turn() {
        // Not reentrant: the running turn picks up proposals made during it.
        guard !self.current.isUnderWay, !self.hasFailed else { return }
        self.current.isUnderWay = true
        var news = News()
        while true {
            self.context.machine.turn(&self.current.actions, at: self.clocks)
            if self.current.actions.isEmpty { break }
            for action in self.current.actions { self.carryOut(action, &news) }
            self.context.machine.recycle(&self.current.actions)
            self.proposeLeaderSettings()
        }
        if self.mesh != nil { self.sendOutgoing() }
        if self.current.isFlushWanted {
            self.current.isFlushWanted = false
            self.storage.flush()
        }
        self.snapshots.sender.compactLog()
        self.checkQuota()
        self.throttle.showIfChanged()
        self.current.isUnderWay = false
        if !news.foreign.isEmpty || !news.work.isEmpty {
            self.deliverVerdicts(news.foreign, news.work)
        }
        self.recalls.askIfWanted()
        self.answerOrphans()
        self.openSessionIfNeeded()
        self.reviewSleep()
    }

    /// Leases and verdicts to hand out at the end of a turn.
    struct News {
        var work: [LeasedWork] = []
        var foreign: [ForeignVerdict] = []
    }

    private func carryOut(_ action: Replica.Action, _ news: inout News) {
        switch action {
        case .store(let request):
            if self.followerLag.wantsSample { self.sampleLag(request) }
            self.snapshots.receiver.store(request)
        case .apply(let entries, let applied):
            for entry in entries where !self.hasFailed { self.apply(entry, &news) }
            if self.hasFailed { return }
            self.context.machine.appliedAll(applied)
        case .send(let message): self.send(message)
        case .readable(let read): self.context.machine.proved(read)
        case .changed(let state): self.leaderChanged(state)
        }
    }

    private func apply(_ entry: Entry, _ news: inout News) {
        self.current.effects.removeAll(keepingCapacity: true)
        self.checkpoints.applies(entry)
        self.history.willApply()
        // Effects of entries replayed at startup are dropped; pending work follows from the state.
        let session = self.context.machine.session
        self.current.endedRecipients.removeAll(keepingCapacity: true)
        var isTick = false
        defer { if isTick { self.comparison.ticked() } }
        do {
            if let (logged, result) = try self.context.machine.apply(
                entry, effects: &self.current.effects)
            {
                if session == .none { self.current.effects.removeAll(keepingCapacity: true) }
                self.history.applied(
                    entry.index, at: logged.wall, by: logged.command.origin?.session)
                self.observer?.applied(entry, result, by: self)
                isTick = logged.command.action.kind == .tick
                if case .sessionOpened = result { self.throttle.noteNewSession() }
                self.follow(logged.command, result, own: session, &news)
            } else {
                self.history.applied(entry.index, at: nil, by: nil)
                self.observer?.applied(entry, nil, by: self)
            }
        } catch {
            return self.cannotRead(entry, error)
        }
        if self.phase == .opening || self.isReopening,
            let result = self.context.machine.takeOpening()
        {
            self.sessionOpened(result)
        }
        if session != .none, self.context.machine.session == .none { self.sessionClosed() }
    }

    /// What this node does about an applied command.
    private func follow(
        _ command: Command, _ result: CommandResult, own session: SessionID, _ news: inout News
    ) {
        let kind = command.action.kind
        if Repairs.isPlanned(after: command.action) { self.bodies.repairs.planSoon() }
        if kind == .admin, case .admin(let admin) = command.action, admin.verb == .retry,
            !admin.isWaking
        {
            self.context.consumer?.flushHostCache()
        }
        if kind == .suppress || kind == .change { self.shareSuppressionPolicy() }
        if kind == .lateEvent || kind == .change, let address = command.action.suppressedAddress {
            self.recalls.stop(mailTo: address)
        }
        self.tables.applied(command.action)
        if let queueID = command.queueID, queueID.session == session { self.owners.end(queueID) }
        if self.options.isClustered { self.watchLateArrival(command) }
        if let queueID = command.queueID, queueID.session == session,
            let waiter = self.waiters.remove(queueID.sequence)
        {
            self.settle(waiter, result, SystemClock.bootTime(), &news)
        } else {
            self.actOnEffects(&news)
        }
        self.releaseHeldBack(&news.work)
        if !self.current.endedRecipients.isEmpty {
            self.tell(self.current.endedRecipients, endedBy: command)
        }
    }

    /// Handles an entry written by a leader of a later version. Entries cannot be skipped, so the
    /// node stops applying and exits with advice for the operator.
    private func cannotRead(_ entry: Entry, _ error: CodecError) {
        self.hasFailed = true
        self.logger.critical(
            "a committed command cannot be read",
            metadata: ["index": "\(entry.index)", "error": "\(error)"])
        self.fault(.unknownFormat(file: "Entry \(entry.index) of the log"))
    }

    /// A verdict for an SMTP session on another loop.
    struct ForeignVerdict: Sendable {
        var body: NIOLoopBound<IncomingBody>
        var loop: any EventLoop
        var verdict: IntakeVerdict
    }

    /// Sends verdicts to their loops, and hands out the leases once those loops have run. A
    /// delivery must not start before its 250 is written.
    func deliverVerdicts(_ foreign: [ForeignVerdict], _ work: [LeasedWork]) {
        guard let consumer = self.context.consumer else {
            unreachable("a node is started without a taker")
        }
        if !work.isEmpty {
            self.signingKeys.tellHolder()
            self.throttle.showTime()
        }
        if self.options.isClustered { self.connectionQuota.request(work) }
        guard !foreign.isEmpty else {
            self.hand(work, to: consumer)
            return
        }
        var byLoop: [[ForeignVerdict]] = []
        for verdict in foreign {
            if let index = byLoop.firstIndex(where: { $0[0].loop === verdict.loop }) {
                byLoop[index].append(verdict)
            } else {
                byLoop.append([verdict])
            }
        }
        let cancels = self.withheld.cancelCount
        let recalls = self.recalls.mark
        // Futures would cost each loop a further task, which only registers the callback.
        let loopsLeft = NIOLoopBoundBox(byLoop.count, eventLoop: self.loop)
        let loopHasRun: @Sendable () -> Void = {
            loopsLeft.value -= 1
            guard loopsLeft.value == 0 else { return }
            let work = cancels == self.withheld.cancelCount ? work : self.exceptWithheld(work)
            self.hand(work, to: consumer)
            // Repeat recalls that arrived before Delivery had these leases.
            if recalls == nil || recalls != self.recalls.mark { self.recalls.ask() }
        }
        for group in byLoop {
            group[0].loop.execute {
                for one in group { one.body.value.decide(one.verdict) }
                if !work.isEmpty { self.loop.execute(loopHasRun) }
            }
        }
    }

    /// Filters out cancelled work. An SMTP session may have refused its client while the verdict
    /// was in transit. The Cancel is then pending, or has already ended the lease.
    private func exceptWithheld(_ work: [LeasedWork]) -> [LeasedWork] {
        work.filter { item in
            guard case .delivery(let delivery) = item else { return true }
            if self.withheld.withholds(delivery.id) { return false }
            return self.context.machine.queue.holder(of: delivery.id) == delivery.session
        }
    }

    /// Reports an entry's result to its waiter and collects the leases it granted to this node.
    func settle(
        _ waiter: Waiter, _ result: CommandResult, _ now: Instant, _ news: inout News
    ) {
        switch waiter.purpose {
        case .submission(_, _, let queueID):
            if self.overlaps.contains(queueID) {
                self.overlapCommitted(queueID, waiter, result, &news)
            } else {
                self.answerClient(waiter, result, now, &news)
            }
        // The pending Cancel decides what happens to the message.
        case .givenUp: break
        case .cancel(let queueID): self.handOutWithheld(queueID, &news.work)
        case .answer(let callback): callback(result)
        case .nothing: break
        }
        self.actOnEffects(&news)
    }

    /// Gives a message's client the verdict that follows from the result of its Enqueue.
    func answerClient(
        _ waiter: Waiter, _ result: CommandResult, _ now: Instant, _ news: inout News
    ) {
        guard case .submission(let client, let body, let queueID) = waiter.purpose else { return }
        let verdict: IntakeVerdict
        if case .enqueued = result {
            verdict = .accepted(queueID)
            self.rates.accepted.add()
            if self.context.read({ $0.queue.awaitsReplyReport(queueID) }) {
                self.replies.noteVerdict(queueID, at: now)
            }
            if let body, self.options.delivers, queueID.session == self.context.machine.session {
                self.bodies.recent.insert(queueID, body)
            }
        } else if result == .refused(.idempotencyKey), let key = client.fieldKey {
            let answer = self.context.read { $0.queue.records.answer(to: key, at: $0.queue.time) }
            verdict =
                if case .queued(let first, _) = answer {
                    .repeated(first)
                } else {
                    .refused(.tooManyKeys)
                }
        } else if result == .refused(.userLimit) {
            verdict = .refused(.userLimit)
        } else if result == .refused(.repeated) {
            verdict = .refused(.repeated)
        } else if case .refused(let why) = result, let own = IntakeRefusal(ofAccount: why) {
            verdict = .refused(own)
        } else {
            // Not a fault: the node session closed meanwhile, or a holder left the cluster.
            self.logger.notice(
                "a message is refused by the queue",
                metadata: ["id": "\(queueID.text)", "result": "\(result)"])
            verdict = .refused(.unavailable)
        }
        if let bound = client.body, let loop = client.loop {
            if loop === self.loop {
                bound.value.decide(verdict)
            } else {
                news.foreign.append(
                    ForeignVerdict(body: bound, loop: loop, verdict: verdict))
            }
        }
        self.metrics.committed(in: now - waiter.proposedAt)
    }

    /// Hands out the leases that survived a Cancel because delivery had already begun.
    func handOutWithheld(_ queueID: QueueID, _ work: inout [LeasedWork]) {
        for delivery in self.withheld.end(queueID)
        where self.context.machine.queue.holder(of: delivery) == self.context.machine.session {
            self.handOut(delivery, &work)
            if self.context.machine.queue.hasDeferredAction(delivery) { self.recalls.want() }
        }
    }

    /// Adds a lease of this node's session to `work`, unless its message may yet be cancelled.
    func handOut(_ delivery: DeliveryID, _ work: inout [LeasedWork]) {
        guard !self.withheld.withholds(delivery), !self.holdBack(.delivery(delivery)) else {
            return
        }
        if let leased = self.leasedDelivery(delivery) { work.append(.delivery(leased)) }
    }

    private func actOnEffects(_ news: inout News) {
        for effect in self.current.effects { self.act(on: effect, &news.work) }
    }

    /// Carries out one effect of an applied entry.
    private func act(on effect: Effect, _ work: inout [LeasedWork]) {
        switch effect {
        case .leased(let delivery, let session):
            guard session == self.context.machine.session else { return }
            self.handOut(delivery, &work)
        case .reportLeased(let report, let session):
            guard session == self.context.machine.session else { return }
            self.handOut(report)
        case .messageFinished(let queueID):
            self.bodies.recent.remove(queueID)
            self.storage.hintEnded(queueID)
            self.bodies.repairs.ended(queueID)
        case .possibleDuplicates(let cause, let count): self.metrics.duplicates(cause, count)
        case .recipientsFailed(_, let count): self.rates.bounced.add(Int(count))
        case .recalled(let delivery, let session):
            self.recalls.asked(delivery, isOwn: session == self.context.machine.session)
        case .deferredActionApplied(let delivery): self.recalls.done(delivery)
        case .ended(let ended): self.current.endedRecipients.append(ended)
        // The session may have left unconfirmed messages, whose holders must check their disks.
        case .sessionClosed: self.bodies.repairs.planSoon()
        case .sessionOpened: self.overlaps.sessionOpened()
        case .leaseEnded: break
        }
    }

    /// An answer to a command that never reached the log.
    func answer(_ purpose: Purpose, _ result: CommandResult) {
        switch purpose {
        case .submission(let client, _, _):
            if let bound = client.body, let loop = client.loop {
                loop.execute { bound.value.decide(.refused(.unavailable)) }
            }
        case .answer(let callback): callback(result)
        case .givenUp, .cancel, .nothing: break
        }
    }
}
