// NodeMachineCheckpoints.swift - checkpoints of the queue, and the log that they make needless.

package import MailQueue
package import Primitives
package import Raft

extension NodeMachine {
    /// Hash of the queue at `applied`; equal on all nodes (invariant 7).
    package mutating func stateHash() -> UInt64 { self.queue.stateHash() }

    // Begins a checkpoint of the queue at `applied`; see `MailQueue.beginCheckpoint`.

    package mutating func beginCheckpoint() { self.queue.beginCheckpoint() }

    package mutating func encodeCheckpoint(
        rows limit: Int, bytesMax: Int, into batch: inout RowBatch
    ) -> Bool {
        self.queue.encodeCheckpoint(rows: limit, bytesMax: bytesMax, into: &batch)
    }

    package mutating func sealCheckpoint() -> CheckpointSeal { self.queue.sealCheckpoint() }

    package mutating func endCheckpoint() { self.queue.endCheckpoint() }

    package mutating func abortCheckpoint(rows limit: Int) -> Bool {
        self.queue.abortCheckpoint(rows: limit)
    }

    /// Compacts the log. A sole member drops all applied entries. Otherwise, entries covered by the
    /// newest checkpoint are dropped, subject to `limits`.
    ///
    /// - Parameters:
    ///   - checkpoint: the newest checkpoint's index.
    ///   - snapshot: the index of a snapshot being built, if any.
    package mutating func compact(
        checkpoint: UInt64, within limits: LogLimits, snapshot: UInt64?
    ) {
        guard !self.isSoleVoter else { return self.replica.compact(to: self.applied.index) }
        self.replica.compact(to: checkpoint, within: limits, snapshot: snapshot)
    }
}
