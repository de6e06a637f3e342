// Selections.swift - chooses and orders the items that a report names.

extension Dictionary where Key == String {
    /// Entries of the same size are ordered by their keys.
    func largestFirst(by size: (Value) -> Int) -> [Element] {
        self.sorted { (size($1.value), $0.key) < (size($0.value), $1.key) }
    }
}
