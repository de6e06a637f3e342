// StatusService.swift - tells the node's readiness and the cluster's status, and monitors them.
//
// Gives     the status without waiting for any peer; every few seconds, its gauges and log lines.
// See       ProblemList, Annotations.

package import API
package import Cluster
import Directories
import MailQueue
import NodeAPI
import QueueModel
package import Settings
import Synchronization

package final class StatusService: StatusServing {
    let node: NodeAccess
    let providers: ProviderService
    let bottleneck = BottleneckMonitor()
    let statistics: StatisticsSource
    let keyNotes = Mutex<[StatusReason]>([])
    let certificateEnds = Mutex(
        GaugeFamily(label: "posthouse_certificate_not_after_seconds", by: "use", "file"))
    private let prober = FlowProber()
    private let configuredQueueLimit: Mutex<AccountLoad>

    package init(
        _ node: NodeAccess, _ settings: Settings, providers: ProviderService,
        statistics: @escaping StatisticsSource
    ) {
        self.node = node
        self.providers = providers
        self.statistics = statistics
        self.configuredQueueLimit = Mutex(settings.queueLimit)
    }

    package func use(_ settings: Settings) {
        self.configuredQueueLimit.withLock { $0 = settings.queueLimit }
    }

    package func attach(filterProbe: @escaping FilterProbe) {
        self.prober.filterProbe.withLock { $0 = filterProbe }
    }

    package var knownProviders: KnownProviders { self.prober.providers }

    var throttle: ThrottleSettings { self.providers.throttle }
    var queueLimit: AccountLoad { self.configuredQueueLimit.withLock { $0 } }

    /// See `NodeAccess.readiness`.
    package var readiness: Readiness { self.node.readiness }

    package func status() async -> ClusterStatus {
        let (settings, keys) = (self.throttle, self.keyNotes.withLock { $0 })
        var status = await self.node.report { report, inputs, queue, now in
            ClusterStatus(
                report, inputs, ThrottleSnapshot(settings, queue, at: now), queue, keys: keys,
                prober: self.prober)
        }
        status.bottleneck = self.bottleneck.document
        return status
    }

    package func problems() async -> ProblemsDocument {
        var providers = ProviderOverview()
        // A node that has not caught up still has a status, which says so.
        if case .success(let found) = await self.providers.providerOverview() { providers = found }
        let (versions, now) = await self.node.peek { ($0.records.settingsVersions, $1) }
        return ProblemList(
            status: await self.status(), providers: providers, versions: versions,
            now: await self.node.wallTime(of: now)
        ).document
    }

    /// Keeps the gauges of health and providers, and logs changes of health. Call once, before the
    /// node starts.
    ///
    /// - Parameter whileLeading: is called every few seconds on the leader.
    package func monitor(whileLeading: @escaping @Sendable () -> Void) {
        let (health, providers) = (HealthMonitor(self.node.logger), ProviderMetrics())
        let annotations = AnnotationWriter(self.node)
        let (zones, traffic) = (ZoneMetrics(), TrafficMetrics())
        self.node.logBrakeWarnings()
        self.node.watchReports { report, inputs, queue, now in
            let throttle = ThrottleSnapshot(self.throttle, queue, at: now)
            let status = ClusterStatus(
                report, inputs, throttle, queue, keys: self.keyNotes.withLock { $0 },
                prober: self.prober)
            self.prober.run(for: status.flow, by: self.providers.routeTrier.withLock { $0 })
            self.node.tellPeers(findings: status.findings)
            health.record(status)
            health.record(queue.core.heldReports)
            if !inputs.isAlone { health.logChanges(in: status.reasons) }
            // An outage is not over while its mail still waits and nothing is delivered.
            if status.flow.state != .idle || status.queue?.oldestSeconds == nil {
                health.logChanges(in: status.flow)
            }
            let loads = GroupLoad.all(at: now, in: queue)
            providers.record(throttle, loads)
            self.bottleneck.look(report, throttle, loads, queue)
            zones.record(status)
            traffic.sampleIfDue(self)
            guard report.leader == report.node else { return }
            whileLeading()
            annotations.look(report, throttle, queue)
        }
    }
}
