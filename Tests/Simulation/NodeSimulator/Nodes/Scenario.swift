// Scenario.swift - what one seed makes of the world: its size, its limits, its rates of faults.

import Cluster
package import Primitives
import Settings
import Storage

package struct Scenario {
    static let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i"] + (10...30).map { "n\($0)" }
    private static let port = 7650

    package var nodes = 3
    /// The first of them are seeds, and found the cluster; the others join.
    package var founders = 3
    /// False for a single node that has never run `init`.
    var isClustered = true
    /// By node, "" for none; empty in a seed without zones.
    var zones: [String] = []
    /// False: the nodes get their zones at restarts.
    var beginsWithZones = true
    package var destinations = 4
    package var clients = 4
    /// The usual time between two messages of one client.
    package var messageInterval = Duration.milliseconds(500)
    /// Connections that a node has at once, and to one destination in all.
    package var connections = 20
    package var connectionsPerDestination = 10
    var limitsPerDestination = 1
    /// The event loops over which a node spreads its providers.
    var deliveryLoops = 1
    /// Leases of a session.
    var credit: Int { 2 * self.connections }
    /// R.
    var copies: Int { self.founders / 2 + 1 }
    /// How long mail is tried, and when its sender hears of a delay; zero: never.
    package var expire = Duration.seconds(60)
    package var delayNotice = Duration.zero
    var retry: [Duration] = [.seconds(1), .seconds(2), .seconds(5), .seconds(10)]
    package var commitTimeout = Duration.seconds(10)
    /// T and H.
    package var sessionTime = Duration.seconds(4)
    package var holdDown = Duration.seconds(3)
    package var syncLatency = (least: Duration.microseconds(100), most: Duration.milliseconds(1))
    package var wireLatency = (
        least: Duration.microseconds(100), most: Duration.microseconds(500)
    )
    /// Clocks are up to this much too fast or too slow, in microseconds a second.
    package var driftMax = 40_000
    /// Operators drain, promote, demote and remove nodes.
    package var wantsNodes = false
    /// Mean time between two faults of a kind.
    package var means: [(fault: Fault, time: Duration)] = []
    var storage = StorageOptions(
        segmentBytes: StorageOptions.largeMailSegmentBytes, youngSegments: 2)
    var limits = NodeLimits()
    /// False: connections skip the cryptography (CNodeSimulator/plain_tls.c).
    var hasRealTLS = false
    /// Clients schedule mail, and give it time limits.
    var hasTimes = false
    /// See `RunOptions`.
    var hasErasures = false
    /// The nodes' states are compared after this many entries.
    var hashEvery: UInt64 = 8
    /// Changes the settings of every node.
    var adjust: (inout Settings) -> Void = { _ in }

    package init() {}

    /// Up to three voters and the rest workers, with the product's default settings.
    init(nodes: Int) {
        let (delivery, cluster) = (Settings().delivery, Settings.Cluster())
        self.nodes = nodes
        self.founders = min(3, nodes)
        self.connections = delivery.connections
        self.connectionsPerDestination = delivery.connectionsPerDestination
        self.retry = delivery.retry
        self.expire = delivery.expire
        self.commitTimeout = cluster.commitTimeout
        self.sessionTime = cluster.sessionTime
        self.holdDown = cluster.holdDown
        self.driftMax = 100
        self.hashEvery = 1024
    }

    /// Three voters and the rest workers, each with the same load; no faults.
    init(scale nodes: Int) {
        self.nodes = nodes
        self.clients = 20 * nodes
        self.messageInterval = .milliseconds(100)
        self.destinations = 8
        self.connections = 250
        self.connectionsPerDestination = 20 * nodes
        self.storage = StorageOptions(segmentBytes: 4 << 20, youngSegments: 2)
    }

    /// - Parameter faults: that may strike.
    package init(_ generator: inout Generator, faults: [Fault]) {
        func pick<T>(_ values: [T]) -> T { generator.pick(values) }
        self.nodes = pick([1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, pick([6, 7, 8, 9])])
        self.founders = min(self.nodes, 5, max(3, self.nodes - pick([0, 0, 1, 2])))
        self.messageInterval = .milliseconds(pick([150, 500, 1000, 1000, 3000, 3000]))
        self.connections = pick([1, 3, 10, 50])
        self.connectionsPerDestination = pick([3, 5, 20])
        self.commitTimeout = .milliseconds(pick([1000, 3000, 10_000]))
        self.sessionTime = .seconds(pick([2, 4, 4, 8]))
        self.holdDown = .seconds(pick([2, 2, 2, 0, 1, 3]))
        self.expire = .seconds(pick([20, 60]))
        self.delayNotice = .seconds(pick([0, 0, 3]))
        let sync = Duration.microseconds(pick([50, 500, 2000]))
        self.syncLatency = (sync, sync * pick([2, 10, 40]))
        let wire = Duration.microseconds(pick([20, 200, 2000]))
        self.wireLatency = (wire, wire * pick([2, 10, 30]))
        self.storage = StorageOptions(&generator)
        self.limits = NodeLimits(&generator)
        self.hasRealTLS = generator.chance(permille: 20)
        self.wantsNodes = !faults.isEmpty && generator.chance(permille: 300)
        // Some seeds have only a few kinds of fault: a restart hides what a node has got wrong.
        let kinds = Fault.allCases.count { !$0.isOfZones }
        let density = faults.count < kinds / 2 ? 1000 : pick([250, 400, 600])
        for fault in faults where self.nodes > 1 || !fault.isOfNetwork {
            let isThere = generator.chance(permille: fault == .ambush ? max(600, density) : density)
            let mean = Duration.milliseconds(pick([2000, 5000, 15_000, 30_000]))
            if isThere { self.means.append((fault, mean * fault.rarity)) }
        }
    }

    static func address(_ place: Int) -> String { "10.0.0.\(place + 1)" }

    /// - Parameter certificates: nil: of a node by itself.
    func settings(_ place: Int, _ certificates: ClusterCertificates?) -> Settings {
        let name = Self.names[place]
        var settings = Settings()
        settings.node.name = name
        settings.node.hostname = "relay.test"
        settings.node.data = "/\(name)"
        if !self.zones.isEmpty, self.beginsWithZones { settings.node.zone = self.zones[place] }
        settings.history.enabled = false
        // One node of a cluster scrubs its disk all the time.
        if place == 1 { settings.history.scrubWithin = .seconds(20) }
        settings.delivery.retry = self.retry
        settings.delivery.expire = self.expire
        settings.delivery.delayNotice = self.delayNotice
        settings.delivery.connections = self.connections
        settings.delivery.connectionsPerDestination = self.connectionsPerDestination
        settings.delivery.postmaster = "postmaster@\(MailServers.destination(0))"
        var route = Settings.Route()
        route.domains = [MailServers.routed]
        route.via.host = MailServers.routed
        settings.routes = [route]
        self.adjust(&settings)
        guard let certificates else { return settings }
        var cluster = Settings.Cluster()
        cluster.name = "simulation"
        func endpoint(_ place: Int) -> Endpoint {
            Endpoint(host: Self.address(place), port: Self.port)
        }
        cluster.seeds = (0..<self.founders).map {
            Settings.Seed(name: Self.names[$0], endpoint: endpoint($0))
        }
        cluster.listen = endpoint(place)
        cluster.copies = self.copies
        cluster.commitTimeout = self.commitTimeout
        cluster.sessionTime = self.sessionTime
        cluster.holdDown = self.holdDown
        certificates.use(for: name, in: &cluster)
        settings.cluster = cluster
        return settings
    }
}
