// KeptPlacement.swift - which members are to make more copies of a kept body.
//
// Takes     what the members have answered about their disks.
// Gives     the same choice on each node that has the same answers.
// See       Cluster's KeptCensus; Docs/Internals/Storage.md#kept-content.

package import Primitives

package struct KeptPlacement: Equatable, Sendable {
    package var copies: Int
    package var zones: ZoneMap
    /// Their copies can be read, but do not count.
    package var leaving: [Holder]

    package init(copies: Int, zones: ZoneMap = ZoneMap(), leaving: [Holder] = []) {
        self.copies = copies
        self.zones = zones
        self.leaving = leaving
    }

    /// - Parameter roomy: the members that have space for more kept bodies.
    package func takers(of id: QueueID, holders: [Holder], roomy: [Holder]) -> [Holder] {
        let staying = holders.filter { !self.leaving.contains($0) }
        guard !holders.isEmpty, staying.count < self.copies else { return [] }
        let number = id.sequence &+ id.session.raw << 32
        let others = roomy.filter { !holders.contains($0) && !self.leaving.contains($0) }
            .sorted {
                (BodyCandidates.rank(number, $0), $0) < (BodyCandidates.rank(number, $1), $1)
            }
        let widest = self.zones.widestFirst(others, beyond: staying)
        return Array(widest.prefix(self.copies - staying.count))
    }
}
