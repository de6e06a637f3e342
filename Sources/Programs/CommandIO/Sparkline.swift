// Sparkline.swift - the last values of a number, as a curve of one line.

package struct Sparkline: Sendable {
    package static let valuesMax = 300
    private static let bars = Array("▁▂▃▄▅▆▇█")

    /// The oldest first; nil where the number was not known.
    private var values: [Double?] = []

    package init() {}

    package var last: Double? { self.values.last ?? nil }

    package mutating func add(_ value: Double?) {
        self.values.append(value)
        if self.values.count > Self.valuesMax { self.values.removeFirst() }
    }

    /// The largest of the last `width` values.
    package func peak(width: Int) -> Double {
        self.values.suffix(width).compactMap { $0 }.max() ?? 0
    }

    /// The scale begins at 0, and only 0 gets the lowest bar. The newest value is at the right.
    package func text(width: Int) -> String {
        let peak = self.peak(width: width)
        let curve = self.values.suffix(width).map { value -> Character in
            guard let value else { return " " }
            guard value > 0 else { return Self.bars[0] }
            return Self.bars[max(1, Int((value / peak * Double(Self.bars.count - 1)).rounded()))]
        }
        return String(repeating: " ", count: width - curve.count) + String(curve)
    }
}
