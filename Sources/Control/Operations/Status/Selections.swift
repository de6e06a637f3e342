// Selections.swift - chooses and orders the items that a report names.

extension Array {
    /// The element, if there is exactly one.
    var only: Element? { self.count == 1 ? self[0] : nil }

    /// Keeps the first of the elements that have the same key, and their order.
    func withoutDuplicates<Key: Hashable>(by key: (Element) -> Key) -> [Element] {
        var seen: Set<Key> = []
        return self.filter { seen.insert(key($0)).inserted }
    }
}

extension Dictionary where Key == String {
    /// Entries of the same size are ordered by their keys.
    func largestFirst(by size: (Value) -> Int) -> [Element] {
        self.sorted { (size($1.value), $0.key) < (size($0.value), $1.key) }
    }
}
