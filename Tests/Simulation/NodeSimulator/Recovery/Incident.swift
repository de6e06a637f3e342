// Incident.swift - one fault that strikes a busy cluster, and ends after a while.
//
// See       RecoveryRun.swift, which measures the cluster before and after its incidents.

import MailQueue
import Primitives
import QueueModel
import SMTP

package enum Incident: String, CaseIterable, Sendable {
    /// A node's process is paused, with or without its clock, or the node loses its peers.
    case pause, freeze, isolate
    /// All nodes are stopped and started, one after the other.
    case rollingRestart
    /// A node's process is killed, or its machine loses power.
    case kill, vanish
    case sickness
    /// The host refuses connections, or does not answer them.
    case hostDown, hostSilent
    /// The host greets one connection with 421, or all of them.
    case busyOnce, busy
    /// The host allows two connections, and says so.
    case connectionLimit
    case deferrals, lostVerdicts

    /// Such an incident of up to 25 s must not cause a duplicate. The manual promises only 20 s,
    /// because real nodes need longer to return.
    var isHarmless: Bool {
        [.pause, .freeze, .isolate, .rollingRestart, .hostDown, .hostSilent, .busyOnce, .busy]
            .contains(self)
    }
}

/// Carries out incidents, and checks how soon a failed node loses its leases.
struct Incidents {
    /// These are the times of Docs/Guides/HowItWorks.md, without the new attempt.
    private static let takeoverAfterKill = Duration.milliseconds(6300)
    private static let takeoverAfterSilence = Duration.milliseconds(34_500)
    /// The others may have to elect a leader first.
    private static let electionTime = Duration.milliseconds(500)
    private static let unavailable = Reply(421, EnhancedCode(4, 3, 2), "Service not available")

    let run: SimulationRun
    let truth: Truth
    let servers: MailServers

    private var world: World { self.truth.world }

    private func wait(_ time: Duration) { _ = self.run.run(self.world, for: time) { false } }

    /// Returns when the incident is over.
    func strike(_ incident: Incident) {
        let time = self.world.draw(.seconds(5), .seconds(25))
        let leader = self.world.chance(500) ? self.truth.nodes.first(where: \.leads) : nil
        let node = leader ?? self.world.pick(self.truth.nodes)
        self.world.note("\(incident) at \(node.name) for \(time)")
        switch incident {
        case .pause: node.pause(for: time)
        case .freeze: node.pause(for: time, withClock: true)
        case .isolate: self.truth.cutOff([node], for: time)
        case .rollingRestart: return self.restartAll()
        case .kill, .vanish: return self.end(node, isKilled: incident == .kill)
        case .sickness: self.world.set(self.world.pick(Sickness.mixable), of: node)
        case .hostDown: self.servers.reception = .refused
        case .hostSilent: self.servers.reception = .dropped
        case .busyOnce, .busy, .connectionLimit, .deferrals, .lostVerdicts:
            return self.trouble(incident, for: time)
        }
        self.wait(time)
        self.world.set(nil, of: node)
        node.start()
        self.servers.reception = .accepted
    }

    private func restartAll() {
        for node in self.truth.nodes {
            self.run.wait(self.truth, 10, "\(node.name) does not stop") {
                node.stop()
                return node.state == .off
            }
            node.start()
            self.run.wait(self.truth, 10, "\(node.name) does not start") { node.state == .ready }
        }
    }

    private func end(_ node: SimulatedNode, isKilled: Bool) {
        // Only a node that has a link to the failed one learns that its process has ended.
        self.wait(.seconds(10))
        let session = self.truth.queue.roster.session(of: node.name) ?? .none
        let election = node.leads ? Self.electionTime : .zero
        if isKilled { node.kill() } else { node.losePower() }
        self.wait(isKilled ? Self.takeoverAfterKill + election : Self.takeoverAfterSilence)
        self.truth.check(
            21,
            self.truth.nodes.count < 3 || self.truth.queue.leases(of: session).isEmpty,
            "\(node.name) keeps its leases for too long")
        node.start()
    }

    private func trouble(_ incident: Incident, for time: Duration) {
        let usual = self.servers.script
        var refusals = 0
        self.servers.script = { stage, session in
            switch (incident, stage) {
            case (.busyOnce, .greeting) where refusals == 0, (.busy, .greeting):
                refusals += 1
                return .init(reply: Self.unavailable)
            case (.connectionLimit, .greeting) where self.truth.connections.count > 2:
                return .init(reply: Reply(421, EnhancedCode(4, 7, 0), "Too many connections"))
            case (.deferrals, .recipient):
                return .init(reply: Reply(451, EnhancedCode(4, 3, 0), "Local problem"))
            case (.lostVerdicts, .verdict): return .init(storesSilently: true)
            case _: return usual(stage, session)
            }
        }
        // A host that restarts loses its connections too.
        if incident == .busyOnce || incident == .busy {
            for session in self.truth.connections { session.closeAfterTransaction() }
        }
        self.wait(time)
        self.servers.script = usual
    }
}
