// NodeTable.swift - the table of nodes in `cluster status`.

import API
import CommandIO

struct NodeTable {
    let status: ClusterDocument
    /// The table also has the figures of the replication.
    let isWide: Bool

    /// The titles of `leadingCells`. The zone is left out if no node has one.
    var leadingTitles: [String] {
        ["  NODE"] + (self.status.zones == nil ? [] : ["ZONE"]) + ["ROLE", "STATE"]
    }

    func leadingCells(_ node: ClusterDocument.Node) -> [String] {
        let name = (node.name == self.status.node ? "* " : "  ") + node.name
        let zone = self.status.zones == nil ? [] : [node.zone ?? "-"]
        return ([name] + zone + [node.isLeader ? "leader" : node.role, node.state]).safeToPrint
    }

    func text(of nodes: [ClusterDocument.Node]) -> String {
        let wide = ["LAG", "APPLIED", "LEASES", "CONNS IN/OUT", "SEEN"]
        var table = TextTable(self.leadingTitles + ["VERSION"])
            .adding(.right, ["ACCEPTED", "DELIVERED", "CPU", "DISK FREE"])
            .adding(.left, ["SENDS FROM"] + (self.isWide ? ["ADDRESS"] : []))
            .adding(.right, self.isWide ? wide : [])
        table.rows = nodes.map { node in
            let rates = ClusterDocument.Rates(of: [node])
            let figures = [
                Human.rate(rates.accepted), Human.rate(rates.delivered), node.cpu, node.diskFree,
            ]
            let live = node.state == "unreachable" ? figures.map { _ in "-" } : figures
            let cells = [node.version ?? "-"] + live + [node.source]
            return self.leadingCells(node) + (cells + self.wideCells(node)).safeToPrint
        }
        return table.text
    }

    private func wideCells(_ node: ClusterDocument.Node) -> [String] {
        guard self.isWide else { return [] }
        return [
            node.address.isEmpty ? "-" : node.address, Human.count(node.lag),
            Human.count(node.applied), Human.count(node.leases),
            "\(Human.count(node.sessions.incoming)) / \(Human.count(node.sessions.outgoing))",
            Human.span(milliseconds: node.seenMilliseconds),
        ]
    }
}

extension ClusterDocument.Node {
    /// "42%".
    var diskFree: String { "\(Int64((self.diskFreeRatio * 100).rounded()))%" }

    var cpu: String { self.figure("cpu_percent").map { "\($0)%" } ?? "-" }

    /// The address that next hops see, such as "192.0.2.1" or "192.0.2.1 and 3 more".
    var source: String {
        guard let sending, sending.delivers else { return "-" }
        let others = sending.sources.count > 1 ? " and \(sending.sources.count - 1) more" : ""
        return (sending.publicAddress ?? sending.sources.first ?? "-") + others
    }
}
