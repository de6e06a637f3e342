// SlowSites.swift - the sites at which mail waits longest.
//
// Order     sites that hold mail up come first, since that delay shows in no delivery yet.

import API
import CommandIO

struct SlowSites {
    static let shownMax = 5
    /// The time of the statistics that it uses.
    static let span = "5m"

    private(set) var lines: [String]

    init(unknown cause: String) {
        self.lines = ["Slowest providers: not known; \(Human.safe(cause))"]
    }

    /// - Parameter stats: rows by site.
    init(_ sites: [SitesDocument.Site], _ stats: [StatsRow]) {
        let means = Dictionary(
            stats.compactMap { row in row.deliveryMean.map { (row.name ?? "", $0) } },
            uniquingKeysWith: max)
        func waiting(_ site: SitesDocument.Site) -> Int {
            site.queue.due + site.queue.leased + site.queue.deferred
        }
        func weight(_ site: SitesDocument.Site) -> (Int, UInt64, Int) {
            let isHindered = waiting(site) > 0 && site.state != SitesDocument.State.open.rawValue
            return (isHindered ? 1 : 0, means[site.site] ?? (isHindered ? .max : 0), waiting(site))
        }
        var table = TextTable([
            ("SLOWEST PROVIDERS", .left), ("STATE", .left), ("WAITING", .right),
            ("MEAN DELAY", .right), ("LAST REPLY", .left),
        ])
        table.rows = sites.filter { waiting($0) > 0 || means[$0.site] != nil }
            .sorted { weight($0) > weight($1) }.prefix(Self.shownMax)
            .map { site in
                [
                    Human.safe(site.title, limit: 28), Human.safe(site.state),
                    Human.count(waiting(site)), means[site.site].map(Self.delay) ?? "-",
                    Human.safe(site.lastReply?.reply ?? "-", limit: StatusLine.charactersMax),
                ]
            }
        self.lines =
            table.rows.isEmpty
            ? ["Slowest providers: no mail in the last \(Self.span)"]
            : table.text.split(separator: "\n").map(String.init)
    }

    init(asking client: AdminClient) {
        var query = StatsQuery()
        (query.by, query.since, query.limit) = ("site", Self.span, SitesDocument.sitesMax)
        do throws(CommandFailure) {
            let sites = try client.call(API.listSites).value.sites
            var stats = StatsDocument()
            do throws(CommandFailure) {
                let answer: Answer<StatsDocument> = try client.answer(
                    client.bytes(API.showStats, Nothing(), query: query))
                stats = answer.value
            } catch {
                // Before an upgrade is finalized there are no statistics, and so no delays.
                if error.status != .tryAgain { throw error }
            }
            self.init(sites, stats.rows)
        } catch {
            self.init(unknown: error.message)
        }
    }

    private static func delay(_ milliseconds: UInt64) -> String {
        milliseconds < 1000
            ? "\(milliseconds)ms" : Human.span(milliseconds: Int64(clamping: milliseconds))
    }
}
