// Drill.swift - a scene in the calm after a seed's faults, in which progress can be demanded.

import Cluster
import MailQueue
import Primitives
import QueueModel
import Replication

package enum Drill: Equatable, Sendable {
    case sickness(Sickness)
    case backlog, stops, outage

    /// Three seeds in four have a drill.
    init?(seed: UInt64) {
        let all = Sickness.allCases
        switch seed % 4 {
        case 1: self = .sickness(all[Int(seed / 4 % UInt64(all.count))])
        case 2: self = .stops
        case 3: self = .backlog
        case _: return nil
        }
    }

    package init?(name: String) {
        let named: [String: Self] = ["backlog": .backlog, "stops": .stops, "outage": .outage]
        guard let drill = named[name] ?? Sickness(rawValue: name).map(Self.sickness) else {
            return nil
        }
        self = drill
    }
}

extension SimulationRun {
    func run(_ drill: Drill, _ truth: Truth, _ servers: MailServers) {
        self.wait(truth, 10, "the cluster does not get whole") {
            let hasLevel = truth.queue.level == FeatureLevel.newest
            if !hasLevel {
                truth.nodes[0].onLoop { $0.carryOut(ClusterChange(.finalize, node: nil)) }
            }
            return hasLevel && truth.membersAreRight
                && truth.queue.roster.memberViews.allSatisfy {
                    $0.desired == .none && !$0.isDraining
                }
        }
        _ = self.run(truth.world, for: Self.calmTime) { false }
        switch drill {
        case .sickness(let sickness): self.drillSickness(sickness, truth, servers)
        case .backlog: self.drillBacklog(truth, servers)
        case .stops: self.drillStops(truth, servers)
        case .outage: self.drillOutage(truth, servers)
        }
    }
}
