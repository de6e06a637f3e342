// SiteMetrics.swift - gauges for each named site; all other sites share the label `other`.
//
// Cost      the node's loop copies the groups' counts. A task does the rest.

import MailQueue
import Metrics
import Pace
import Primitives
import Settings
import Synchronization

/// The values are the whole cluster's, so all nodes show the same.
struct SiteSample: Equatable {
    static let other = "other"

    var waiting = 0
    var paused = 0
    var blocked = 0
    /// Sums over the source addresses that may send now. A rate of 0 means none is in force.
    var connections = 0
    var rate = 0.0

    static func bySite(_ pace: PaceSnapshot, _ loads: [GroupLoad]) -> [String: SiteSample] {
        let directory = pace.settings.directory
        let label = { (site: String) in directory.site(named: site).isNamed ? site : Self.other }
        var samples = [Self.other: SiteSample()]
        for name in directory.names {
            var sample = SiteSample()
            for tuner in pace.tuners(of: directory.site(named: name))
            where tuner.stop == nil && tuner.record.key.senderDomain == nil {
                sample.connections += tuner.connections
                sample.rate += tuner.rate?.perSecond ?? 0
            }
            samples[name] = sample
        }
        for load in loads {
            samples[label(pace.settings.site(ofQueued: load.site))]?.waiting +=
                load.due + load.leased + load.deferred
        }
        for record in pace.table.records where record.pausedUntil > pace.now {
            samples[label(record.key.site)]?.paused += 1
            if pace.tuner(record.key).isBlocked { samples[label(record.key.site)]?.blocked += 1 }
        }
        return samples
    }
}

final class SiteMetrics: Sendable {
    private let shown = Mutex<[String: SiteSample]>([:])

    func record(_ pace: PaceSnapshot, _ loads: [GroupLoad]) {
        Task { self.record(SiteSample.bySite(pace, loads)) }
    }

    private func record(_ samples: [String: SiteSample]) {
        self.shown.withLock { shown in
            // A site that has left the settings falls to zero.
            for name in Set(shown.keys).union(samples.keys) where shown[name] != samples[name] {
                let (sample, site) = (samples[name] ?? SiteSample(), [("site", name)])
                Gauge(label: "posthouse_site_messages", dimensions: site).record(sample.waiting)
                Gauge(label: "posthouse_site_pauses", dimensions: site).record(sample.paused)
                Gauge(label: "posthouse_site_blocks", dimensions: site).record(sample.blocked)
                guard name != SiteSample.other else { continue }
                Gauge(label: "posthouse_site_connections_allowed", dimensions: site)
                    .record(sample.connections)
                Gauge(label: "posthouse_site_rate_allowed", dimensions: site).record(sample.rate)
            }
            shown = samples
        }
    }
}
