// Orders.swift - gives the contents of dictionaries and lists a fixed order.

extension Dictionary where Key == String {
    var byName: [Element] { self.sorted { $0.key < $1.key } }
}

extension Array where Element: Hashable {
    /// Keeps the first of equal elements.
    var distinct: [Element] {
        var seen: Set<Element> = []
        return self.filter { seen.insert($0).inserted }
    }
}
