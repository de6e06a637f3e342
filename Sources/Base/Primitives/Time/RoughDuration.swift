// RoughDuration.swift - a duration as people read it.

extension Duration {
    /// Has two units at most, as in "3h 2m".
    package var roughText: String {
        let seconds = max(0, self.components.seconds)
        let units: [(name: String, length: Int64)] = [
            ("d", 86_400), ("h", 3600), ("m", 60), ("s", 1),
        ]
        guard let index = units.firstIndex(where: { seconds >= $0.length }) else { return "0s" }
        let (count, rest) = seconds.quotientAndRemainder(dividingBy: units[index].length)
        let text = "\(count)\(units[index].name)"
        guard count < 10, let next = units.dropFirst(index + 1).first, rest >= next.length else {
            return text
        }
        return "\(text) \(rest / next.length)\(next.name)"
    }
}
