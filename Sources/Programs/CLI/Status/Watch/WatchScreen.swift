// WatchScreen.swift - one picture of `cluster status --watch`, made to fit a terminal.

import API
import CommandIO
import Primitives

struct WatchScreen {
    /// The last one that was answered.
    var status: ClusterDocument
    /// Why the newest request has failed, and for how long there has been no answer.
    var silence: (cause: String, milliseconds: Int64)?
    var curves = TrafficCurves()
    var providers = SlowProviders(unknown: "not asked yet")
    var time = WallTime(milliseconds: 0)

    var isWide = false

    init(_ status: ClusterDocument) { self.status = status }

    /// The screen of a single node leaves out what matters only to a cluster.
    private var isSimple: Bool { self.status.nodes.count == 1 && !self.isWide }

    /// Fewer than `rows` lines, each of at most `columns` characters.
    func lines(columns: Int, rows: Int) -> [String] {
        let fixed = [self.head, self.curves.lines(columns: columns)]
        var lists = [self.problems, self.providers.lines, self.isSimple ? [] : self.nodes]
            .filter { !$0.isEmpty }
        var counts = lists.map(\.count)
        // An empty line follows each part; the last one is the cursor's.
        let room = rows - fixed.joined().count - fixed.count - lists.count
        while counts.reduce(0, +) > room, let most = counts.max(), most > 2,
            let index = counts.lastIndex(of: most)
        {
            counts[index] -= 1
        }
        for (index, count) in counts.enumerated() where count < lists[index].count {
            let more = lists[index].count - count + 1
            lists[index] = lists[index].prefix(count - 1) + ["… and \(more) more lines"]
        }
        return (fixed + lists).joined(separator: [""]).prefix(max(1, rows - 1))
            .map { Human.safe($0, limit: max(2, columns)) }
    }

    /// For a log.
    var line: String {
        let state = self.silence == nil ? Human.safe(self.status.status) : "no_answer"
        return "\(self.time.rfc3339.prefix(19))Z  \(state)  \(self.curves.summary)"
    }

    private var head: [String] {
        let name = self.status.name.isEmpty ? "of one" : self.status.name
        let title = self.isSimple ? "Node     \(self.status.node)" : "Cluster  \(name)"
        let clock = "\(self.time.rfc3339.dropFirst(11).prefix(8)) UTC"
        if let silence {
            let span = Human.span(milliseconds: max(1000, silence.milliseconds))
            return ["\(title)   NO ANSWER for \(span)   \(clock)", silence.cause]
        }
        let health = StatusLine.verdict(self.status)
        if self.isSimple, let node = self.status.nodes.first {
            return ["\(title)   \(health)   \(clock)", "Disk     \(node.diskFree) free"]
        }
        let zones = self.status.canLoseZone.map {
            $0 ? "can lose any one zone" : "not safe against the loss of a zone"
        }
        return [
            "\(title)   \(health)   can lose \(self.status.canLose) more   \(clock)",
            "Leader   \(self.status.leader ?? "none")" + (zones.map { "   " + $0 } ?? ""),
        ]
    }

    private var problems: [String] {
        let all =
            StatusLine.list(self.status.reasons).map { ("Why    ", $0) }
            + StatusLine.warnings(self.status.notes).map { ("Warning", $0) }
        let lines = all.map { "\($0)  \($1.sentence)" }
        return lines + all.prefix(1).map { "Next     \($1.remedy)" }
    }

    /// Those that are not ready come first, since the end of the list may be cut.
    private var nodes: [String] {
        let nodes = self.status.nodes
        let sorted = nodes.filter { $0.state != "ready" } + nodes.filter { $0.state == "ready" }
        return NodeTable(status: self.status, isWide: self.isWide).text(of: sorted)
            .split(separator: "\n").map(String.init)
    }
}
