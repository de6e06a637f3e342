// SimulatedDelivery.swift - the way out of one process: leased work, attempts, outcomes.
//
// Order     as Delivery's: connect, body, recipients, content, the guarded final dot, the reply.
// Takes     leases; the answers of MailServers.
// Gives     outcomes, releases and reports, by DeliveryLeases.

import Cluster
import MailQueue
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP

/// One transaction with a server.
final class SimulatedAttempt {
    let delivery: LeasedDelivery
    var body: MessageBody?
    var verdicts: [(index: UInt16, verdict: Verdict)] = []
    /// Recipients that the server has taken.
    var taken: [UInt16] = []
    var isOver = false
    /// The final dot is written.
    var isBehindDot = false
    /// The connection is cut, or the process has ended; nil: neither.
    var cutAt: Instant?
    /// These three are set in a run with providers.
    var egress: SimulatedEgress?
    var begunAt = Instant.zero
    var facts = Facts<AttemptFact>()

    init(_ delivery: LeasedDelivery) { self.delivery = delivery }

    var destination: String { self.delivery.destination }
    var path: MailPath {
        MailPath(destination: self.destination, pool: self.delivery.throttling.pool)
    }
    var opinion: SecondOpinion { self.delivery.throttling.opinion }
}

/// `@unchecked Sendable`: confined to the loop of the node's process.
final class SimulatedDelivery: LeaseConsumer, @unchecked Sendable {
    /// What the kernel of a process that has ended still sends.
    static let lastWords = Duration.milliseconds(50)
    private static let connectionLost = Reply(451, EnhancedCode(4, 4, 2), "the connection was lost")
    private let leases: DeliveryLeases
    private let loop: VirtualLoop
    private let world: World
    private let truth: Truth
    private let servers: MailServers
    private let connections: Int
    private var waiting: [LeasedDelivery] = []
    private(set) var running: [SimulatedAttempt] = []
    /// Destinations of waiting work without a connection and without a share, and since when.
    private var shareless: [(destination: String, since: Instant)] = []
    private var isStopping = false
    /// Deliveries whose attempts ended without an outcome.
    private var interrupted: [LeasedDelivery] = []
    /// The first lease of each session of this process.
    private var samples: [LeasedDelivery] = []
    /// Set in a run with providers.
    var judged: JudgedDelivery? { didSet { self.throttleLater() } }

    /// - Parameter connections: at once.
    init(
        _ leases: DeliveryLeases, _ loop: VirtualLoop, _ truth: Truth, _ servers: MailServers,
        connections: Int
    ) {
        self.leases = leases
        self.loop = loop
        self.world = truth.world
        self.truth = truth
        self.servers = servers
        self.connections = connections
        leases.attach(self)
        self.tickLater()
    }

    private var name: String { self.loop.process.name }

    private func later(_ time: Duration, _ body: @escaping () -> Void) {
        self.world.timeline.plan(in: time, of: self.loop.process, body)
    }

    private func later(_ least: Int, _ most: Int, _ body: @escaping () -> Void) {
        self.later(self.world.draw(.milliseconds(least), .milliseconds(most)), body)
    }

    // MARK: Leases.

    func deliver(_ work: [LeasedWork]) {
        for item in work {
            switch item {
            case .delivery(let delivery):
                self.waiting.append(delivery)
                if self.samples.last?.session != delivery.session {
                    // It stands for all leases of its session.
                    self.samples.append(delivery.with { $0.limit = nil })
                }
            case .report(let report): self.compose(report)
            }
        }
        if self.isStopping { self.giveBackWaiting { _ in true } }
        self.deferLate()
        self.pump()
    }

    /// An attempt on a stalled event loop may ask for its final dot at any time.
    var finishingSessions: [SessionID] { self.samples.filter(self.leases.mayFinish).map(\.session) }

    func recall(_ deliveries: [DeliveryID]) {
        self.giveBackWaiting { deliveries.contains($0.id) }
    }

    func flushHostCache() {}

    func sharesChanged() {
        self.judged?.refresh()
        self.later(0, 5) { self.pump() }
    }

    private func giveBackWaiting(_ isMeant: (LeasedDelivery) -> Bool) {
        let back = self.waiting.filter(isMeant)
        self.waiting.removeAll(where: isMeant)
        if !back.isEmpty { self.leases.giveBack(back) }
    }

    private func mayConnect(to destination: String) -> Bool {
        self.running.count < self.connections
            && self.running.count { $0.destination == destination }
                < self.leases.share(of: destination)
            && self.leases.takeConnection(to: destination)
    }

    private func pump() {
        guard !self.isStopping else { return }
        var place = 0
        while place < self.waiting.count {
            let delivery = self.waiting[place]
            switch self.leases.validity(of: delivery) {
            case .lapsed: return
            case .ended: self.waiting.remove(at: place)
            case .holds:
                guard self.judged?.isDue(delivery) != false,
                    self.mayConnect(to: delivery.destination)
                else {
                    place += 1
                    continue
                }
                self.waiting.remove(at: place)
                self.begin(SimulatedAttempt(delivery))
            }
        }
    }

    private func tickLater() {
        self.later(.seconds(1)) {
            self.judged?.tick(waiting: self.waiting)
            self.pump()
            self.releaseShareless()
            self.deferLate()
            self.tickLater()
        }
    }

    /// Starts the mail that has waited for a rate, and returns the mail that a pause stops.
    private func throttleLater() {
        self.later(.milliseconds(100)) {
            let stopped = self.waiting.filter { self.judged?.returnIfStopped($0) == true }.map(\.id)
            self.waiting.removeAll { stopped.contains($0.id) }
            self.pump()
            self.throttleLater()
        }
    }

    /// Leases for which there is no share go back after T.
    private func releaseShareless() {
        let now = self.world.timeline.now
        var names: [String] = []
        for delivery in self.waiting where !names.contains(delivery.destination) {
            let name = delivery.destination
            guard self.leases.share(of: name) == 0,
                !self.running.contains(where: { $0.destination == name })
            else { continue }
            names.append(name)
        }
        self.shareless.removeAll { !names.contains($0.destination) }
        for name in names where !self.shareless.contains(where: { $0.destination == name }) {
            self.shareless.append((name, now))
        }
        for (name, since) in self.shareless where now - since >= self.leases.sessionTimeout {
            self.giveBackWaiting { $0.destination == name }
        }
    }

    // MARK: The end.

    func cutConnections(sparesVerdicts: Bool) {
        self.later(0, 5) {
            for attempt in self.running where !sparesVerdicts || !attempt.isBehindDot {
                self.cut(attempt)
            }
        }
    }

    /// What has not begun goes back; the rest may end within `time`, then it is cut.
    func stop(within time: Duration, _ ended: @escaping () -> Void) {
        self.isStopping = true
        self.giveBackWaiting { _ in true }
        for attempt in self.running where attempt.body == nil { self.giveBack(attempt) }
        self.endIfDone(by: self.world.timeline.now + time, ended)
    }

    private func endIfDone(by deadline: Instant, _ ended: @escaping () -> Void) {
        if self.world.timeline.now >= deadline {
            for attempt in self.running { self.cut(attempt) }
        }
        guard !self.running.isEmpty else { return ended() }
        self.later(5, 20) { self.endIfDone(by: deadline, ended) }
    }

    /// A stalled event loop reports a broken connection late, when another session has the lease.
    private func deferLate() {
        let place = self.interrupted.firstIndex {
            self.leases.validity(of: $0) == .ended && self.truth.queue.holder(of: $0.id) != nil
        }
        guard !self.isStopping, let place else { return }
        let delivery = self.interrupted.remove(at: place)
        let verdict = Verdict(.deferred, Self.connectionLost)
        self.leases.settle(
            DeliveryOutcome(
                delivery: delivery.id, session: delivery.session, attempt: delivery.attempt,
                verdicts: delivery.recipients.map { ($0.index, verdict) }, endsLease: true))
    }

    private func cut(_ attempt: SimulatedAttempt) {
        self.interrupted.append(attempt.delivery)
        if attempt.isBehindDot {
            if self.end(attempt) { self.leases.abandon(attempt.delivery) }
        } else {
            self.giveBack(attempt)
        }
        attempt.cutAt = self.world.timeline.now
    }

    /// The process has ended; what its kernel held is gone soon.
    func processEnded() {
        for attempt in self.running {
            attempt.cutAt = self.world.timeline.now
            self.truth.connectionEnded(attempt.destination, of: self.name)
        }
        self.running = []
        self.waiting = []
    }

    private func end(_ attempt: SimulatedAttempt) -> Bool {
        guard !attempt.isOver, attempt.cutAt == nil else { return false }
        attempt.isOver = true
        attempt.egress?.end(attempt)
        self.running.removeAll { $0 === attempt }
        self.leases.returnConnection(to: attempt.destination)
        self.truth.connectionEnded(attempt.destination, of: self.name)
        return true
    }

    private func giveBack(_ attempt: SimulatedAttempt) {
        guard self.end(attempt) else { return }
        self.leases.giveBack([attempt.delivery])
        self.pump()
    }

    private func settle(_ attempt: SimulatedAttempt) {
        guard self.end(attempt) else { return }
        var outcome = DeliveryOutcome(
            delivery: attempt.delivery.id, session: attempt.delivery.session,
            attempt: attempt.delivery.attempt, verdicts: attempt.verdicts, endsLease: true)
        outcome.facts = attempt.facts
        // A recipient may have a transaction of its own, and then has an outcome of its own.
        if outcome.verdicts.count > 1, outcome.verdicts[0].verdict.kind == .delivered {
            var first = outcome
            first.verdicts = [outcome.verdicts.removeFirst()]
            first.endsLease = false
            self.leases.settle(first)
        }
        self.leases.settle(outcome)
        self.pump()
    }
}

// MARK: No connection. The rules are those of Delivery/Outliers.

extension SimulatedDelivery {
    private static let stallTime = Duration.seconds(4)
    private static let connectTimeout = Duration.seconds(30)

    private func failure(at destination: String) -> PathFailure? {
        self.world.sicknesses[self.name]?.failure
            ?? (self.servers.refuses(destination) ? Sickness.portRefused.failure : nil)
    }

    func run(_ probe: PathProbe) {
        let failures = probe.targets.compactMap { self.failure(at: $0.destination) }
        let failure = failures.count == probe.targets.count ? failures.first : nil
        self.later(failure?.isStall == true ? Self.stallTime * 2 : .milliseconds(50)) {
            if let report = probe.report(of: failure) { self.leases.report(report) }
        }
    }

    private func stall(_ attempt: SimulatedAttempt, _ failure: PathFailure) {
        let isFirst = attempt.opinion.isWanted && !attempt.opinion.hasStalledElsewhere
        self.later(Self.stallTime) {
            guard !attempt.isOver, !attempt.opinion.isAlone else { return }
            self.leases.report(.failed(attempt.path, failure, of: nil))
            if isFirst { self.giveBackDestination(of: attempt) }
        }
        self.later(Self.connectTimeout) {
            if !attempt.isOver {
                self.suspend(attempt, PathFailure(failure.symptom, failure.reply))
            }
        }
    }

    private func fail(_ attempt: SimulatedAttempt, _ failure: PathFailure) {
        guard attempt.opinion.isWanted else { return self.suspend(attempt, failure) }
        self.leases.report(.failed(attempt.path, failure, of: nil))
        self.giveBackDestination(of: attempt)
    }

    private func suspend(_ attempt: SimulatedAttempt, _ failure: PathFailure) {
        if !attempt.opinion.isAlone { self.leases.report(.confirmed(attempt.path, failure)) }
        let reply = Reply(451, EnhancedCode(4, 4, 1), failure.reply)
        self.leases.suspend(destination: attempt.destination, reply: reply)
        self.giveBackDestination(of: attempt)
    }

    private func giveBackDestination(of attempt: SimulatedAttempt) {
        self.world.note("\(self.name) does not reach \(attempt.destination)")
        self.giveBackWaiting { $0.destination == attempt.destination }
        self.giveBack(attempt)
    }
}

// MARK: One attempt.

extension SimulatedDelivery {
    private func begin(_ attempt: SimulatedAttempt) {
        self.running.append(attempt)
        self.judged?.begin(attempt)
        self.truth.connectionBegan(attempt.destination, of: self.name)
        self.later(1, 60) {
            guard !attempt.isOver else { return }
            if let failure = self.failure(at: attempt.destination) {
                return failure.isStall ? self.stall(attempt, failure) : self.fail(attempt, failure)
            }
            self.leases.clearSuspension(destination: attempt.destination)
            // Half of the first attempts have the body in memory.
            if let body = attempt.delivery.body, self.world.chance(500) {
                return self.greet(attempt, body)
            }
            self.readBody(attempt)
        }
    }

    private func readBody(_ attempt: SimulatedAttempt) {
        self.leases.readBody(of: attempt.delivery.id.message, on: self.loop) { result in
            guard !attempt.isOver else { return }
            switch result {
            case .success(let body): self.greet(attempt, body)
            case .failure(.gone), .failure(.lost): self.giveBack(attempt)
            case .failure(.unavailable):
                let reply = Reply(451, EnhancedCode(4, 3, 0), "the message cannot be read now")
                let verdict = Verdict(.deferred, reply)
                attempt.verdicts = attempt.delivery.recipients.map { ($0.index, verdict) }
                self.settle(attempt)
            }
        }
    }

    private func greet(_ attempt: SimulatedAttempt, _ body: MessageBody) {
        guard !attempt.delivery.isPastLimit(at: SystemClock.wallTime()) else {
            attempt.verdicts = attempt.delivery.recipients.map {
                ($0.index, LeasedDelivery.pastLimit)
            }
            return self.settle(attempt)
        }
        attempt.body = body
        self.later(1, 40) {
            guard !attempt.isOver else { return }
            if let verdict = self.judged?.offer(attempt, waiting: self.waiting) {
                attempt.verdicts = attempt.delivery.recipients.map { ($0.index, verdict) }
                return self.settle(attempt)
            }
            for (index, _) in attempt.delivery.recipients {
                self.note(self.servers.recipient(attempt.destination), index, attempt)
            }
            if attempt.opinion.awaitsSuccess {
                let proof: ReachReport.Proof = attempt.taken.isEmpty ? .answered : .accepted
                self.leases.report(.reached(attempt.path, proof, seconds: 0))
            }
            guard !attempt.taken.isEmpty else { return self.settle(attempt) }
            let (time, isLost) = self.servers.content(attempt.destination)
            self.later(time) {
                guard !attempt.isOver else { return }
                if isLost { self.loseConnection(attempt) } else { self.approachDot(attempt) }
            }
        }
    }

    private func note(_ reply: Reply, _ index: UInt16, _ attempt: SimulatedAttempt) {
        switch reply.code / 100 {
        case 2: attempt.taken.append(index)
        case 4: attempt.verdicts.append((index, Verdict(.deferred, reply)))
        case _: attempt.verdicts.append((index, Verdict(.failed, reply)))
        }
    }

    private func loseConnection(_ attempt: SimulatedAttempt) {
        for index in attempt.taken {
            attempt.verdicts.append((index, Verdict(.deferred, Self.connectionLost)))
        }
        self.settle(attempt)
    }

    /// The look at the lease, and the write right behind it.
    private func approachDot(_ attempt: SimulatedAttempt) {
        guard self.leases.mayFinish(attempt.delivery) else { return self.giveBack(attempt) }
        self.truth.checkTime(ofDot: attempt.delivery.id)
        let limit = self.leases.dotGuard
        let checkedAt = self.world.timeline.now
        self.later(0, 1) {
            if !attempt.isOver { self.writeDot(attempt, limit, checkedAt) }
        }
    }

    /// - Parameter limit: how long it may be under way; nil: as long as it likes.
    private func writeDot(_ attempt: SimulatedAttempt, _ limit: Duration?, _ checkedAt: Instant) {
        attempt.isBehindDot = true
        let delay = self.servers.dotDelay()
        let now = self.world.timeline.now
        let time = min(delay, limit ?? delay)
        self.truth.dotWritten(
            attempt.delivery, by: self.name, until: now + time,
            isExcused: limit.map { now - checkedAt > $0 } ?? false)
        if let limit, delay > limit {
            // The kernel gives up what is not acknowledged in time.
            return self.later(limit) { self.loseConnection(attempt) }
        }
        self.world.timeline.plan(in: delay) {
            self.truth.dotGone(attempt.delivery.id, of: self.name)
            self.arrive(attempt)
        }
    }

    /// The server has the whole message, whatever has become of the process.
    private func arrive(_ attempt: SimulatedAttempt) {
        if let cutAt = attempt.cutAt, self.world.timeline.now > cutAt + Self.lastWords { return }
        let answer = self.servers.verdict(attempt.destination)
        if answer.isStored, let body = attempt.body {
            self.truth.arrived(
                attempt.delivery.id.message, body, attempt.taken, isSaid: answer.reply != nil)
        }
        guard attempt.cutAt == nil else { return }
        self.later(answer.wait) {
            guard !attempt.isOver else { return }
            guard let reply = answer.reply else { return self.loseConnection(attempt) }
            let kind: Verdict.Kind =
                switch reply.code / 100 {
                case 2: .delivered
                case 4: .deferred
                case _: .failed
                }
            for index in attempt.taken { attempt.verdicts.append((index, Verdict(kind, reply))) }
            self.settle(attempt)
        }
    }

    // MARK: Reports.

    private func compose(_ report: ReportWork) {
        let isForSender = report.content.kind == .sender
        let address = isForSender ? report.original.sender : "postmaster@d0"
        self.later(1, 30) {
            guard !address.isEmpty else { return self.leases.waiveReport(report.id) }
            let recipient = Recipient(address: address, notify: [.explicit, .never])
            self.leases.submitReport(
                report.id, envelope: Envelope(sender: "", recipients: [recipient]),
                destinations: [String(recipient.domain)],
                content: self.world.mail.next(mayBeLarge: false),
                head: { ByteBuffer(string: "Received: by relay.test id \($0.text)\r\n") })
        }
    }
}
