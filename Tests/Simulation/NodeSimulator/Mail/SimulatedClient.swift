// SimulatedClient.swift - sends one message after the other, each until it is taken or given up.
//
// Faults    it loses its patience, and knows then as little of its message as when the node ends.
//           Some of its connections are reset before the 250. Each try has the same bytes.
// Repeats   it also sends some messages again on purpose, after their 250.

import MailQueue
import Networking
import Primitives
import QueueModel
import SMTP

/// Touched by whoever has the timeline's turn.
final class SimulatedClient {
    private static let triesMax = 8
    static let timeout = Duration.seconds(20)
    private let world: World
    private let truth: Truth
    private let nodes: [SimulatedNode]
    private let servers: MailServers
    private let interval: Duration
    /// Its mail has no times, account or fingerprint, and it repeats nothing on purpose.
    private let isPlain: Bool
    private var current: ClientMessage?
    /// How often the current message was tried.
    private var tries = 0
    private var lastTry = 0
    /// The try whose answer counts; nil: none is under way.
    private var awaited: Int?
    private var isQuiet = false
    /// It has found itself quiet, and plans nothing more.
    private var hasStopped = false

    /// - Parameter interval: the usual time between two messages.
    init(
        _ truth: Truth, _ nodes: [SimulatedNode], _ servers: MailServers, interval: Duration,
        isPlain: Bool = false
    ) {
        self.world = truth.world
        self.truth = truth
        self.nodes = nodes
        self.servers = servers
        self.interval = interval
        self.isPlain = isPlain
    }

    var isIdle: Bool { self.current == nil }

    /// No new message is begun.
    func quiet() { self.isQuiet = true }

    func resume() {
        self.isQuiet = false
        if self.hasStopped { self.begin() }
        self.hasStopped = false
    }

    func begin() {
        let wait = self.world.magnitude(self.interval.scaled(permille: 250), self.interval * 4)
        self.world.timeline.plan(in: wait) {
            self.hasStopped = self.isQuiet
            guard !self.isQuiet else { return }
            let bytes = self.world.mail.next()
            self.current = ClientMessage(
                bytes: bytes, content: MailLedger.key(of: bytes), envelope: self.envelope(),
                isRecognizable: !self.isPlain && self.world.chance(800))
            self.tries = 0
            self.send()
        }
    }

    private func envelope() -> Envelope {
        let count = self.world.chance(700) ? 1 : 1 + self.world.generator.below(4)
        let destinations = (0...count).map { _ in
            MailServers.destination(self.world.generator.below(self.servers.count))
        }
        let recipients = (1...count).map { Recipient(address: "r\($0)@\(destinations[$0])") }
        let sender = self.world.chance(100) ? "" : "client@\(destinations[0])"
        var envelope = Envelope(sender: sender, recipients: recipients)
        guard !self.isPlain else { return envelope }
        if self.truth.scenario.hasTimes {
            self.addTimes(to: &envelope)
        }
        self.addAccount(to: &envelope)
        if self.truth.scenario.hasErasures, self.world.chance(700) {
            envelope.facts[number: .keepsContent] = 1
        }
        // Without a throw of the dice, so that the other draws of a seed stay as they are.
        if count.isMultiple(of: 2) { envelope.facts.streamMark = .bulk }
        return envelope
    }

    private func addAccount(to envelope: inout Envelope) {
        let accounts = Truth.accountNames.compactMap {
            self.truth.queue.records.activeAccount(named: $0)
        }
        guard !accounts.isEmpty, self.world.chance(300) else { return }
        let account = self.world.pick(accounts)
        envelope.facts.account = account.id
    }

    /// Short enough to fall into attempts, elections and outages.
    private func addTimes(to envelope: inout Envelope) {
        if self.world.chance(300) {
            let ahead = self.world.magnitude(.milliseconds(10), .seconds(40))
            envelope.setTiming(sendAt: SystemClock.wallTime() + ahead)
        }
        if self.world.chance(300) {
            envelope.setTiming(expiresIn: self.world.magnitude(.milliseconds(20), .seconds(20)))
        }
    }

    private func send() {
        guard var message = self.current else { return }
        guard self.tries < Self.triesMax else {
            self.current = nil
            return self.begin()
        }
        self.tries += 1
        self.lastTry += 1
        let this = self.lastTry
        self.awaited = this
        let hasFaults = !self.truth.scenario.means.isEmpty
        message.losesReply = message.isRecognizable && hasFaults && self.world.chance(30)
        let isSent = self.world.pick(self.nodes).send(message) { self.answered($0, this) }
        if !isSent { return self.answered(.refused, this) }
        self.world.timeline.plan(in: Self.timeout) { self.answered(.cut, this) }
    }

    /// - Parameter number: of the try.
    private func answered(_ answer: SimulatedTransaction.Answer, _ number: Int) {
        guard let message = self.current, self.awaited == number else { return }
        self.awaited = nil
        switch answer {
        case .accepted where message.isRecognizable && !self.isQuiet && self.world.chance(100):
            self.truth.repeats.deliberate[message.content, default: 0] += 1
            self.truth.count(.deliberate)
            self.tries = 0
        case .accepted:
            self.current = nil
            return self.begin()
        case .refused: break
        case .cut: self.truth.excused.insert(message.content)
        }
        self.world.timeline.plan(in: self.world.magnitude(.milliseconds(50), .seconds(2))) {
            self.send()
        }
    }
}
