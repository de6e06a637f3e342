// Array+Slices.swift - divides a long list into batches.

extension Array {
    /// The elements in their order, at most `size` at a time.
    package func slices(of size: Int) -> [[Element]] {
        stride(from: 0, to: self.count, by: size).map { Array(self[$0...].prefix(size)) }
    }
}
