// Scene.swift - a scripted run in which the times of pauses, probes and turns are checked.
//
// A scene needs minutes of a cluster's time, and its checks depend on the order of events. In
// virtual time it takes about a second, and each seed gives another order.
//
// See       PauseScenes.swift; HostScenes.swift; AddressScenes.swift.

import Primitives
import SMTP
import Settings

package enum Scene: String, CaseIterable, Sendable {
    case blocked, publishedWait, misconfiguredBackup, silentBackup, slowGreeting, freshMail
    case silentExchanger, silentSmartHost, deadDomain, deferringAddress, oneLiveAddress
    case slowSmartHost, mailBesideDeferral

    fileprivate func nodes(seed: UInt64) -> Int {
        switch self {
        case .blocked, .publishedWait, .slowGreeting, .freshMail: 3
        case .misconfiguredBackup, .silentBackup, .deferringAddress, .oneLiveAddress,
            .mailBesideDeferral:
            1
        case .silentExchanger, .silentSmartHost, .deadDomain, .slowSmartHost:
            seed.isMultiple(of: 3) ? 3 : 1
        }
    }
}

/// A stage has the cluster and the hosts of one scene, and records what the hosts see.
final class Stage {
    struct Step {
        var stage: MailServers.Stage
        var time: Instant
        var session: HostSession
    }

    static let domain = "firm.example"

    let truth: Truth
    let servers: MailServers
    private let run: SimulationRun
    private(set) var steps: [Step] = []
    private(set) var dials: [HostSession] = []
    /// The script returns nil for the usual answer.
    var script: (MailServers.Stage, HostSession) -> MailServers.Answer? = { _, _ in nil }
    private var sent = 0

    fileprivate init(_ run: SimulationRun, _ truth: Truth) {
        self.run = run
        self.truth = truth
        self.servers = run.start(truth)
        self.servers.whenDialled = { [unowned self] in self.dials.append($0) }
        self.servers.script = { [unowned self] stage, session in
            self.steps.append(Step(stage: stage, time: self.now, session: session))
            return self.script(stage, session)
        }
    }

    var world: World { self.truth.world }
    var now: Instant { self.world.timeline.now }

    func steps(_ stage: MailServers.Stage, after time: Instant = .zero) -> [Step] {
        self.steps.filter { $0.stage == stage && $0.time > time }
    }

    /// A client sends messages, 10 ms apart. Returns their recipients.
    @discardableResult
    func send(_ count: Int = 1, through entry: SimulatedNode? = nil) -> [String] {
        (0..<count).map { _ in
            self.sent += 1
            let recipient = "reader\(self.sent)@\(Self.domain)"
            let node = entry ?? self.world.pick(self.truth.nodes.filter { $0.state == .ready })
            SimulationRun.submit(Customer.honest[0], recipient, node, self.truth)
            self.wait(.milliseconds(10))
            return recipient
        }
    }

    func wait(_ time: Duration) { self.world.timeline.run(until: self.now + time) }

    func wait(for what: String, within time: Duration, until isTrue: () -> Bool) {
        self.expect(self.run.run(self.world, for: time, orUntil: isTrue), "no \(what) in \(time)")
    }

    func waitForArrival(of recipients: [String], within time: Duration) {
        self.wait(for: "arrival of \(recipients.count) messages", within: time) {
            self.arrivals(among: recipients) == recipients.count
        }
    }

    func arrivals(among recipients: [String]) -> Int {
        let wanted = Set(recipients)
        return self.truth.mail.count {
            $0.recipients[0].arrivals > 0 && wanted.contains($0.recipients[0].address)
        }
    }

    func expect(_ holds: Bool, _ text: @autoclosure () -> String) {
        if !holds { self.world.mail.violate(text()) }
    }
}

extension SimulationRun {
    func run(_ scene: Scene, in world: World) -> RunReport {
        var scenario = Scenario(nodes: scene.nodes(seed: self.seed))
        if scene == .blocked { scenario.adjust = Stage.pauseAfterBlock }
        if scene == .silentSmartHost || scene == .slowSmartHost {
            scenario.adjust = Stage.routeWithFallback
        }
        // With a single connection, the addresses can only be tried one after the other.
        if [.silentExchanger, .silentSmartHost, .deadDomain].contains(scene), self.seed % 3 == 2 {
            scenario.connectionsPerDestination = 1
        }
        let stage = Stage(self, Truth(world, scenario))
        switch scene {
        case .blocked: stage.playBlocked()
        case .publishedWait: stage.playPublishedWait()
        case .misconfiguredBackup: stage.playMisconfiguredBackup()
        case .silentBackup: stage.playSilentBackup()
        case .slowGreeting: stage.playSlowGreeting()
        case .freshMail: stage.playFreshMail()
        case .silentExchanger, .silentSmartHost: stage.playSilentHost()
        case .deadDomain: stage.playDeadDomain()
        case .deferringAddress: stage.playDeferringAddress()
        case .mailBesideDeferral: stage.playMailBesideDeferral()
        case .oneLiveAddress: stage.playOneLiveAddress()
        case .slowSmartHost: stage.playSlowSmartHost()
        }
        stage.expect(!stage.truth.mail.contains(where: \.isReport), "a message bounces")
        return self.end(stage.truth)
    }
}
