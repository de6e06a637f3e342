// SnapshotLimits.swift - size and time limits for sending and receiving snapshots.

import Primitives
package import Raft

/// Sizes and times. The defaults are the product's; tests use small ones.
package struct SnapshotLimits: Sendable {
    /// Bytes per piece; small enough for other frames to interleave.
    package static let pieceBytes = 256 << 10

    /// Limits of the in-memory log.
    package var log = LogLimits()
    /// This many bytes of applied entries trigger a checkpoint.
    package var checkpointBytes: UInt64 = 32 << 20
    /// Bytes of one piece.
    package var pieceBytes = Self.pieceBytes
    /// Maximum bytes sent but not yet acknowledged.
    package var windowBytes: UInt64 = 4 << 20
    /// Delay before a refused or failed snapshot is offered again.
    package var pause = Duration.seconds(1)
    /// A transfer is aborted after this much silence. Verifying a large snapshot takes long.
    package var silence = Duration.seconds(120)
    /// An export that nobody has read for so long is removed.
    package var idle = Duration.seconds(30)
    package init() {}
}
