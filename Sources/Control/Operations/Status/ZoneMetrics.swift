// ZoneMetrics.swift - gauges for each zone, as this node sees it.

import API
import Cluster
import Synchronization

final class ZoneMetrics: Sendable {
    private let nodes = Mutex(GaugeFamily(label: "posthouse_zone_nodes", by: "zone", "state"))
    private let own = Mutex(GaugeFamily(label: "posthouse_zone_info", by: "zone"))

    func record(_ status: ClusterStatus) {
        let away = Set(status.nodes.filter { $0.state == .unreachable }.map(\.name))
        var (nodes, own) = ([[String]: Double](), [[String]: Double]())
        for zone in status.zones ?? [] {
            let count = zone.nodes.count(where: away.contains)
            nodes[[zone.name, "unreachable"]] = Double(count)
            nodes[[zone.name, "reachable"]] = Double(zone.nodes.count - count)
            if zone.nodes.contains(status.node) { own[[zone.name]] = 1 }
        }
        self.nodes.withLock { $0.record(nodes) }
        self.own.withLock { $0.record(own) }
    }
}
