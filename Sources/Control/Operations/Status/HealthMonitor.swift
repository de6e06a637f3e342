// HealthMonitor.swift - turns the cluster's status into log lines and gauges.
//
// A dead node cannot log its own failure, so every node logs the health of the whole cluster. Every
// few seconds, the monitor receives the problems that `cluster status` would show, and updates the
// gauges. It logs one warning, with the remedy, when two consecutive checks find a problem, and one
// notice when two consecutive checks no longer find it.
//
// For example, a node that restarts and misses one check causes no warning. A node that is down for
// an hour causes one warning that it is unreachable on each other node, and not one for each check.
//
// See       StatusVerdict (the problems); alarms have lines of their own.

import API
import Cluster
import Logging
import MailQueue
import Metrics
import NodeAPI
import Primitives
import Replication
import Synchronization

/// The reasons already logged, and those found by the last check. A reason is logged only after
/// two checks in a row, to ignore restarts.
struct HealthLog {
    private struct Key: Hashable {
        var label: String
        var node: NodeName?
    }
    private var found: Set<Key> = []
    private var told: [Key: StatusReason] = [:]

    /// - Returns: new reasons in the order of `reasons`, and cleared ones sorted by sentence. A
    ///   reason is not reported as cleared if its label is now newly reported for another node.
    mutating func look(
        _ reasons: [StatusReason]
    ) -> (begun: [StatusReason], over: [StatusReason]) {
        var now: Set<Key> = []
        var begun: [StatusReason] = []
        for reason in reasons where reason.label.alarmName == nil {
            let key = Key(label: reason.name, node: reason.node)
            guard now.insert(key).inserted, self.found.contains(key), self.told[key] == nil else {
                continue
            }
            self.told[key] = reason
            begun.append(reason)
        }
        let gone = self.told.filter { !now.contains($0.key) && !self.found.contains($0.key) }
        self.found = now
        for key in gone.keys { self.told[key] = nil }
        let over = gone.values.filter { old in !begun.contains { $0.name == old.name } }
        return (begun, over.sorted { $0.sentence < $1.sentence })
    }
}

final class HealthMonitor: Sendable {
    private let healthy = Gauge(label: "posthouse_healthy")
    private let oldest = Gauge(label: "posthouse_queue_oldest_seconds")
    private let zones = Gauge(label: "posthouse_zones")
    private let canLoseZone = Gauge(label: "posthouse_can_lose_zone")
    private let inOneZone = Gauge(label: "posthouse_messages_in_one_zone")
    private let heldReports = Gauge(label: "posthouse_held_reports")
    private let droppedReports = Gauge(label: "posthouse_held_reports_dropped")
    private let warnings = ProblemKind.all.filter {
        $0.weight == .warning && !$0.has(.onlyInProblemList)
    }.map {
        ($0, Gauge(label: "posthouse_warnings", dimensions: [("kind", $0.rawValue)]))
    }
    private let flow = FlowState.allCases.map {
        ($0, Gauge(label: "posthouse_mail_flow", dimensions: [("state", $0.rawValue)]))
    }
    private let symptoms = Mutex(GaugeFamily(label: "posthouse_node_symptom", by: "member", "kind"))
    private let accounts = Mutex(
        GaugeFamily(label: "posthouse_account_problem", by: "account", "kind"))
    private let flowLog = Mutex(HealthLog())
    private let lateLog = Mutex(HealthLog())
    private let log = Mutex(HealthLog())
    private let logger: Logger

    init(_ logger: Logger) { self.logger = logger }

    func record(_ status: ClusterStatus, _ flow: FlowVerdict) {
        self.healthy.record(status.reasons.isEmpty ? 1 : 0)
        self.oldest.record(status.queue?.oldestSeconds ?? 0)
        self.zones.record(status.zones?.count ?? 0)
        self.canLoseZone.record(status.canLoseZone == true ? 1 : 0)
        self.inOneZone.record(status.tolerance?.messagesInOneZone ?? 0)
        for (label, gauge) in self.warnings {
            gauge.record(Int64(status.warnings.count { $0.label == label }))
        }
        for (state, gauge) in self.flow { gauge.record(flow.state == state ? 1 : 0) }
        var (symptoms, accounts) = (TrafficSample.Series(), TrafficSample.Series())
        for reason in status.reasons + status.warnings {
            if let node = reason.node { symptoms[[node, reason.name]] = 1 }
        }
        for warning in flow.warnings {
            if let account = warning.subject?.name { accounts[[account, warning.name]] = 1 }
        }
        self.symptoms.withLock { $0.record(symptoms) }
        self.accounts.withLock { $0.record(accounts) }
    }

    func logChanges(in flow: FlowVerdict) {
        let (begun, over) = self.flowLog.withLock {
            $0.look(flow.warnings.filter(\.label.isOutage))
        }
        for outage in begun {
            self.logger.warning(
                "mail does not flow",
                metadata: ["reason": "\(outage.sentence)", "label": "\(outage.name)"])
        }
        for outage in over {
            self.logger.notice("resolved: mail did not flow", metadata: ["label": "\(outage.name)"])
        }
    }

    func logLateMail(in warnings: [StatusReason]) {
        let (begun, over) = self.lateLog.withLock {
            $0.look(warnings.filter { $0.label == .mailLate })
        }
        for late in begun {
            self.logger.warning("mail is late", metadata: ["reason": "\(late.sentence)"])
        }
        if !over.isEmpty { self.logger.notice("resolved: mail was late") }
    }

    func record(_ held: HeldReports) {
        self.heldReports.record(held.count)
        self.droppedReports.record(held.dropped)
    }

    func logChanges(in reasons: [StatusReason]) {
        let (begun, over) = self.log.withLock { $0.look(reasons) }
        for reason in begun {
            self.logger.warning(
                "the cluster is not healthy",
                metadata: [
                    "reason": "\(reason.sentence)", "remedy": "\(reason.remedy)",
                    "label": "\(reason.name)",
                ])
        }
        for reason in over {
            self.logger.notice(
                "resolved: the cluster was not healthy", metadata: ["reason": "\(reason.sentence)"])
        }
    }
}
