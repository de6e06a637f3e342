// StatusPage.swift - `cluster status` for people.
//
// Takes     the document of `GET /v1/cluster`.
// Gives     one page; without a quorum another one, with what to do next. The page of a single
//           node leaves out what matters only to a cluster, unless it is wide.

import API
import CommandIO
import Primitives

struct StatusPage {
    private let status: ClusterDocument
    private let table: NodeTable
    private let isSimple: Bool

    /// - Parameter isWide: the page also shows the term, the indexes and the leases.
    init(_ status: ClusterDocument, isWide: Bool) {
        self.status = status
        self.table = NodeTable(status: status, isWide: isWide)
        self.isSimple = status.nodes.count == 1 && !isWide
    }

    var text: String {
        if self.status.health == .noQuorum { return self.withoutQuorum }
        let rules = self.status.rules.map(\.text).joined()
        if self.isSimple { return self.summary + self.machine + rules + self.notes }
        return self.summary + rules + "\n" + self.nodes + self.notes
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
        let versions = Set(self.status.nodes.compactMap(\.version)).sorted()
        if versions.count > 1 {
            text += "Versions mixed: \(Human.safe(versions.joined(separator: " and ")))\n"
        }
        if self.table.isWide {
            text += "Leader   \(self.status.leader.map { Human.safe($0) } ?? "none")   term "
            text += Human.safe(self.status.term) + self.level + "\n"
        }
        let flow = self.status.flow
        if !flow.isOutage {
            text += "Mail     \(Human.safe(StatusLine.summary(flow)))\n"
        }
        text += (self.isSimple ? "" : self.zones) + self.queue
        let rates = ClusterDocument.Rates(of: self.status.nodes)
        text += "Traffic  accepted \(Human.rate(rates.accepted))   "
        text += "delivered \(Human.rate(rates.delivered))   "
        text += "deferred \(Human.rate(rates.deferred))   "
        text += "failed \(Human.rate(rates.bounced))   "
        text += self.isSimple ? "(last 60 s)\n" : "(all nodes, last 60 s)\n"
        if let limit = self.status.bottleneck, limit.cause != "nothing" {
            text += "Limit    \(Human.safe(limit.sentence))\n         \(Human.safe(limit.remedy))\n"
        }
        if !self.isSimple, self.status.filesSource != nil {
            let whose = self.status.filesNode.map { Human.safe($0) } ?? "most voters"
            text += "Files    those of \(whose) apply\n"
        }
        if !self.table.isWide, self.status.possibleDuplicates == 0 { return text }
        text += "Possible duplicates: \(Human.count(self.status.possibleDuplicates))\n"
        return text
    }

    /// These lines replace the table of nodes on the simple page.
    private var machine: String {
        guard let node = self.status.nodes.first else { return "" }
        var text = "Version  \(Human.safe(node.version ?? "-"))\n"
        text += "Load     CPU \(node.cpu)   disk \(node.diskFree) free\n"
        text += "SMTP     \(Human.count(node.sessions.incoming)) incoming and "
        text += "\(Human.count(node.sessions.outgoing)) outgoing connections"
        text += node.source == "-" ? "\n" : "   sends from \(Human.safe(node.source))\n"
        if node.state != "ready" { text += "State    \(Human.safe(node.state))\n" }
        return text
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

    private var queue: String {
        guard let queue = self.status.queue else {
            return "Queue    not known yet: catching up\n"
        }
        let oldest = queue.oldestSeconds.map { Human.span(milliseconds: $0 * 1000) } ?? "-"
        var text = "Queue    \(Human.counted(queue.messages, "message")) to "
        text += "\(Human.counted(queue.recipients, "recipient"))   "
        text += "\(Human.bytes(queue.storedBytes)) stored   oldest \(oldest)\n"
        text += "         due \(Human.count(queue.due + queue.leased - queue.sending))   "
        text += "sending \(Human.count(queue.sending))   "
        text += "deferred \(Human.count(queue.deferred))   held \(Human.count(queue.held))"
        if queue.scheduled > 0 { text += "   scheduled \(Human.count(queue.scheduled))" }
        text += "   (deliveries)\n"
        return text
    }

    private var nodes: String {
        let sick = self.status.nodes.filter { !$0.symptoms.isEmpty && $0.state != "unreachable" }
        let lines = sick.map { "  Symptoms of \($0.name): " + $0.symptoms.joined(separator: ", ") }
        return self.table.text(of: self.status.nodes) + Human.lines(lines)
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
        var table = TextTable(self.table.leadingTitles + ["ADDRESS", "LAST SEEN", "LAST ERROR"])
        for node in self.status.nodes {
            let error = node.lastError ?? ""
            table.rows.append(
                self.table.leadingCells(node) + [
                    node.address.isEmpty ? "-" : Human.safe(node.address),
                    Human.span(milliseconds: node.seenMilliseconds),
                    error.isEmpty ? "-" : Human.safe(error, limit: 80),
                ])
        }
        text += table.text
        if let waits = local.waitsFor { text += "This node \(Human.safe(waits)).\n" }
        guard local.voters > 0 else { return text + self.next }
        text += "New mail is refused with 451 4.3.2. Queued mail is still stored on this disk.\n"
        if self.table.isWide {
            text += "Log entries: applied \(Human.count(local.applied)), "
            text += "committed \(Human.count(local.committed)).\n"
        }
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
