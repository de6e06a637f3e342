// Succession.swift - how the id of a recovered cluster names the cluster that it replaces.
//
// Why       two old disks that return would elect a leader and deliver their mail again. The id
//           lets them see that they were replaced, and needs no new field on disk or in the Hello.
// Format    the upper 40 bits are a hash of the old id; the others are random.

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
