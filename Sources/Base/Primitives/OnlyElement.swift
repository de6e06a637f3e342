// OnlyElement.swift - the element of a collection that has exactly one.

extension Collection {
    package var only: Element? { self.count == 1 ? self.first : nil }
}
