// TrafficMetrics.swift - updates the Prometheus gauges of providers and accounts.
//
// A counter for each account would give a large cluster tens of thousands of series. Instead, every
// 15 seconds, each node computes a `TrafficSample` from the replicated statistics of the current
// and the previous minute, and from the queue's load for each account that has mail. So the gauges
// add no work for a message, and all nodes derive them from the same data. Each gauge has only its
// top ten accounts, and the series of other accounts are removed.
//
// For example, a sample at 12:01:30 covers the 90 seconds since 12:00:00. If 900 recipients were
// delivered to a provider in that time, the gauge shows 10 a second.
//
// A node that cannot read the current state records an empty sample, so that it does not contradict
// the other nodes.

import API
import Cluster
import Logging
import MailQueue
import Metrics
import Networking
import Primitives
import QueueModel
import Synchronization
import Tables
import Throttle

final class TrafficMetrics: Sendable {
    /// A sample is taken at one of this many reports of the node.
    private static let reportsPerSample = 3

    private struct State {
        var reports = 0
        var isSampling = false
        var providerRates = GaugeFamily(
            label: "posthouse_site_recipient_rate", by: "site", "result")
        var providerDelays = GaugeFamily(label: "posthouse_site_delivery_seconds", by: "site")
        var accountRates = GaugeFamily(
            label: "posthouse_account_recipient_rate", by: "account", "result")
        var accounts = GaugeFamily(label: "posthouse_accounts", by: "state")
        var queued = GaugeFamily(label: "posthouse_account_messages", by: "account")
        var quotas = GaugeFamily(label: "posthouse_account_quota_used_ratio", by: "account")
        var bad = GaugeFamily(label: "posthouse_account_bad_mailbox_ratio", by: "account")
        var complaints = GaugeFamily(label: "posthouse_account_complaint_ratio", by: "account")
        var braked = GaugeFamily(label: "posthouse_account_paused_by_brake", by: "account")
    }

    private let state = Mutex(State())

    /// Call at each report of the node.
    func sampleIfDue(_ service: StatusService) {
        let isDue = self.state.withLock { state in
            defer { state.reports += 1 }
            guard state.reports % Self.reportsPerSample == 0, !state.isSampling else {
                return false
            }
            state.isSampling = true
            return true
        }
        guard isDue else { return }
        Task {
            do {
                self.record(try await service.trafficSample())
            } catch {
                // A node that catches up shows nothing, so that it cannot contradict the others.
                service.node.logger.debug(
                    "the gauges of sites and accounts are left out", metadata: ["cause": "\(error)"]
                )
                self.record(TrafficSample())
            }
        }
    }

    private func record(_ sample: TrafficSample) {
        self.state.withLock { state in
            state.providerRates.record(sample.providerRates)
            state.providerDelays.record(sample.providerDelays)
            state.accountRates.record(sample.accountRates)
            state.accounts.record(sample.accounts)
            state.queued.record(sample.queued)
            state.quotas.record(sample.quotas)
            state.bad.record(sample.badMailboxes)
            state.complaints.record(sample.complaints)
            state.braked.record(sample.braked)
            state.isSampling = false
        }
    }
}

extension StatusService {
    fileprivate func trafficSample() async throws -> TrafficSample {
        let (wall, settings) = (SystemClock.wallTime(), self.throttle)
        let (accounts, loads, reported) = try await self.node.read { queue, now in
            (
                queue.records.tables.rows(AccountRow.self, at: now), queue.accountsWithMail,
                queue.existingReportedAccounts(settings, at: wall)
            )
        }
        var sample = TrafficSample()
        sample.add(accounts: accounts.all())
        sample.add(loads: loads, queueLimit: self.queueLimit)
        sample.add(
            reported: reported.map { ($0.name, $0.finding.badMailboxes, $0.finding.complaints) })

        // The sample covers the previous minute and the elapsed part of the current minute.
        let start = Resolution.minute.start(of: Resolution.minute.period(of: wall) - 1)
        let seconds = Double(wall.milliseconds - start.milliseconds) / 1000
        var query = StatsQuery()
        (query.since, query.by, query.limit) = (start.rfc3339, "site", StatsQuery.pageRows)
        let providers = try await self.statistics(query)
        sample.add(providers: providers, seconds: seconds) {
            settings.directory.provider(named: $0).isNamed
        }
        (query.by, query.limit) = ("account", TrafficSample.accountsMax)
        sample.add(accounts: try await self.statistics(query), seconds: seconds)
        return sample
    }
}
