// MailServers.swift - the mail servers of others: their addresses, and what they answer.
//
// Each domain has one host, which speaks SMTP on port 25 of the simulated network. A host answers
// by its `Mode`, which changes at random while faults strike. A run can replace single answers
// with a `script`. For example, a script lets one connection be greeted with 421.
//
// See       HostSession.swift (the protocol); SimulatedNames.swift (the DNS).

import Primitives
import SMTP

final class MailServers {
    enum Mode: CaseIterable {
        case accepts, defers, refuses, stalls, losesContent, dropsBehindDot, stallsBehindDot
        case defersBehindDot
        case fails, mixes, failsBehindDot
    }

    enum Stage { case greeting, mail, recipient, data, verdict }

    struct Answer {
        /// The host closes the connection without a word if this is nil.
        var reply: Reply?
        var wait = Duration.zero
        /// The host keeps the message although it does not say so.
        var storesSilently = false

        static func usual(at stage: Stage, after wait: Duration = .zero) -> Answer {
            let code: UInt16 = stage == .greeting ? 220 : stage == .data ? 354 : 250
            return Answer(reply: Reply(code, nil, "ok"), wait: wait)
        }
    }

    /// What becomes of an attempt to connect.
    enum Reception { case accepted, refused, dropped }

    /// How one address of a host behaves, whatever the host's mode.
    enum Address {
        case answers, refuses, drops
        /// It accepts connections, and never greets.
        case mute
        case greets(after: Duration)
        /// It answers every recipient with 451.
        case defers
    }

    static let addressesMax = 8
    static let port = 25
    /// A route leads this domain's mail to a host of the same name.
    static let routed = "hub.example"

    let truth: Truth
    let loop: VirtualLoop
    private var modes: [Mode]
    private var isHealed = false
    /// The position of a domain is the last part of its host's address.
    private var domains: [String] = []
    /// If this is set, every host takes so long to answer `DATA`.
    var contentTime: Duration?
    /// The script returns nil to leave an answer to the host's mode.
    var script: (Stage, HostSession) -> Answer? = { _, _ in nil }
    /// Each domain also has the backup host `mx.backup.DOMAIN`.
    var hasBackups = false
    /// The hosts of these domains have several addresses. Any other host has one, which answers.
    var addresses: [String: [Address]] = [:]
    var whenDialled: (HostSession) -> Void = { _ in }
    var reception = Reception.accepted
    /// The host of `routed` refuses every node's connections.
    var isRouteDown = false {
        didSet { self.world.note("\(Self.routed) is \(self.isRouteDown ? "down" : "up")") }
    }

    /// - Parameter count: the number of destinations that have faults.
    init(_ truth: Truth, count: Int) {
        self.truth = truth
        self.loop = VirtualLoop(SimulatedProcess("hosts", truth.world.timeline))
        self.modes = [Mode](repeating: .accepts, count: count)
        truth.world.network.servers = self
        for place in 0..<count { _ = self.address(of: Self.destination(place)) }
    }

    private var world: World { self.truth.world }

    static func destination(_ place: Int) -> String { "d\(place).example" }
    var count: Int { self.modes.count }

    func address(of domain: String) -> IPAddress {
        if !self.domains.contains(domain) { self.domains.append(domain) }
        return IPAddress(v4: 0xC633_6400 + UInt32(self.domains.firstIndex(of: domain) ?? 0))
    }

    /// A host's addresses differ in their third part.
    func allAddresses(of domain: String) -> [IPAddress] {
        let last = UInt32(self.address(of: domain).bytes[3])
        return (0..<self.addresses[domain, default: [.answers]].count).map {
            IPAddress(v4: 0xC633_6400 + UInt32($0) << 8 + last)
        }
    }

    private func behaviour(in session: HostSession) -> Address {
        self.addresses[session.domain]?[Int(session.address.bytes[2]) - 0x64] ?? .answers
    }

    func domain(at address: IPAddress) -> String { self.domains[Int(address.bytes[3])] }

    /// From now on the hosts have faults.
    func begin() { for place in self.modes.indices { self.change(place) } }

    private func change(_ place: Int) {
        self.world.timeline.plan(in: self.world.magnitude(.seconds(1), .seconds(20))) {
            guard !self.isHealed else { return }
            self.modes[place] = self.world.chance(400) ? .accepts : self.world.pick(Mode.allCases)
            self.change(place)
        }
    }

    func heal() {
        self.isHealed = true
        for place in self.modes.indices { self.modes[place] = .accepts }
    }

    private func mode(_ domain: String) -> Mode {
        if domain == Self.routed { return self.isRouteDown ? .refuses : .accepts }
        return self.domains.prefix(self.count).firstIndex(of: domain).map { self.modes[$0] }
            ?? .accepts
    }

    func reception(of session: HostSession) -> Reception {
        let sickness = self.world.sicknesses[session.node]
        if sickness == .portDropped { return .dropped }
        if sickness == .portRefused || self.mode(session.domain) == .refuses { return .refused }
        switch self.behaviour(in: session) {
        case .refuses: return .refused
        case .drops: return .dropped
        case .answers, .mute, .greets, .defers: return self.reception
        }
    }

    /// Returns the time that a final dot spends on the way, beyond the network's latency.
    func dotDelay() -> Duration {
        if !self.isHealed, self.world.chance(30) {
            return self.world.draw(.milliseconds(100), .seconds(2))
        }
        return self.world.draw(.milliseconds(1), .milliseconds(100))
    }

    func answer(_ stage: Stage, in session: HostSession) -> Answer {
        if stage == .greeting, self.world.sicknesses[session.node] == .greetingLost {
            return Answer(reply: nil, wait: .seconds(600))
        }
        if let answer = self.script(stage, session) { return answer }
        switch (self.behaviour(in: session), stage) {
        case (.mute, .greeting): return Answer(reply: nil, wait: .seconds(3600))
        case (.greets(let delay), .greeting): return .usual(at: stage, after: delay)
        case (.defers, .recipient): return Answer(reply: Reply(451, EnhancedCode(4, 3, 0), "later"))
        case _: break
        }
        let mode = self.mode(session.domain)
        switch stage {
        case .greeting:
            return .usual(at: stage, after: self.world.draw(.milliseconds(1), .milliseconds(60)))
        case .mail: return .usual(at: stage)
        case .recipient: return Answer(reply: self.recipient(mode))
        case .data: return self.goAhead(mode)
        case .verdict: return self.verdict(mode)
        }
    }

    private func recipient(_ mode: Mode) -> Reply {
        let good = Reply(250, EnhancedCode(2, 1, 5), "ok")
        let later = Reply(450, EnhancedCode(4, 2, 0), "later")
        let unknown = Reply(550, EnhancedCode(5, 1, 1), "unknown")
        switch mode {
        case .defers: return later
        case .fails: return unknown
        case .mixes: return self.world.pick([good, later, unknown])
        case .accepts, .refuses, .stalls, .losesContent, .dropsBehindDot, .stallsBehindDot,
            .defersBehindDot, .failsBehindDot:
            return good
        }
    }

    private func goAhead(_ mode: Mode) -> Answer {
        if let contentTime { return .usual(at: .data, after: contentTime) }
        let world = self.world
        switch mode {
        case .stalls:
            let stall = world.draw(.milliseconds(500), .seconds(20))
            return world.chance(200) ? Answer(wait: stall) : .usual(at: .data, after: stall)
        case .losesContent: return Answer(wait: world.draw(.milliseconds(1), .milliseconds(500)))
        case .accepts, .defers, .fails, .mixes, .refuses, .dropsBehindDot, .stallsBehindDot,
            .defersBehindDot, .failsBehindDot:
            return .usual(at: .data, after: world.draw(.milliseconds(1), .milliseconds(50)))
        }
    }

    private func verdict(_ mode: Mode) -> Answer {
        let wait = self.world.draw(.milliseconds(1), .milliseconds(60))
        switch mode {
        case .dropsBehindDot: return Answer(wait: wait, storesSilently: self.world.chance(500))
        case .stallsBehindDot:
            return .usual(at: .verdict, after: self.world.draw(.milliseconds(500), .seconds(15)))
        case .defersBehindDot:
            return Answer(reply: Reply(451, EnhancedCode(4, 3, 0), "later"), wait: wait)
        case .failsBehindDot:
            return Answer(reply: Reply(554, EnhancedCode(5, 6, 0), "malformed"), wait: wait)
        case .accepts, .defers, .fails, .mixes, .refuses, .stalls, .losesContent:
            return .usual(at: .verdict, after: wait)
        }
    }
}
