// TrafficCurves.swift - the whole cluster's rates, from the totals of one status after another.

import API
import CommandIO

struct TrafficCurves {
    private(set) var rates = ["accepted", "delivered", "deferred", "failed"].map {
        (name: $0, curve: Sparkline())
    }
    private(set) var queued = Sparkline()
    private var before: (counts: [UInt64], at: Int64)?

    /// - Parameter status: nil if the node has not answered.
    mutating func add(_ status: ClusterDocument?, atMilliseconds now: Int64) {
        // Without a quorum the totals stand still, whatever the other nodes do.
        let totals = status?.health == .noQuorum ? nil : status?.totals
        let counts = totals.map { [$0.accepted, $0.delivered, $0.deferred, $0.failed] }
        for index in self.rates.indices {
            var rate: Double?
            if let counts, let before, now > before.at, counts[index] >= before.counts[index] {
                rate = Double(counts[index] - before.counts[index]) * 1000 / Double(now - before.at)
            }
            self.rates[index].curve.add(rate)
        }
        self.queued.add(status?.queue.map { Double($0.messages) })
        self.before = counts.map { ($0, now) }
    }

    /// A line for each number.
    func lines(columns: Int) -> [String] {
        let width = min(Sparkline.valuesMax, max(10, columns - 38))
        func line(_ name: String, _ curve: Sparkline, _ text: (Double) -> String) -> String {
            let value = curve.last.map(text) ?? "-"
            let gap = String(repeating: " ", count: max(1, 19 - name.count - value.count))
            return "\(name)\(gap)\(value)  \(curve.text(width: width))  "
                + "peak \(text(curve.peak(width: width)))"
        }
        return self.rates.map { line($0.name, $0.curve, Human.rate) }
            + [line("queued", self.queued) { Human.count(Int($0)) }]
    }

    /// The newest numbers on one line.
    var summary: String {
        let rates = self.rates.map { "\($0.name) \($0.curve.last.map(Human.rate) ?? "-")" }
        let queued = "queued \(self.queued.last.map { Human.count(Int($0)) } ?? "-")"
        return (rates + [queued]).joined(separator: "  ")
    }
}
