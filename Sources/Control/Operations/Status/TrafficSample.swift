// TrafficSample.swift - the gauges of providers and accounts that come from statistics and tables.
//
// Limits    `providersMax` providers and `accountsMax` accounts in each gauge, however many there
//           are.
// See       TrafficMetrics; Docs/Internals/History.md#statistics.

import API
import MailQueue
import Primitives
import QueueModel

/// The values are the whole cluster's, so all nodes show the same.
struct TrafficSample {
    typealias Series = [[String]: Double]

    static let providersMax = 50
    static let accountsMax = 10
    /// Below this share of its quota, an account has no series for it.
    static let quotaRatioMin = 0.1

    var providerRates: Series = [:]
    var providerDelays: Series = [:]
    var accountRates: Series = [:]
    var accounts: Series = [:]
    var queued: Series = [:]
    var quotas: Series = [:]
    var badMailboxes: Series = [:]
    var complaints: Series = [:]
    var braked: Series = [:]

    /// - Parameter stats: by provider, the busiest first.
    mutating func add(providers stats: StatsDocument, seconds: Double, isNamed: (String) -> Bool) {
        let rows = stats.rows.filter { $0.name.map(isNamed) == true }.prefix(Self.providersMax)
        self.providerRates = Self.rates(rows, of: stats.total, rest: ProviderSample.other, seconds)
            .filter { $0.key[1] != "accepted" }
        for row in rows {
            self.providerDelays[[row.name ?? ""]] = row.deliveryMean.map { Double($0) / 1000 }
        }
    }

    /// - Parameter stats: by account, the busiest first.
    mutating func add(accounts stats: StatsDocument, seconds: Double) {
        let rows = stats.rows.prefix(Self.accountsMax)
        self.accountRates = Self.rates(rows, of: stats.total, rest: StatsRow.otherNames, seconds)
    }

    private static func rates(
        _ rows: ArraySlice<StatsRow>, of total: StatsRow, rest: String, _ seconds: Double
    ) -> Series {
        let results: [(String, (StatsRow) -> UInt64)] = [
            ("accepted", \.accepted), ("delivered", \.delivered), ("deferred", \.deferred),
            ("failed", { $0.returned + $0.expired }),
        ]
        var series: Series = [:]
        for (result, count) in results {
            var left = count(total)
            for row in rows {
                series[[row.name ?? rest, result]] = Double(count(row)) / seconds
                left -= min(left, count(row))
            }
            series[[rest, result], default: 0] += Double(left) / seconds
        }
        return series
    }

    mutating func add(accounts: [AccountRow]) {
        let living = accounts.filter { $0.life == .active }
        let paused = living.count { $0.pause != nil }
        self.accounts[["active"]] = Double(living.count - paused)
        self.accounts[["paused"]] = Double(paused)
        // The newest, so that pauses which nobody ends cannot hide a further one.
        let times = living.compactMap { account in
            account.pause.flatMap {
                $0.by == MailQueue.brakeName ? (account.name, Double($0.at.milliseconds)) : nil
            }
        }
        self.braked = Self.largest(times).mapValues { _ in 1 }
    }

    mutating func add(
        loads: [(account: AccountRow, used: AccountLoad)], queueLimit: AccountLoad
    ) {
        self.queued = Self.largest(loads.map { ($0.account.name, Double($0.used.messages)) })
        let ratios = loads.map { account, used in
            let quota = AccountQuota.of(account, inQueueOf: queueLimit)
            let messages = Double(used.messages) / Double(max(1, quota.messages))
            return (account.name, max(messages, Double(used.bytes) / Double(max(1, quota.bytes))))
        }
        self.quotas = Self.largest(ratios.filter { $0.1 >= Self.quotaRatioMin })
    }

    mutating func add(reported: [(name: String, badMailboxes: BrakeShare, complaints: BrakeShare)])
    {
        func ratio(_ name: String, _ share: BrakeShare) -> (String, Double)? {
            share.isEnough ? (name, Double(share.count) / Double(max(1, share.recipients))) : nil
        }
        self.badMailboxes = Self.largest(reported.compactMap { ratio($0.name, $0.badMailboxes) })
        self.complaints = Self.largest(reported.compactMap { ratio($0.name, $0.complaints) })
    }

    /// Equal values go by name, so that all nodes choose the same.
    private static func largest(_ values: [(String, Double)]) -> Series {
        let sorted = values.sorted { ($1.1, $0.0) < ($0.1, $1.0) }.prefix(Self.accountsMax)
        return Series(sorted.map { ([$0.0], $0.1) }, uniquingKeysWith: max)
    }
}
