import Cluster
import Networking
import Testing

@testable import Operations

@Suite("What limits the rate")
struct BottleneckTests {
    /// The first leads.
    private func nodes(_ percents: Int...) -> [Bottleneck.Node] {
        percents.enumerated().map { number, percent in
            var node = Bottleneck.Node(name: "n\(number)", isLeader: number == 0, accepted: 100)
            node.load.loop = percent
            return node
        }
    }

    /// The cause, and the nodes that are wanted in the place of three.
    private func verdict(_ nodes: [Bottleneck.Node], _ reason: Bottleneck.Backlog.Reason? = nil)
        -> String
    {
        let backlog = reason.map {
            Bottleneck.Backlog(provider: "big", deliveries: 900, reason: $0)
        }
        let found = Bottleneck(nodes, of: 3, backlog: backlog)
        return "\(found.cause.rawValue) \(found.nodesWanted)"
    }

    @Test func `nodes are added only when all are busy`() {
        #expect(self.verdict(self.nodes(74, 75, 75)) == "nothing 3")
        #expect(self.verdict(self.nodes(75, 75, 75)) == "cpu 4")
        #expect(self.verdict(self.nodes(100, 100, 100), .provider) == "cpu 5")
        #expect(self.verdict(self.nodes(20, 85, 20)) == "cpu 3")
        #expect(self.verdict(self.nodes(100, 70, 70)) == "leader 3")
    }

    @Test func `a leader that accepts all mail is only a busy node`() {
        var nodes = self.nodes(100, 30, 30)
        nodes[0].accepted = 5000
        #expect(self.verdict(nodes) == "cpu 3")
    }

    @Test func `more nodes have more connections, but sync no faster`() {
        var nodes = self.nodes(10, 10, 10)
        for index in nodes.indices { nodes[index].connections = 100 }
        #expect(self.verdict(nodes, .provider) == "connections 5")
        nodes[1].load.disk = 85
        #expect(self.verdict(nodes, .provider) == "disk 3")
    }

    @Test func `one busy thread is the limit, and not the provider`() {
        var nodes = self.nodes(10, 10, 10)
        nodes[1].load.thread = ThreadLoad(.connections, percent: 84)
        #expect(self.verdict(nodes, .provider) == "providers 3")
        nodes[1].load.thread.percent = 85
        #expect(self.verdict(nodes, .provider) == "thread 3")
        for index in nodes.indices { nodes[index].load.thread = ThreadLoad(.bodies, percent: 95) }
        #expect(self.verdict(nodes, .provider) == "thread 5")
        for index in nodes.indices { nodes[index].load.thread.job = .history }
        #expect(self.verdict(nodes, .provider) == "thread 3")
    }

    @Test func `the busiest thread may be a reader that waits for the disk`() {
        func threads(_ seconds: Int...) -> [ThreadTime] {
            zip(["NIO-ELT-0-#1", "compactor", "journal"], seconds).enumerated().map {
                ThreadTime(id: $0.offset, name: $0.element.0, running: .seconds($0.element.1))
            }
        }
        func busiest(reading: Int) -> ThreadLoad {
            ThreadLoad.busiest(
                from: threads(50, 0, 90), to: threads(54, 8, 91), reading: .seconds(reading),
                within: .seconds(8))
        }
        #expect(busiest(reading: 1) == ThreadLoad(.connections, percent: 50))
        #expect(busiest(reading: 6) == ThreadLoad(.bodies, percent: 75))
    }

    @Test func `a backlog adds no node, and keeps those whose addresses it needs`() {
        let idle = self.nodes(5, 5, 5)
        #expect(self.verdict(idle, .provider) == "providers 1")
        #expect(self.verdict(idle, .accountRates) == "accounts 1")
        #expect(self.verdict(idle, .limits(addresses: 3)) == "addresses 3")
    }

    @Test func `no node is spare while one has not told its load`() {
        #expect(self.verdict(self.nodes(5, 5)) == "nothing 3")
        #expect(self.verdict([]) == "nothing 3")
    }
}
