// Collections.swift - general operations that the services of a node share.

import Primitives

extension Dictionary where Key: Comparable {
    package var sortedByKey: [Element] { self.sorted { $0.key < $1.key } }
}

extension Collection {
    package var nilIfEmpty: Self? { self.isEmpty ? nil : self }
}

extension Array {
    package func slices(of size: Int) -> [[Element]] {
        stride(from: 0, to: self.count, by: size).map { Array(self[$0...].prefix(size)) }
    }
}

extension Optional {
    /// The value as the only element, or an empty array.
    package var asArray: [Wrapped] { self.map { [$0] } ?? [] }
}

extension String {
    package var hasControlCharacter: Bool { self.unicodeScalars.contains(where: \.isControlling) }
}

extension Collection<UInt8> {
    /// Decodes the bytes, and replaces invalid sequences by U+FFFD.
    @inlinable  // Callers need the fast path for their own type of collection.
    package var utf8Text: String { String(decoding: self, as: UTF8.self) }
}
