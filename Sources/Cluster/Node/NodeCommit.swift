// NodeCommit.swift - proposals go into the log, committed entries come back to be applied.
//
// Order     1 results are told (a session writes its 250), 2 leases of the same turn are handed
//           to Delivery, 3 the leader looks for more work. So no delivery starts before its 250.
// Durable   an entry counts for this member only when the journal has synced it; a result is told
//           when its entry is committed and applied.

import Logging
import MailQueue
import NIOCore
import Networking
import Primitives
import Raft
import SMTP
import Spool
import Storage
import Synchronization

extension Node {
    /// Sends a command of the own session to the leader's log, under a queueID drawn before. On the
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

    /// What a leader authors by itself; without room for it now, it is due again later.
    func proposeAsLeader(_ command: Command) {
        if self.context.machine.propose(command, at: self.clocks) != nil { self.planTurn() }
    }

    /// A turn when what the loop is at has been done: all that is proposed till then is stored in
    /// one write, and acknowledged at once.
    func planTurn() {
        guard !self.current.isUnderWay, !self.current.isPlanned else { return }
        self.current.isPlanned = true
        self.loop.execute {
            self.current.isPlanned = false
            self.turn()
        }
    }

    /// What is appended to the journal without an entry is written when what the loop is at has
    /// been done: all bodies that came in one look at the sockets are synced at once.
    func flushSoon() {
        self.current.isFlushWanted = true
        self.planTurn()
    }

    /// A command of the own session.
    func propose(_ action: Command.Action, _ purpose: Purpose) {
        guard let queueID = self.context.machine.drawQueueID() else {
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
        // An exchange, not a store: what the writer stored before it saw `true` is seen below.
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
        // What is proposed on the way is taken up by the turn that is under way.
        guard !self.current.isUnderWay, !self.hasFailed else { return }
        self.current.isUnderWay = true
        var news = News()
        while true {
            self.context.machine.turn(&self.current.actions, at: self.clocks)
            if self.current.actions.isEmpty { break }
            for action in self.current.actions { self.carryOut(action, &news) }
            self.context.machine.recycle(&self.current.actions)
            self.doDuties()
        }
        if self.mesh != nil { self.sendPosts() }
        if self.current.isFlushWanted {
            self.current.isFlushWanted = false
            self.storage.flush()
        }
        self.snapshots.sender.compactLog()
        self.checkQuota()
        self.current.isUnderWay = false
        if !news.foreign.isEmpty || !news.work.isEmpty {
            self.deliverVerdicts(news.foreign, news.work)
        }
        self.recalls.askIfWanted()
        self.goOn()
    }

    /// What a turn has brought for others.
    struct News {
        var work: [LeasedWork] = []
        var foreign: [ForeignVerdict] = []
    }

    private func carryOut(_ action: Replica.Action, _ news: inout News) {
        switch action {
        case .store(let request):
            if self.followerLag.wantsMark { self.markLag(request) }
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
        // What a start reads again has had its effects; what is to be done follows from the state.
        let session = self.context.machine.session
        let applied: (entry: LogEntry, result: CommandResult)?
        do {
            applied = try self.context.machine.apply(entry, effects: &self.current.effects)
        } catch {
            return self.cannotRead(entry, error)
        }
        self.observer?.applied(entry, applied?.result, by: self)
        if session == .none { self.current.effects.removeAll(keepingCapacity: true) }
        if let applied, Repairs.isPlanned(after: applied.entry.command.action) {
            self.bodies.repairs.planSoon()
        }
        if case .admin(let admin)? = applied?.entry.command.action, admin.verb == .retry {
            self.context.taker?.lookAnew()
        }
        defer { if let applied { self.comparison.look(at: applied.entry.command) } }
        self.current.endedRecipients.removeAll(keepingCapacity: true)
        if let applied, let origin = applied.entry.command.origin, origin.session == session,
            let waiter = self.waiters.remove(origin.sequence)
        {
            self.settle(waiter, applied.result, SystemClock.bootTime(), &news)
        } else {
            self.actOnEffects(&news)
        }
        if let applied, !self.current.endedRecipients.isEmpty {
            self.tell(self.current.endedRecipients, endedBy: applied.entry.command)
        }
        if self.phase == .opening || self.isReopening,
            let result = self.context.machine.takeOpening()
        {
            self.sessionOpened(result)
        }
        if session != .none, self.context.machine.session == .none { self.sessionClosed() }
    }

    /// A leader of a later version has written it. Nothing may be skipped, so nothing more is
    /// applied here: the process ends, with what to do about it.
    private func cannotRead(_ entry: Entry, _ error: CodecError) {
        self.hasFailed = true
        self.logger.critical(
            "a committed command cannot be read",
            metadata: ["index": "\(entry.index)", "error": "\(error)"])
        self.fault(.unknownFormat(file: "Entry \(entry.index) of the log"))
    }

    /// A verdict for a session on another loop.
    struct ForeignVerdict: Sendable {
        var body: NIOLoopBound<IncomingBody>
        var loop: any EventLoop
        var verdict: IntakeVerdict
    }

    /// Hands out the verdicts of other loops, then the leases: a lease must not be attempted
    /// before its 250 has been written, so the leases take the way over those loops.
    func deliverVerdicts(_ foreign: [ForeignVerdict], _ work: [LeasedWork]) {
        guard let taker = self.context.taker else {
            unreachable("a node is started without a taker")
        }
        if self.options.isSeveral { self.connectionQuota.request(work) }
        guard !foreign.isEmpty else {
            if !work.isEmpty { taker.take(work) }
            return
        }
        var byLoop: [[ForeignVerdict]] = []
        for verdict in foreign {
            if let place = byLoop.firstIndex(where: { $0[0].loop === verdict.loop }) {
                byLoop[place].append(verdict)
            } else {
                byLoop.append([verdict])
            }
        }
        let done = byLoop.map { group in
            group[0].loop.submit {
                for one in group { one.body.value.decide(one.verdict) }
            }
        }
        guard !work.isEmpty else { return }
        let cancels = self.withheld.cancelCount
        let recalls = self.recalls.mark
        EventLoopFuture.andAllComplete(done, on: self.loop).whenComplete { _ in
            let work = cancels == self.withheld.cancelCount ? work : self.exceptWithheld(work)
            if !work.isEmpty { taker.take(work) }
            // Asked back before Delivery had them.
            if recalls == nil || recalls != self.recalls.mark { self.recalls.ask() }
        }
    }

    /// A session may have told its client no while the verdict came to it. Then the Cancel is under
    /// way, or has ended the lease already.
    private func exceptWithheld(_ work: [LeasedWork]) -> [LeasedWork] {
        work.filter { item in
            guard case .delivery(let delivery) = item else { return true }
            if self.withheld.withholds(delivery.id) { return false }
            return self.context.machine.queue.holder(of: delivery.id) == delivery.session
        }
    }

    /// Tells who waits for an entry, and collects the leases that it brought this node.
    func settle(
        _ waiter: Waiter, _ result: CommandResult, _ now: Instant, _ news: inout News
    ) {
        switch waiter.purpose {
        case .submission(let submission, let body, let queueID):
            let verdict: IntakeVerdict
            if case .enqueued = result {
                verdict = .accepted(queueID)
                self.rates.accepted.add()
                if let body, self.options.delivers { self.bodies.recent.insert(queueID, body) }
            } else {
                // Not a fault: the session was closed meanwhile, or a holder is a member no more.
                self.logger.notice(
                    "a message is refused by the queue",
                    metadata: ["id": "\(queueID.text)", "result": "\(result)"])
                verdict = .refused(.unavailable)
            }
            if let bound = submission.body, let loop = submission.loop {
                if loop === self.loop {
                    bound.value.decide(verdict)
                } else {
                    news.foreign.append(
                        ForeignVerdict(body: bound, loop: loop, verdict: verdict))
                }
            }
            self.metrics.committed(in: now - waiter.proposedAt)
        // Its Cancel is under way, and decides.
        case .givenUp: break
        case .cancel(let queueID): self.handOutWithheld(queueID, &news.work)
        case .answer(let callback): callback(result)
        case .nothing: break
        }
        self.actOnEffects(&news)
    }

    /// The Cancel has its result: what is still leased here goes on, it had begun before.
    private func handOutWithheld(_ queueID: QueueID, _ work: inout [LeasedWork]) {
        for delivery in self.withheld.end(queueID)
        where self.context.machine.queue.holder(of: delivery) == self.context.machine.session {
            if let leased = self.leasedDelivery(delivery) { work.append(.delivery(leased)) }
            if self.context.machine.queue.isAsked(delivery) { self.recalls.want() }
        }
    }

    /// A lease of the own session is there: to be attempted, unless a Cancel is under way.
    func handOut(_ delivery: DeliveryID, _ work: inout [LeasedWork]) {
        guard !self.withheld.withholds(delivery) else { return }
        if let leased = self.leasedDelivery(delivery) { work.append(.delivery(leased)) }
    }

    private func actOnEffects(_ news: inout News) {
        for effect in self.current.effects { self.act(on: effect, &news.work) }
    }

    /// What an applied entry asks this node to do.
    private func act(on effect: Effect, _ work: inout [LeasedWork]) {
        switch effect {
        case .leased(let delivery, let session):
            guard session == self.context.machine.session else { return }
            self.handOut(delivery, &work)
        case .reportLeased(let report, let session):
            guard session == self.context.machine.session else { return }
            if let leased = self.leasedReport(report) { work.append(.report(leased)) }
        case .messageFinished(let queueID):
            self.bodies.recent.remove(queueID)
            self.storage.hintEnded(queueID)
            self.bodies.repairs.ended(queueID)
        case .possibleDuplicates(let cause, let count): self.metrics.duplicates(cause, count)
        case .recipientsFailed(_, let count): self.rates.bounced.add(Int(count))
        case .askedBack(let delivery, let session):
            self.recalls.asked(delivery, isOwn: session == self.context.machine.session)
        case .doneAsAsked(let delivery): self.recalls.done(delivery)
        case .ended(let ended): self.current.endedRecipients.append(ended)
        case .sessionOpened, .sessionClosed, .leaseEnded: break
        }
    }

    /// An answer to a command that never reached the log.
    func answer(_ purpose: Purpose, _ result: CommandResult) {
        switch purpose {
        case .submission(let submission, _, _):
            if let bound = submission.body, let loop = submission.loop {
                loop.execute { bound.value.decide(.refused(.unavailable)) }
            }
        case .answer(let callback): callback(result)
        case .givenUp, .cancel, .nothing: break
        }
    }
}
