// ThreeWayMerge.swift - applies one node's edits to a list that other nodes may have changed too.
//
// For example, a node has last submitted the rules [1, 2], and its file now has [1, 3]. Meanwhile
// another node has added rule 4, so the cluster has [1, 2, 4]. The result is [1, 3, 4]: the node's
// older file does not undo the other change. If both have changed one element, this node's wins.

struct ThreeWayMerge<Element: Hashable> {
    /// What this node has last submitted.
    let base: [Element]
    /// What this node has now.
    let ours: [Element]
    /// What the cluster has now.
    let theirs: [Element]

    /// - Parameter identity: is equal for two values of one thing.
    func result(by identity: (Element) -> some Hashable) -> [Element] {
        if self.ours == self.base { return self.theirs }
        if self.theirs == self.base || self.theirs == self.ours { return self.ours }
        let old = Set(self.base)
        let own = Set(self.ours)
        let edited = Set(old.symmetricDifference(own).map(identity))
        let kept = self.theirs.filter { own.contains($0) || !edited.contains(identity($0)) }
        let lasting = Set(kept)
        let wanted = self.ours.filter { lasting.contains($0) || !old.contains($0) }
        let isReordered = self.ours.filter(old.contains) != self.base.filter(own.contains)
        return isReordered ? Self.inserting(kept, into: wanted) : Self.inserting(wanted, into: kept)
    }

    /// Puts each element that `list` lacks behind the element that it follows in `others`.
    private static func inserting(_ others: [Element], into list: [Element]) -> [Element] {
        let present = Set(list)
        var followers: [Element?: [Element]] = [:]
        var previous: Element?
        for element in others {
            if present.contains(element) {
                previous = element
            } else {
                followers[previous, default: []].append(element)
            }
        }
        let first = followers[nil] ?? []
        return first + list.flatMap { [$0] + (followers.removeValue(forKey: $0) ?? []) }
    }
}
