// PeerMessage.swift - the messages that nodes exchange after the handshake.
//
// Control   raft … exchange; bulk: body… , fetch… , snapshot… .
// Limits    defined here, in bytes and entries. Decoders reject larger values. Encoders trap,
//           because an oversized outgoing message is a local bug.
// See       PeerMessageCodec; Docs/Internals/Formats.md, "Messages".

package import Primitives
package import Raft
package import Replication
package import Spool

package import struct NIOCore.ByteBuffer
package import struct NodeAPI.SignInNote

package enum PeerMessage: Equatable, Sendable {
    // MARK: Control

    /// A Raft message, in Raft's own encoding.
    case raft([UInt8])
    /// A command for the leader to stamp and propose; `number` is the sender's, for the answer.
    case forward(number: UInt64, command: [UInt8])
    /// Not the leader (or not able to propose): nothing was done. `leader` 0: not known.
    case forwardRefused(number: UInt64, leader: Incarnation)
    case renew(Renewal)
    case renewed(RenewalAnswer)
    /// An encoded `BootstrapMessage`.
    case bootstrap([UInt8])
    case status(PeerStatus)
    /// Tells where a member is: the leader to a newcomer, or any member after a link has opened.
    case referral(leader: NodeName, host: String, port: UInt16)
    case signIn(SignInNote)
    /// Sent when a control link opens, and after a change.
    case inventory(NodeInventory)
    case providerUse(ProviderUse)
    case exchange(PeerExchange)

    // MARK: Bulk

    /// Starts a body that has no queue id yet. The sender chooses `stream`.
    case bodyOpen(stream: UInt64)
    /// `number` counts the stream's chunks from 0; `blocks` are whole blocks as Storage keeps them.
    case bodyChunk(stream: UInt64, number: UInt64, blocks: ByteBuffer)
    case bodyEnd(stream: UInt64, queueID: QueueID, BodyTrailer)
    /// A small body in one message.
    case bodyWhole(queueID: QueueID, BodyTrailer, blocks: ByteBuffer)
    /// Synced (invariant 8).
    case bodyStored(queueID: QueueID)
    case bodyRefused(PeerBody, PeerBodyRefusal)
    /// The sender aborts the stream. Chunks already received are garbage.
    case bodyAbandoned(stream: UInt64)
    /// Requests a stored body; the requester chooses `request`. `pieces` is flow-control credit,
    /// which bounds the requester's memory. `fetchMore` extends it.
    case fetchBody(request: UInt64, queueID: QueueID, pieces: UInt32)
    /// Grants credit for this many more pieces.
    case fetchMore(request: UInt64, pieces: UInt32)
    /// The requester ends the fetch.
    case fetchEnded(request: UInt64)
    case fetchedHead(request: UInt64, BodyTrailer)
    case fetchedPiece(request: UInt64, blocks: ByteBuffer, isLast: Bool)
    case fetchFailed(request: UInt64, PeerFetchFailure)
    case snapshotOffer(SnapshotOffer)
    /// `offset` is the byte offset in the snapshot. The frame checksum protects the piece.
    case snapshotPiece(id: UInt64, offset: UInt64, bytes: ByteBuffer)
    /// `digest`: SHA-256 of the whole.
    case snapshotDone(id: UInt64, digest: BodyDigest)
    /// `takenBytes`: all before this offset has been taken.
    case snapshotAnswer(id: UInt64, SnapshotVerdict, takenBytes: UInt64)
    /// Asks for the history of the log entries above `after`, up to `last`.
    case fetchEvents(request: UInt64, after: UInt64, last: UInt64)
    /// The first blocks of history in that range; none if the node has none.
    case fetchedEvents(request: UInt64, blocks: ByteBuffer)

    /// Bytes of one forwarded command, at most.
    package static let commandBytesMax = 8 << 20
    /// Destinations of one renewal, at most.
    package static let destinationsMax = ConnectionQuotaTable.rowsMax
    /// Bytes of one destination's name, at most.
    package static let destinationBytesMax = 320
    /// Maximum bytes of one bootstrap message.
    package static let bootstrapBytesMax = 64 << 10
    /// Maximum block or snapshot bytes per frame. With the largest head and the record's fields,
    /// this fits a journal record (8 MiB). Senders use `pieceBytes`, so other frames can
    /// interleave.
    package static let blocksBytesMax = (7 << 20) - 4096
    /// What a sender of bodies or snapshots puts in one frame, in bytes.
    package static let pieceBytes = SnapshotLimits.pieceBytes
    /// Bytes of a body's head, at most.
    package static let headBytesMax = 1 << 20
    /// Bytes of a snapshot's configuration, at most.
    package static let configurationBytesMax = 64 << 10
}

/// A node's status report. Sent first on a control link, then once a second.
package struct PeerStatus: Equatable, Sendable {
    /// The latest valid wall-clock time: the end of the year 9999.
    package static let wallMax = WallTime(milliseconds: 253_402_300_799_999)

    package var applied: LogPosition
    /// The end of the log that is synced.
    package var durable: LogPosition
    /// SMTP sessions of clients, and connections to other hosts.
    package var sessionsIn: UInt32
    package var sessionsOut: UInt32
    /// Free thousandths of the data directory's file system.
    package var diskFreePermille: UInt16
    /// Low on space: send no bodies.
    package var refusesBodies: Bool
    package var isDraining: Bool
    /// Index and state hash of the newest checkpoint.
    package var state: StateDigest
    /// The sender's wall clock at sending; from 1970 to `wallMax`.
    package var wall: WallTime
    /// No node uses this field of the frame.
    var unusedHash: UInt64 = 0

    package init(
        applied: LogPosition, durable: LogPosition, sessionsIn: UInt32, sessionsOut: UInt32,
        diskFreePermille: UInt16, refusesBodies: Bool, isDraining: Bool, state: StateDigest,
        wall: WallTime
    ) {
        self.applied = applied
        self.durable = durable
        self.sessionsIn = sessionsIn
        self.sessionsOut = sessionsOut
        self.diskFreePermille = diskFreePermille
        self.refusesBodies = refusesBodies
        self.isDraining = isDraining
        self.state = state
        self.wall = min(max(WallTime(milliseconds: 0), wall), Self.wallMax)
    }
}

/// A body's metadata, known once its last byte has arrived.
package struct BodyTrailer: Equatable, Sendable {
    package var head: [UInt8]
    package var blockCount: UInt32
    package var contentBytes: UInt64
    package var digest: BodyDigest
    package init(head: [UInt8], blockCount: UInt32, contentBytes: UInt64, digest: BodyDigest) {
        self.head = head
        self.blockCount = blockCount
        self.contentBytes = contentBytes
        self.digest = digest
    }
}

/// Identifies a body in transfer.
package enum PeerBody: Equatable, Sendable {
    case stream(UInt64)
    case queueID(QueueID)
}

/// Why a body is refused. Unknown values decode as `other`.
package enum PeerBodyRefusal: UInt8, Sendable, CaseIterable {
    case other = 0
    /// Low on space.
    case full = 1
    /// Blocks, count or digest are not what the trailer says.
    case damaged = 2
    /// A chunk out of its order, or of a stream that is not open.
    case unknownStream = 3
    case tooManyStreams = 4
    case stopping = 5
    /// Writing has failed.
    case storage = 6
}

/// Why a fetch failed. Unknown values decode as `other`.
package enum PeerFetchFailure: UInt8, Sendable, CaseIterable {
    case other = 0
    /// Never stored here, or deleted as proven garbage.
    case absent = 1
    case damaged = 2
    case tooManyRequests = 3
    case stopping = 4
    case storage = 5
}
