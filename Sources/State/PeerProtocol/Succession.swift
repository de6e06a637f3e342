// Succession.swift - how the id of a recovered cluster names the cluster that it replaces.
//
// Suppose that two of three nodes fail, and the operator recovers a new cluster from the third. If
// the two old nodes returned, they could elect a leader and deliver the same mail again.
//
// The upper 40 bits of the new cluster's id are therefore a hash of the old id. The lowest bit is
// 1, and the other bits are random. An old node that reads this id in a peer's Hello recognizes
// that its cluster was replaced, and stops. This needs no new field on disk or in the Hello.

package import Primitives

extension ClusterID {
    private static let randomBits: UInt64 = (1 << 24) - 1

    package func successor(random: UInt64) -> ClusterID {
        var hash = StableHash()
        hash.add(self.raw)
        return ClusterID(raw: hash.value & ~Self.randomBits | random & Self.randomBits | 1)
    }

    package func replaces(_ other: ClusterID) -> Bool {
        other.raw != 0 && other != self && other.successor(random: self.raw) == self
    }
}
