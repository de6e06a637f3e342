// MailServers.swift - the mail servers of others: what they say, and what they keep.
//
// Faults    they defer, refuse, stall before and behind the final dot, lose connections, and drop
//           them behind the dot with or without the message.

import Primitives
import SMTP

final class MailServers {
    enum Mode: CaseIterable {
        case accepts, defers, refuses, stalls, losesContent, dropsBehindDot, stallsBehindDot
        case defersBehindDot
        case fails, mixes, failsBehindDot
    }

    struct Answer {
        var isStored: Bool
        /// Nil: the connection is lost without a word.
        var reply: Reply?
        var wait: Duration
    }

    private let world: World
    private var modes: [Mode]
    private var isHealed = false
    /// If set, every content takes so long.
    var contentTime: Duration?
    /// If set, these providers answer for the recipients that they know.
    var providers: Providers?
    /// The host of `route` refuses every node's connections.
    var isRouteDown = false {
        didSet { self.world.note("\(Self.route) is \(self.isRouteDown ? "down" : "up")") }
    }

    init(_ world: World, count: Int) {
        self.world = world
        self.modes = [Mode](repeating: .accepts, count: count)
    }

    /// The colon makes this destination the next host of a route.
    static let route = "smtp:hub:25"

    static func destination(_ place: Int) -> String { "d\(place)" }
    var count: Int { self.modes.count }

    /// From now on they have faults.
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

    private func mode(_ destination: String) -> Mode {
        if destination == Self.route { return self.isRouteDown ? .refuses : .accepts }
        let place = Int(destination.dropFirst()) ?? 0
        return self.modes.indices.contains(place) ? self.modes[place] : .accepts
    }

    func refuses(_ destination: String) -> Bool { self.mode(destination) == .refuses }

    func recipient(_ destination: String) -> Reply {
        let good = Reply(250, EnhancedCode(2, 1, 5), "ok")
        let later = Reply(450, EnhancedCode(4, 2, 0), "later")
        let unknown = Reply(550, EnhancedCode(5, 1, 1), "unknown")
        switch self.mode(destination) {
        case .defers: return later
        case .fails: return unknown
        case .mixes: return self.world.pick([good, later, unknown])
        case .accepts, .refuses, .stalls, .losesContent, .dropsBehindDot, .stallsBehindDot,
            .defersBehindDot, .failsBehindDot:
            return good
        }
    }

    /// How long the content takes, and whether the connection is lost before the dot.
    func content(_ destination: String) -> (time: Duration, isLost: Bool) {
        if let contentTime { return (contentTime, false) }
        let world = self.world
        switch self.mode(destination) {
        case .stalls: return (world.draw(.milliseconds(500), .seconds(20)), world.chance(200))
        case .losesContent: return (world.draw(.milliseconds(1), .milliseconds(500)), true)
        case .accepts, .defers, .fails, .mixes, .refuses, .dropsBehindDot, .stallsBehindDot,
            .defersBehindDot, .failsBehindDot:
            return (world.draw(.milliseconds(1), .milliseconds(50)), false)
        }
    }

    /// From the write of the final dot to its arrival.
    func dotDelay() -> Duration {
        if !self.isHealed, self.world.chance(30) {
            return self.world.draw(.milliseconds(100), .seconds(2))
        }
        return self.world.draw(.milliseconds(1), .milliseconds(100))
    }

    func verdict(_ destination: String) -> Answer {
        let wait = self.world.draw(.milliseconds(1), .milliseconds(60))
        let good = Reply(250, EnhancedCode(2, 0, 0), "taken")
        switch self.mode(destination) {
        case .dropsBehindDot:
            return Answer(isStored: self.world.chance(500), reply: nil, wait: wait)
        case .stallsBehindDot:
            let stall = self.world.draw(.milliseconds(500), .seconds(15))
            return Answer(isStored: true, reply: good, wait: stall)
        case .defersBehindDot:
            let reply = Reply(451, EnhancedCode(4, 3, 0), "later")
            return Answer(isStored: false, reply: reply, wait: wait)
        case .failsBehindDot:
            let reply = Reply(554, EnhancedCode(5, 7, 1), "no")
            return Answer(isStored: false, reply: reply, wait: wait)
        case .accepts, .defers, .fails, .mixes, .refuses, .stalls, .losesContent:
            return Answer(isStored: true, reply: good, wait: wait)
        }
    }
}
