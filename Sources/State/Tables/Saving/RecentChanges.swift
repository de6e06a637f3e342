// RecentChanges.swift - how much the batches between two log entries have changed.
//
// Gives     when a node must make a checkpoint, and when writers must wait for one. All nodes apply
//           the same batches, so one node can answer this for each of its peers.
// Limits    so a node holds about `stepsMax` MiB of unsaved rows, however long an import runs.

package struct RecentChanges: Sendable {
    /// About what an unsaved change takes in memory, apart from its key and value.
    private static let changeBytes = 128
    private static let stepsPerCheckpoint = 8
    private static let stepsMax = 48
    /// More than a leader keeps of its log; a node that lags further gets a snapshot.
    private static let stepsKept = 512

    /// Simulations lower it.
    package var stepBytes = 1 << 20
    private var bytes = 0
    /// The entries at which a step was completed, ascending.
    private var steps: [UInt64] = []

    package init() {}

    package mutating func applied(_ batch: TableBatch, at index: UInt64) {
        self.bytes += batch.byteCount + batch.changes.count * Self.changeBytes
        self.steps += repeatElement(index, count: self.bytes / self.stepBytes)
        self.bytes %= self.stepBytes
        self.steps.removeFirst(max(0, self.steps.count - Self.stepsKept))
    }

    /// - Parameter saved: the index of a node's newest checkpoint.
    package func needsCheckpoint(saved: UInt64, applied: UInt64) -> Bool {
        self.steps.count { saved < $0 && $0 <= applied } >= Self.stepsPerCheckpoint
    }

    package func isOverloaded(saved: UInt64, applied: UInt64) -> Bool {
        self.steps.count { saved < $0 && $0 <= applied } >= Self.stepsMax
    }
}
