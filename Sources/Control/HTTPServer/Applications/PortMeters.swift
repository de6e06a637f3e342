// PortMeters.swift - the metrics of `api.listen`.

import Metrics

final class PortMeters: Sendable {
    enum Cut: String, CaseIterable {
        /// No trusted proxy where one is needed, or no valid PROXY header.
        case proxy
        /// No room, and no idle connection to replace.
        case full
        /// It has made room for another.
        case replaced
        case slow
    }

    private let connections = Gauge(label: "posthouse_api_connections")
    private let answers = ["ok", "unauthorized", "refused", "unavailable"].map {
        Counter(label: "posthouse_api_requests_total", dimensions: [("result", $0)])
    }
    private let cuts = Dictionary(
        uniqueKeysWithValues: Cut.allCases.map {
            let label = "posthouse_api_connections_cut_total"
            return ($0, Counter(label: label, dimensions: [("reason", $0.rawValue)]))
        })

    func count(connections: Int) { self.connections.record(connections) }

    func count(_ cut: Cut, times: Int = 1) { self.cuts[cut]?.increment(by: times) }

    func count(status: Int) {
        self.answers[status < 400 ? 0 : status == 401 ? 1 : status < 500 ? 2 : 3].increment()
    }
}
