// Bottleneck.swift - what limits the cluster's rate, and whether another node would help.
//
// Takes     the load of each node; the provider for which most mail waits.
// Order     our own limits come first, since mail then waits for every provider.
// See       BottleneckMonitor; Docs/Reference/MailFlow.md#what-limits-the-rate.

import Cluster
import Primitives

struct Bottleneck: Equatable {
    enum Cause: String, CaseIterable {
        case nothing, leader, cpu, thread, disk, connections, accounts, addresses, providers
    }

    /// In percent.
    enum Limit {
        /// One node is at its limit.
        static let full = 85
        /// The mean of all nodes is. Work never spreads quite evenly.
        static let crowded = 75
        /// The mean to aim at when nodes are added, and when they are removed.
        static let afterGrowing = 60
        static let afterShrinking = 50
    }

    struct Node {
        var name: NodeName
        var isLeader = false
        var load = NodeLoad()
        /// Percent of `delivery.connections`.
        var connections = 0
        /// Recent messages from clients.
        var accepted = 0

        var work: Int { max(self.load.cpu, self.load.loop) }
    }

    /// Mail that could go now, but for a limit.
    struct Backlog {
        enum Reason: Equatable {
            /// The provider has refused mail, or is a route's next host.
            case provider
            case accountRates
            /// The operator has stated limits, which apply to the whole cluster.
            case statedLimits
            /// The limits for each source address; 0 if no address is known.
            case limits(addresses: Int)
        }
        var provider: String
        var deliveries: Int
        var reason: Reason
    }

    var cause = Cause.nothing
    var sentence = "nothing limits the rate"
    var remedy = "nothing"
    /// Above the present number if and only if another node would help by itself.
    var nodesWanted: Int

    /// - Parameters:
    ///   - nodes: those that work and have told their load.
    ///   - size: all nodes. While some are missing from `nodes`, none is called spare.
    init(_ nodes: [Node], of size: Int, backlog: Backlog?) {
        self.nodesWanted = size
        self.judge(nodes)
        guard self.cause == .nothing else { return }
        if let backlog { self.judge(backlog, size: size) }
        guard nodes.count == size, self.cause != .addresses else { return }
        let used = nodes.reduce(0) { $0 + max($1.work, $1.load.thread.percent, $1.connections) }
        self.nodesWanted = min(size, used / Limit.afterShrinking + 1)
    }

    private mutating func blame(_ cause: Cause, _ sentence: String, remedy: String) {
        self.cause = cause
        self.sentence = sentence
        self.remedy = remedy
    }

    private mutating func judge(_ nodes: [Node]) {
        guard let busiest = nodes.max(by: { $0.work < $1.work }) else { return }
        let work = nodes.reduce(0) { $0 + $1.work }
        let connections = nodes.reduce(0) { $0 + $1.connections }
        let accepted = nodes.reduce(0) { $0 + $1.accepted }
        if let leader = nodes.first(where: \.isLeader), leader.load.loop >= Limit.full,
            work - leader.work < Limit.crowded * (nodes.count - 1), 2 * leader.accepted <= accepted
        {
            self.blame(
                .leader,
                "the leader: the queue's thread on \(leader.name) is \(leader.load.loop)% busy",
                remedy: "another node would not help; give the voters more or faster cores, or "
                    + "split the mail between two clusters")
        } else if work >= Limit.crowded * nodes.count {
            self.blame(
                .cpu, "CPU: \(work / nodes.count)% is in use",
                remedy: "another node would help, or more cores")
            self.grow(for: work)
        } else if busiest.work >= Limit.full {
            self.blame(
                .cpu,
                "CPU: \(busiest.name) is \(busiest.work)% busy, while other nodes have spare "
                    + "capacity",
                remedy: "another node would not help; spread the clients' connections over the "
                    + "nodes, or give \(busiest.name) more cores")
        } else if let node = nodes.max(by: { $0.load.thread.percent < $1.load.thread.percent }),
            node.load.thread.percent >= Limit.full
        {
            self.blameThread(of: node, among: nodes)
        } else if let slow = nodes.first(where: { $0.load.disk >= Limit.full }) {
            self.blame(
                .disk, "disk: \(slow.name) waits for slow syncs \(slow.load.disk)% of the time",
                remedy: "another node would not help; use a faster disk, or more client "
                    + "connections, which share each sync")
        } else if connections >= Limit.full * nodes.count {
            self.blame(
                .connections,
                "connections: \(connections / nodes.count)% of delivery.connections are open",
                remedy: "another node would help, or raise delivery.connections")
            self.grow(for: connections)
        }
    }

    private mutating func blameThread(of node: Node, among nodes: [Node]) {
        let thread = node.load.thread
        let (title, alternative) =
            switch thread.job {
            case .connections:
                (
                    "a thread for SMTP connections",
                    "use faster cores, since a provider's or smart host's mail shares one thread"
                )
            case .bodies: ("the thread that reads bodies", "use a faster disk or faster cores")
            case .journal: ("the thread that writes the journal", "use faster cores")
            case .history: ("the thread that writes the history", "use faster cores")
            case .other: ("a helper thread", "use faster cores; top -H shows the thread")
            }
        let used = nodes.reduce(0) { $0 + $1.load.thread.percent }
        // Every node records all events, so a further node takes no history off the others.
        let wouldHelp = thread.job != .history && used >= Limit.crowded * nodes.count
        self.blame(
            .thread, "one thread: \(title) on \(node.name) is \(thread.percent)% busy",
            remedy: (wouldHelp ? "another node would help, or " : "another node would not help; ")
                + alternative)
        if wouldHelp { self.grow(for: used) }
    }

    private mutating func grow(for used: Int) {
        self.nodesWanted = max(self.nodesWanted + 1, (used - 1) / Limit.afterGrowing + 1)
    }

    private mutating func judge(_ backlog: Backlog, size: Int) {
        let count =
            backlog.deliveries == 1 ? "1 delivery waits" : "\(backlog.deliveries) deliveries wait"
        let waits = "\(count) for \(providerTitle(backlog.provider))"
        let why = "another node would not help; posthouse why \(shellWord(backlog.provider))"
        switch backlog.reason {
        case .provider: self.blame(.providers, "providers: \(waits)", remedy: why)
        case .accountRates: self.blame(.accounts, "accounts' rates: \(waits)", remedy: why)
        case .statedLimits:
            self.blame(
                .providers, "providers: \(waits), whose limits you have set for the whole cluster",
                remedy: why)
        case .limits(addresses: 0):
            let who = size == 1 ? "" : ", and all \(size) nodes count as one"
            self.blame(
                .addresses, "addresses: \(waits), whose limits apply to each address\(who)",
                remedy: "another node helps only if each node has its own public address, and "
                    + "knows it from delivery.public_address")
        case .limits(let addresses):
            self.blame(
                .addresses,
                "addresses: \(waits), whose limits apply to each address; "
                    + "its mail has \(addresses)",
                remedy: "add a node with its own public address, or an address to a [[pool]]")
        }
    }
}
