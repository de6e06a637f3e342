// ClusterStatus.swift - what `cluster status` shows: the node's report, and what follows from it.

package import API
package import Cluster
import MailQueue
import Primitives
import Replication

/// The answer to `GET /v1/cluster`. It has the members of its `report` too.
@dynamicMemberLookup
package struct ClusterStatus: Sendable {
    package var report: ClusterReport
    package var health: ClusterHealth
    /// Why the cluster is unhealthy; empty if and only if it is healthy.
    package var reasons: [StatusReason] = []
    /// Information that does not affect health, warnings first.
    package var notes: [StatusReason] = []
    /// The notes that are warnings, also those that the limit leaves out of `notes`.
    var warnings: [StatusReason] = []
    /// The standing rules in force.
    package var rules: [RuleDocument] = []
    /// Both nil if no node has a zone.
    package var zones: [ClusterDocument.Zone]?
    package var canLoseZone: Bool?
    var messagesInOneZone = 0

    package subscript<Value>(dynamicMember path: WritableKeyPath<ClusterReport, Value>) -> Value {
        get { self.report[keyPath: path] }
        set { self.report[keyPath: path] = newValue }
    }
}

extension ClusterStatus {
    init(
        _ report: ClusterReport, _ inputs: HealthInputs, _ pace: PaceSnapshot,
        _ queue: borrowing MailQueue
    ) {
        var notes =
            inputs.notes
            + pace.notes(
                waiting: queue.waitingAtStoppedSites(at: pace.now),
                managedPools: queue.poolsOfManagedAccounts)
            + StatusReason.onAccounts(pace.settings, queue)
            + StatusReason.onBrake(pace.settings, queue)
        notes += StatusReason.onHeldReports(queue.heldReports, at: pace.now)
        self.init(
            report: report, health: inputs.health, reasons: inputs.reasons,
            notes: StatusReason.limited(warningsFirst: notes),
            warnings: notes.filter(\.label.isWarning), rules: queue.ruleDocuments(at: pace.now))
        guard let tolerance = inputs.zones else { return }
        self.canLoseZone = inputs.hasQuorum && tolerance.canLoseZone
        self.messagesInOneZone = tolerance.messagesInOneZone
        self.zones = tolerance.zones.map { zone in
            var shown = ClusterDocument.Zone()
            (shown.name, shown.nodes, shown.voters) = (zone.name, zone.nodes, zone.voters)
            shown.canLose = inputs.hasQuorum && tolerance.canLose(zone)
            return shown
        }
    }
}
