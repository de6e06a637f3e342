// Compaction.swift - how much of the log stays in memory for members that lack it.
//
// Takes     the newest checkpoint's index. Restarts and snapshots need every entry after it.
// Gives     a log that serves slightly lagging members and stays bounded when a member is down.
// Limits    LogLimits. A member that lacks compacted entries needs a snapshot.
// See       Docs/Internals/Consensus.md, "Log in memory".

/// Bytes of the log in memory, by `Entry.sizeBytes`.
package struct LogLimits: Hashable, Sendable {
    /// Always kept, so that a future leader can serve slightly lagging members.
    package var tailBytes: UInt64 = 16 << 20
    /// Kept for members that lack it.
    package var keptBytesMax: UInt64 = 64 << 20
    /// The limit during a snapshot transfer: the receiver will need the entries that follow.
    package var snapshotBytesMax: UInt64 = 256 << 20

    package init() {}
}

extension Raft {
    /// Drops checkpointed entries up to `index` that no member needs or that exceed the limits.
    ///
    /// - Parameter snapshot: the index of the snapshot being created, if any.
    package mutating func compact(
        to index: UInt64, within limits: LogLimits, snapshot: UInt64?
    ) {
        guard self.log.bytes > limits.tailBytes, self.log.base.index < index else { return }
        let (needed, isSending) = self.needed(snapshot)
        let limit = isSending ? limits.snapshotBytesMax : limits.keptBytesMax
        let end = self.log.compactionEnd(index) { entry, bytes in
            bytes <= limits.tailBytes || (entry > needed && bytes <= limit)
        }
        self.log.compact(to: end)
    }

    /// The index up to which all members have the log. Only the leader knows it; other members keep
    /// just the tail.
    private func needed(_ snapshot: UInt64?) -> (index: UInt64, isSending: Bool) {
        guard self.role == .leader else { return (.max, false) }
        var least = snapshot ?? .max
        var isSending = snapshot != nil
        for peer in self.membership.peers where peer.id != self.id {
            var has = peer.progress.match
            if peer.progress.state == .snapshot {
                isSending = true
                has = max(has, peer.progress.pendingSnapshot)
            }
            least = min(least, has)
        }
        return (least, isSending)
    }
}
