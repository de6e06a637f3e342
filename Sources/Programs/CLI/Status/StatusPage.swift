// StatusPage.swift - `cluster status` for people.
//
// Takes     the document of `GET /v1/cluster`.
// Gives     one page; without a quorum another one, with what to do next. The page of a single
//           node leaves out what matters only to a cluster, unless it is verbose.

import API
import CommandIO
import Primitives

struct StatusPage {
    private let status: ClusterDocument
    private let isSimple: Bool

    init(_ status: ClusterDocument, isVerbose: Bool) {
        self.status = status
        self.isSimple = status.nodes.count == 1 && !isVerbose
    }

    var text: String {
        if self.status.health == .noQuorum { return self.withoutQuorum }
        let rules = self.status.rules.map(\.text).joined()
        if self.isSimple { return self.summary + self.machine + rules + self.notes }
        return self.summary + rules + "\n" + self.nodes + self.alarms + self.notes
    }

    private var name: String {
        self.status.name.isEmpty ? "of one" : Human.safe(self.status.name)
    }

    /// "   feature level 6 of 7".
    private var level: String {
        guard let level = self.status.featureLevel else { return "" }
        let newest = self.status.featureLevelNewest ?? level
        return "   feature level \(level)" + (level < newest ? " of \(newest)" : "")
    }

    private var summary: String {
        let health = StatusLine.verdict(self.status)
        var text = "Cluster  \(self.name)   \(health)   "
        text += "can lose \(Human.count(self.status.canLose)) more"
        if self.isSimple { text = "Node     \(Human.safe(self.status.node))   \(health)" }
        let warnings = StatusLine.warnings(self.status.notes)
        text += warnings.isEmpty ? "\n" : "   \(StatusLine.count(warnings))\n"
        for reason in StatusLine.list(self.status.reasons) {
            text += reason.text(titled: "Why")
        }
        for warning in warnings {
            text += warning.text(titled: warning.isCritical ? "Critical" : "Warning")
        }
        if !self.isSimple {
            text += "Leader   \(self.status.leader.map { Human.safe($0) } ?? "none")   term "
            text += Human.safe(self.status.term) + self.level + "\n"
        }
        let flow = self.status.flow
        if !flow.isOutage {
            text += "Mail     \(Human.safe(StatusLine.summary(flow)))\n"
        }
        text += (self.isSimple ? "" : self.zones) + self.queue
        let rates = self.status.rates
        text += "Traffic  accepted \(Human.rate(rates.accepted))   "
        text += "delivered \(Human.rate(rates.delivered))   "
        text += "deferred \(Human.rate(rates.deferred))   "
        text += "failed \(Human.rate(rates.bounced))   "
        text += self.isSimple ? "(last 60 s)\n" : "(this node, last 60 s)\n"
        if let limit = self.status.bottleneck, limit.cause != "nothing" {
            text += "Limit    \(Human.safe(limit.sentence))\n         \(Human.safe(limit.remedy))\n"
        }
        if self.isSimple, self.status.possibleDuplicates == 0 { return text }
        text += "Possible duplicates: \(Human.count(self.status.possibleDuplicates))\n"
        return text
    }

    /// These lines replace the table of nodes on the simple page.
    private var machine: String {
        guard let node = self.status.nodes.first else { return "" }
        var text = "Disk     \(node.diskFree) free\n"
        text += "SMTP     \(Human.count(node.sessions.incoming)) incoming and "
        text += "\(Human.count(node.sessions.outgoing)) outgoing connections\n"
        if node.state != "ready" { text += "State    \(Human.safe(node.state))\n" }
        guard !self.status.alarms.isEmpty else { return text }
        return text + "Alarms   \(Human.safe(self.status.alarms.joined(separator: ", ")))\n"
    }

    private var zones: String {
        guard let zones = self.status.zones else { return "" }
        func list(_ zones: [ClusterDocument.Zone]) -> String {
            zones.isEmpty ? "none yet" : zones.map { Human.safe($0.name) }.joined(separator: ", ")
        }
        let needed = zones.filter { !$0.canLose }
        let verdict =
            self.status.canLoseZone == true
            ? "can lose any one zone"
            : needed.count == zones.count ? "cannot lose a zone" : "cannot lose \(list(needed))"
        return "Zones    \(list(zones))   \(verdict)\n"
    }

    /// The column is left out if no node has a zone.
    private var zoneColumn: [String] {
        self.status.zones == nil ? [] : ["ZONE"]
    }

    private var queue: String {
        guard let queue = self.status.queue else {
            return "Queue    not known yet: catching up\n"
        }
        let oldest = queue.oldestSeconds.map { Human.span(milliseconds: $0 * 1000) } ?? "-"
        var text = "Queue    \(Human.counted(queue.messages, "message")) to "
        text += "\(Human.counted(queue.recipients, "recipient"))   "
        text += "\(Human.bytes(queue.storedBytes)) stored   oldest \(oldest)\n"
        text += "         due \(Human.count(queue.due))   "
        text += "sending \(Human.count(queue.leased))   "
        text += "deferred \(Human.count(queue.deferred))   held \(Human.count(queue.held))"
        if queue.scheduled > 0 { text += "   scheduled \(Human.count(queue.scheduled))" }
        text += "   (deliveries)\n"
        return text
    }

    private func leadingCells(_ node: ClusterDocument.Node) -> [String] {
        // A star marks this node, and an L marks the leader.
        let marks = (node.name == self.status.node ? "*" : " ") + (node.isLeader ? "L " : "  ")
        let zone = self.zoneColumn.map { _ in node.zone ?? "-" }
        let address = node.address.isEmpty ? "-" : node.address
        return ([marks + node.name] + zone + [address, node.role, node.state]).safeToPrint
    }

    private func rate(_ name: String, _ node: ClusterDocument.Node) -> String? {
        guard node.state != "unreachable" else { return nil }
        return node.figures?.json["\(name)_per_minute"]?.asInteger.map {
            Human.rate(Double($0) / 60)
        }
    }

    private var nodes: String {
        var table = TextTable(["   NODE"] + self.zoneColumn + ["ADDRESS", "ROLE", "STATE"])
            .adding(.right, ["LAG", "APPLIED", "LEASES", "CONNS IN/OUT", "DISK FREE", "SEEN"])
            .adding(.right, ["ACCEPTED", "DELIVERED"])
        for node in self.status.nodes {
            table.rows.append(
                self.leadingCells(node) + [
                    Human.count(node.lag), Human.count(node.applied),
                    Human.count(node.leases),
                    node.connections, node.diskFree,
                    Human.span(milliseconds: node.seenMilliseconds),
                    self.rate("queued", node) ?? self.rate("accepted", node) ?? "-",
                    self.rate("delivered", node) ?? "-",
                ])
        }
        let sick = self.status.nodes.filter { !$0.symptoms.isEmpty && $0.state != "unreachable" }
        let lines = sick.map { "  Symptoms of \($0.name): " + $0.symptoms.joined(separator: ", ") }
        return table.text + Human.lines(lines)
    }

    private var alarms: String {
        let list = self.status.alarms.safeToPrint.joined(separator: ", ")
        return "  (* this node, L leader)   Alarms: \(list.isEmpty ? "none" : list)\n"
    }

    private var notes: String {
        StatusLine.list(self.status.notes.filter { $0.isWarning != true }).map(\.note).joined()
    }

    // MARK: Without a quorum.

    private var withoutQuorum: String {
        let local = self.status.local
        let node = self.status.node
        var text = "Cluster  \(self.name)   NO QUORUM   "
        if local.voters > 0 {
            text += "\(local.voters / 2 + 1) of \(local.voters) voters needed, "
            text += "\(Human.count(local.votersReachable)) reachable"
        } else {
            text += "not formed yet"
        }
        text += "   (local view of \(node.isEmpty ? "the asked node" : Human.safe(node))"
        if let since = local.leaderlessMilliseconds {
            text += ", no leader for \(Human.span(milliseconds: since))"
        }
        text += ")\n\n"
        var table = TextTable(
            ["   NODE"] + self.zoneColumn + ["ADDRESS", "ROLE", "STATE", "LAST SEEN", "LAST ERROR"])
        for node in self.status.nodes {
            let error = node.lastError ?? ""
            table.rows.append(
                self.leadingCells(node) + [
                    Human.span(milliseconds: node.seenMilliseconds),
                    error.isEmpty ? "-" : Human.safe(error, limit: 80),
                ])
        }
        text += table.text
        if let waits = local.waitsFor { text += "This node \(Human.safe(waits)).\n" }
        guard local.voters > 0 else { return text + self.next }
        text +=
            "New mail is refused with 451 4.3.2. Queued mail is still stored on this disk. Log "
            + "entries: applied "
        text += "\(Human.count(local.applied)), committed \(Human.count(local.committed)).\n"
        return text + self.next
    }

    private var next: String {
        if self.status.local.voters == 0 {
            return "Next: start all nodes of cluster.seeds, with the same list of seeds\n"
        }
        // The node knows more than the table shows: which disks can still make a majority.
        let remedy = StatusLine.list(self.status.reasons).first?.remedy ?? "check the logs"
        guard remedy.hasPrefix("start ") else { return "Next: \(remedy)\n" }
        return "Next: \(remedy)\n"
            + "Next: if their disks survive, start the nodes elsewhere with the same "
            + "node.name\n"
            + "Next: if they are permanently lost, stop this node and run posthouse cluster "
            + "recover\n"
    }
}

extension ClusterDocument.Node {
    /// "42%".
    var diskFree: String { "\(Int64((self.diskFreeRatio * 100).rounded()))%" }

    /// The incoming and outgoing connections, such as "3 / 12".
    var connections: String {
        "\(Human.count(self.sessions.incoming)) / \(Human.count(self.sessions.outgoing))"
    }
}
