// SlowProviders.swift - the providers at which mail waits longest.
//
// Order     providers with late mail come first, and then those that hold mail up.

import API
import CommandIO

struct SlowProviders {
    static let shownMax = 5
    /// The time of the statistics that it uses.
    static let span = "5m"

    private(set) var lines: [String]

    init(unknown cause: String) {
        self.lines = ["Slowest providers: not known; \(Human.safe(cause))"]
    }

    /// - Parameter stats: rows by provider.
    init(_ providers: [SitesDocument.Site], _ stats: [StatsRow]) {
        let means = Dictionary(
            stats.compactMap { row in row.deliveryMean.map { (row.name ?? "", $0) } },
            uniquingKeysWith: max)
        func waiting(_ provider: SitesDocument.Site) -> Int {
            provider.queue.due + provider.queue.leased + provider.queue.deferred
        }
        func weight(_ provider: SitesDocument.Site) -> (Int, Int, UInt64, Int) {
            let isHindered =
                waiting(provider) > 0 && provider.state != SitesDocument.State.open.rawValue
            return (
                provider.late, isHindered ? 1 : 0,
                means[provider.provider] ?? (isHindered ? .max : 0), waiting(provider)
            )
        }
        var table = TextTable(["SLOWEST PROVIDERS", "STATE"])
            .adding(.right, ["WAITING", "MEAN DELAY"])
            .adding(.left, ["LAST REPLY"])
        table.rows = providers.filter { waiting($0) > 0 || means[$0.provider] != nil }
            .sorted { weight($0) > weight($1) }.prefix(Self.shownMax)
            .map { provider in
                [
                    Human.safe(provider.title, limit: 28), Human.safe(provider.state),
                    Human.count(waiting(provider)), means[provider.provider].map(Self.delay) ?? "-",
                    Human.safe(provider.lastReply?.reply ?? "-", limit: StatusLine.charactersMax),
                ]
            }
        self.lines =
            table.rows.isEmpty
            ? ["Slowest providers: no mail in the last \(Self.span)"]
            : table.text.split(separator: "\n").map(String.init)
    }

    init(asking client: AdminClient) {
        var query = StatsQuery()
        (query.by, query.since, query.limit) = ("site", Self.span, SitesDocument.providersMax)
        do throws(CommandFailure) {
            let providers = try client.call(API.listProviders).value.providers
            var stats = StatsDocument()
            do throws(CommandFailure) {
                stats = try client.stats(query)
            } catch {
                // The providers are of use without their delays.
                if error.status != .tryAgain { throw error }
            }
            self.init(providers, stats.rows)
        } catch {
            self.init(unknown: error.message)
        }
    }

    private static func delay(_ milliseconds: UInt64) -> String {
        milliseconds < 1000
            ? "\(milliseconds)ms" : Human.span(milliseconds: Int64(clamping: milliseconds))
    }
}
