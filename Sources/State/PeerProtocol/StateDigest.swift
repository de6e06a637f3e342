// StateDigest.swift - what nodes compare to find out whether their states are the same.

/// The hash of the queue at one applied index; index 0: none.
package struct StateDigest: Equatable, Sendable {
    package var index: UInt64
    package var hash: UInt64
    package init(index: UInt64, hash: UInt64) {
        self.index = index
        self.hash = hash
    }
    package static let none = StateDigest(index: 0, hash: 0)
}
