// ProviderMetrics.swift - gauges for each named provider; the rest share the label `other`.
//
// Cost      the node's loop copies the groups' counts. A task does the rest.

import MailQueue
import Metrics
import QueueModel
import Settings
import Synchronization
import Throttle

/// The values are the whole cluster's, so all nodes show the same.
struct ProviderSample: Equatable {
    static let other = "other"

    var waiting = 0
    var paused = 0
    var blocked = 0
    /// Sums over the source addresses that may send now. A rate of 0 means none is in force.
    var connections = 0
    var rate = 0.0

    static func byProvider(_ throttle: ThrottleSnapshot, _ loads: [GroupLoad]) -> [String:
        ProviderSample]
    {
        let directory = throttle.settings.directory
        let label = { (provider: String) in
            directory.provider(named: provider).isNamed ? provider : Self.other
        }
        var samples = [Self.other: ProviderSample()]
        for name in directory.names {
            var sample = ProviderSample()
            for tuner in throttle.tuners(of: directory.provider(named: name))
            where tuner.stop == nil && tuner.key.senderDomain == nil {
                sample.connections += tuner.connections
                sample.rate += tuner.rate?.perSecond ?? 0
            }
            samples[name] = sample
        }
        for load in loads {
            samples[label(throttle.settings.provider(ofQueued: load.provider))]?.waiting +=
                load.due + load.leased + load.deferred
        }
        for tuner in throttle.allTuners where tuner.record.pausedUntil > throttle.now {
            samples[label(tuner.provider.name)]?.paused += 1
            if tuner.isBlocked { samples[label(tuner.provider.name)]?.blocked += 1 }
        }
        return samples
    }
}

final class ProviderMetrics: Sendable {
    private let shown = Mutex<[String: ProviderSample]>([:])

    func record(_ throttle: ThrottleSnapshot, _ loads: [GroupLoad]) {
        Task { self.record(ProviderSample.byProvider(throttle, loads)) }
    }

    private func record(_ samples: [String: ProviderSample]) {
        self.shown.withLock { shown in
            // A provider that has left the settings falls to zero.
            for name in Set(shown.keys).union(samples.keys) where shown[name] != samples[name] {
                let (sample, provider) = (samples[name] ?? ProviderSample(), [("site", name)])
                Gauge(label: "posthouse_site_messages", dimensions: provider).record(sample.waiting)
                Gauge(label: "posthouse_site_pauses", dimensions: provider).record(sample.paused)
                Gauge(label: "posthouse_site_blocks", dimensions: provider).record(sample.blocked)
                guard name != ProviderSample.other else { continue }
                Gauge(label: "posthouse_site_connections_allowed", dimensions: provider)
                    .record(sample.connections)
                Gauge(label: "posthouse_site_rate_allowed", dimensions: provider).record(
                    sample.rate)
            }
            shown = samples
        }
    }
}
