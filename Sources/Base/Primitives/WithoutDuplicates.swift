// WithoutDuplicates.swift - removes the duplicates from a list, and keeps its order.

extension Sequence {
    /// Keeps the first of the elements that have the same key.
    package func withoutDuplicates<Key: Hashable>(by key: (Element) -> Key) -> [Element] {
        var seen: Set<Key> = []
        return self.filter { seen.insert(key($0)).inserted }
    }
}

extension Sequence where Element: Hashable {
    /// Keeps the first of equal elements.
    package var withoutDuplicates: [Element] { self.withoutDuplicates { $0 } }
}
