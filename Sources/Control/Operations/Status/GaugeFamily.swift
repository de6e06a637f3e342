// GaugeFamily.swift - a gauge whose labels come and go, such as the ten busiest accounts.

import Metrics

struct GaugeFamily {
    private let name: String
    private let labels: [String]
    private var shown: [[String]: Gauge] = [:]

    init(label name: String, by labels: String...) { (self.name, self.labels) = (name, labels) }

    /// Replaces all series. One that is left out disappears, so that they cannot pile up.
    ///
    /// - Parameter values: by the values of the labels.
    mutating func record(_ values: [[String]: Double]) {
        for key in self.shown.keys where values[key] == nil {
            self.shown.removeValue(forKey: key)?.destroy()
        }
        for (key, value) in values {
            let gauge =
                self.shown[key] ?? Gauge(label: self.name, dimensions: Array(zip(self.labels, key)))
            gauge.record(value)
            self.shown[key] = gauge
        }
    }
}
