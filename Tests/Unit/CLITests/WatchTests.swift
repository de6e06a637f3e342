import API
import CommandIO
import Testing

@testable import CLI

@Suite("cluster status --watch")
struct WatchTests {
    private func status(accepted: UInt64) -> ClusterDocument {
        var (status, totals) = (ClusterDocument(), ClusterDocument.Totals())
        totals.accepted = accepted
        (status.status, status.totals) = ("healthy", totals)
        return status
    }

    @Test func `a curve tells nothing from little, and has a gap for what is not known`() {
        var curve = Sparkline()
        for value in [0, 1, nil, 1000] as [Double?] { curve.add(value) }
        #expect(curve.text(width: 6) == "  ▁▂ █")
        #expect(curve.text(width: 1) == "█")
    }

    @Test func `silence and a total that falls make gaps, not peaks`() {
        var curves = TrafficCurves()
        var rates: [Double?] = []
        for (step, total) in ([0, 20, nil, 900, 910, 5] as [UInt64?]).enumerated() {
            curves.add(total.map(self.status), atMilliseconds: Int64(step) * 2000)
            rates.append(curves.rates[0].curve.last)
        }
        #expect(rates == [nil, 10, nil, nil, 5, nil])
    }

    @Test func `a large cluster fits a small screen, and its dead node shows`() {
        var status = self.status(accepted: 0)
        status.nodes = (0..<60).map { number in
            var node = ClusterDocument.Node()
            (node.name, node.state) = ("n\(number)", number == 59 ? "unreachable" : "ready")
            return node
        }
        let lines = WatchScreen(status).lines(columns: 60, rows: 24)
        #expect(lines.count == 23 && lines.allSatisfy { $0.count <= 60 })
        #expect(lines.contains { $0.hasPrefix("  n59 ") })
        #expect(lines.last?.hasSuffix("more lines") == true)
    }

    @Test func `a provider that takes nothing comes before one that is slow`() {
        let providers = ["fast", "slow", "blocked", "idle"].map { name in
            var provider = SitesDocument.Site()
            (provider.provider, provider.title) = (name, name)
            if name == "blocked" { (provider.state, provider.queue.due) = (name, 1) }
            return provider
        }
        let stats = [("fast", 20), ("slow", 9000 as UInt64)].map { name, mean in
            var row = StatsRow()
            (row.name, row.deliveryMean) = (name, mean)
            return row
        }
        let names = SlowProviders(providers, stats).lines.dropFirst().map {
            $0.prefix { $0 != " " }
        }
        #expect(names == ["blocked", "slow", "fast"])
    }
}
