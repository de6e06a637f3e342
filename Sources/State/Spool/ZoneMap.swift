// ZoneMap.swift - which nodes may fail together.
//
// A node without a zone shares none with another node. So while zones are being set, one node
// after the other, no copy is moved for lack of knowledge.
// See       Docs/Internals/Membership.md#zones.

package import Primitives

package struct ZoneMap: Hashable, Sendable {
    /// Never iterated.
    private let zones: [NodeName: String]

    /// With fewer than two zones there is nothing to spread over, and the map is empty.
    package init(_ zones: [NodeName: String] = [:]) {
        self.zones = Set(zones.values).count > 1 ? zones : [:]
    }

    package var isEmpty: Bool { self.zones.isEmpty }

    package subscript(node: NodeName) -> String? { self.zones[node] }

    /// Whether one of `others` is in the holder's zone.
    package func isCovered(_ holder: Holder, by others: some Sequence<Holder>) -> Bool {
        guard let zone = self.zones[holder.node] else { return others.contains(holder) }
        return others.contains { self.zones[$0.node] == zone }
    }

    /// How many zones the holders are in.
    package func span(_ holders: [Holder], atMost limit: Int) -> Int {
        var count = 0
        for index in holders.indices where count < limit {
            if !self.isCovered(holders[index], by: holders[..<index]) { count += 1 }
        }
        return count
    }

    /// The candidates in their order, but first those that each add a zone to `holders`.
    package func widestFirst(_ candidates: [Holder], beyond holders: [Holder] = []) -> [Holder] {
        guard !self.isEmpty else { return candidates }
        var (first, rest) = ([Holder](), [Holder]())
        for candidate in candidates {
            if self.isCovered(candidate, by: holders) || self.isCovered(candidate, by: first) {
                rest.append(candidate)
            } else {
                first.append(candidate)
            }
        }
        return first + rest
    }
}
