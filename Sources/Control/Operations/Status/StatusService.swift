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
import SettingsFiles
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
        await self.node.report { facts, queue, now in
            var status = facts
            self.judge(&status, queue, ThrottleSnapshot(self.throttle, queue, at: now))
            let files = Announcements(in: queue, cluster: status.clusterID)
            switch files.source(among: status.nodes.map(\.name)) {
            case nil, .node(""): break
            case .majority: status.document.filesSource = "majority"
            case .node(let name):
                status.document.filesSource = "node"
                status.document.filesNode = name
            }
            return status
        }
    }

    @discardableResult
    private func judge(
        _ status: inout ClusterStatus, _ queue: MailQueue, _ throttle: ThrottleSnapshot
    ) -> FlowVerdict {
        // The last look at late mail may be older than the delivery of that mail.
        let hasOldMail = .seconds(status.queue?.oldestSeconds ?? 0) >= throttle.settings.lateAfter
        let late = hasOldMail ? self.providers.lateMail.problems : []
        status.document.bottleneck = self.bottleneck.document
        return status.judge(
            queue, throttle, found: late + self.keyNotes.withLock { $0 }, prober: self.prober)
    }

    package func problems() async -> ProblemsDocument {
        var providers = ProviderOverview()
        // A node that has not caught up still has a status, which says so.
        if case .success(let found) = await self.providers.providerOverview() { providers = found }
        let (versions, now) = await self.node.peek { ($0.records.settingsVersions, $1) }
        return ProblemList(
            status: await self.status(), providers: providers,
            lastChange: versions.dropFirst().last,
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
        self.node.watchReports { facts, queue, now in
            var status = facts
            let throttle = ThrottleSnapshot(self.throttle, queue, at: now)
            let flow = self.judge(&status, queue, throttle)
            self.prober.run(for: flow, by: self.providers.routeTrier.withLock { $0 })
            self.node.tellPeers(findings: flow.forPeers)
            health.record(status, flow)
            health.record(queue.core.heldReports)
            if !status.isAlone, !status.hasOwn(.removed) { health.logChanges(in: status.reasons) }
            // An outage is not over while its mail still waits and nothing is delivered.
            if flow.state != .idle || status.queue?.oldestSeconds == nil {
                health.logChanges(in: flow)
            }
            health.logLateMail(in: status.warnings)
            let loads = GroupLoad.all(at: now, in: queue)
            providers.record(throttle, loads)
            self.bottleneck.look(status, throttle, loads, queue)
            zones.record(status)
            traffic.sampleIfDue(self)
            self.providers.lateMail.lookIfDue(self.providers)
            guard status.leader == status.node else { return }
            whileLeading()
            annotations.look(status, throttle, queue)
        }
    }
}
