// SnapshotOffer.swift - the offer and reply types of the snapshot transfer protocol.
//
// See       SnapshotSource, SnapshotSink; PeerValueCodec; Docs/Internals/Formats.md#peers.

package import Raft

/// Describes the leader's snapshot. Sent before the first piece.
package struct SnapshotOffer: Equatable, Sendable {
    /// The sender's number.
    package var id: UInt64
    /// Position of the last entry that the snapshot includes.
    package var position: LogPosition
    package var totalBytes: UInt64
    /// As Raft's codec writes it.
    package var configuration: [UInt8]
    package init(
        id: UInt64, position: LogPosition, totalBytes: UInt64, configuration: [UInt8]
    ) {
        self.id = id
        self.position = position
        self.totalBytes = totalBytes
        self.configuration = configuration
    }
}

/// The receiver's reply. Unknown values decode as `refused`.
package enum SnapshotVerdict: UInt8, Sendable, CaseIterable {
    /// Not wanted (now): offer again later.
    case refused = 0
    /// Send on from `takenBytes`.
    case taking = 1
    /// Checked, stored and current.
    case installed = 2
    /// The snapshot is corrupt, or could not be stored.
    case failed = 3
    /// The file is complete, verified and readable: the Raft message may be sent.
    case ready = 4
}
