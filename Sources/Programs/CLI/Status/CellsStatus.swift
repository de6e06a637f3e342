// CellsStatus.swift - `cluster status` and `cluster health` over several clusters.

import API
import CommandIO
import Primitives

struct CellsStatus {
    let document: CellsDocument
    /// The failure of the first cell, if none has answered.
    let failure: CommandFailure?

    init(
        _ cells: CellOptions, _ address: AdminAddress, _ terminal: Terminal
    ) throws(CommandFailure) {
        // A node without a quorum may be the only one of its cell that is cut off.
        let answers = try cells.ask(address, terminal) {
            $0["status"]?.asText != ClusterHealth.noQuorum.rawValue
        } _: { client throws(CommandFailure) in
            try client.call(API.clusterStatus).json
        }
        var list: [CellsDocument.Cell] = []
        var failures: [CommandFailure] = []
        for (name, result) in answers {
            var cell = CellsDocument.Cell()
            cell.name = name
            switch result {
            case .success(let json): cell.cluster = ClusterDocument(reading: json)
            case .failure(let failure):
                cell.error = failure.message
                failures.append(failure)
            }
            if let id = cell.cluster?.clusterID, id.contains(where: { $0 != "0" }),
                let twin = list.first(where: { $0.cluster?.clusterID == id })
            {
                throw CommandFailure(
                    .usage, "\(twin.name) and \(name) are one cluster; list its nodes in one --cell"
                )
            }
            list.append(cell)
        }
        self.document = CellsDocument(list)
        self.failure = failures.count == list.count ? CommandFailure(failures[0].status) : nil
    }

    var health: ClusterHealth? { ClusterHealth(rawValue: self.document.status) }

    /// "degraded, 2 of 3 cells healthy".
    var headline: String {
        let healthy = self.document.cells.count { $0.cluster?.health == .healthy }
        return "\(self.document.status), \(healthy) of \(self.document.cells.count) cells healthy"
    }

    /// What is wrong in each cell.
    var reasons: [StatusLine] {
        self.document.cells.flatMap { cell in
            var lines = StatusLine.list(cell.cluster?.reasons ?? [])
            if let error = cell.error {
                let remedy = "check the cell's nodes; the totals do not include this cell"
                lines.append(StatusLine(sentence: Human.safe(error), remedy: remedy))
            }
            if cell.cluster?.health != .noQuorum, let outage = StatusLine.outage(cell.cluster?.flow)
            {
                lines.append(StatusLine(sentence: outage, remedy: "posthouse status"))
            }
            return Self.naming(cell, lines)
        }
    }

    private static func naming(_ cell: CellsDocument.Cell, _ lines: [StatusLine]) -> [StatusLine] {
        lines.map {
            StatusLine(sentence: "\(Human.safe(cell.name)): \($0.sentence)", remedy: $0.remedy)
        }
    }

    var page: String {
        var table = TextTable(["CELL", "HEALTH"])
            .adding(.right, ["NODES", "CAN LOSE"])
            .adding(.left, ["LEADER"])
            .adding(.right, ["QUEUED", "OLDEST", "ACCEPTED", "DELIVERED", "DEFERRED"])
        for cell in self.document.cells {
            let cluster = cell.cluster
            let facts = [
                cell.name, cluster?.status ?? "no answer", cluster.map { "\($0.nodes.count)" },
                cluster.map { "\($0.canLose)" }, cluster?.leader,
            ]
            table.rows.append(
                facts.map { Human.safe($0 ?? "-") }
                    + Self.figures(cluster?.queue, cluster.map { .init(of: $0.nodes) }))
        }
        table.rows.append(
            ["all", "", "", "", ""] + Self.figures(self.document.queue, self.document.rates))
        let why = self.reasons.map { $0.text(titled: "Why") }
        let notes = self.document.cells.flatMap { cell in
            Self.naming(cell, StatusLine.list(cell.cluster?.notes ?? []))
        }.map(\.note)
        return "Cells    \(self.headline)\n" + why.joined() + "\n" + table.text + notes.joined()
    }

    private static func figures(
        _ queue: ClusterDocument.Queue?, _ rates: ClusterDocument.Rates?
    ) -> [String] {
        let oldest = queue?.oldestSeconds.map { Human.span(milliseconds: $0 &* 1000) }
        let traffic = [rates?.accepted, rates?.delivered, rates?.deferred].map {
            $0.map(Human.rate)
        }
        return ([queue.map { Human.count($0.messages) }, oldest] + traffic).map { $0 ?? "-" }
    }
}
