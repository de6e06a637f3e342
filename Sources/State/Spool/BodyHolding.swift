// BodyHolding.swift - one body that a peer streams to this node, until it is stored or dropped.
//
// Takes     the peer's chunks and end record, the local journal's sync, link loss.
// Gives     what to append and reply; a confirmation only after the sync (invariant 8).
// Never     keeps a partial body: an unfinished stream is dropped.
// See       BodyPlacement (the other side).

package import Primitives

/// The status, in the applied state, of the session that a peer claims.
package enum PeerSession: Hashable, Sendable {
    /// Open, and owned by that peer and incarnation.
    case ofPeer
    /// Newer than the locally applied state, so the claim is trusted.
    case unknown
    /// Closed, or of another node or incarnation: no command of it can make this body live.
    case foreign
}

/// What is wrong with a stream of a peer.
package enum StreamFault: UInt8, Hashable, Sendable, CaseIterable {
    /// A missing or duplicate chunk, or an end record that does not match the chunks.
    case brokenStream = 2
    /// The queue id does not belong to an open session of the peer.
    case foreignID = 3

    package var label: StaticString {
        switch self {
        case .brokenStream: "broken_stream"
        case .foreignID: "foreign_tag"
        }
    }
}

/// One stream of one incarnation of a peer.
package struct BodyHolding: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// Append the chunk without requesting a sync.
        case append
        /// Append the end record and request a sync; then call `synced`.
        case finish
        /// Tell the peer that the body is stored.
        case confirm(QueueID)
        /// Discard the chunks (with an `abandoned` record if there are any) and notify the peer.
        case refuse(StreamFault)
        /// Discard the chunks without notifying the peer.
        case drop
        case ignore
    }

    private enum State: Hashable {
        case receiving(chunks: UInt32, blocks: UInt32)
        /// The end record is appended but may not be durable yet.
        case syncing(QueueID)
        case stored(QueueID)
        case dropped
    }
    private var state = State.receiving(chunks: 0, blocks: 0)

    package init() {}

    /// The body's queue id; nil before the end record, or if the body was dropped.
    package var queueID: QueueID? {
        switch self.state {
        case .syncing(let queueID), .stored(let queueID): queueID
        case .receiving, .dropped: nil
        }
    }

    /// Chunks come in order, each once.
    package mutating func chunk(_ ordinal: UInt32, blocks: UInt32) -> Action {
        switch self.state {
        case .receiving(let chunks, let before):
            let (sum, overflow) = before.addingReportingOverflow(blocks)
            guard ordinal == chunks, chunks < .max, !overflow else {
                return self.refuse(.brokenStream)
            }
            self.state = .receiving(chunks: chunks + 1, blocks: sum)
            return .append
        case .syncing, .stored:
            // A chunk after the end record does not affect the completed body.
            return .ignore
        case .dropped: return .ignore
        }
    }

    /// - Parameters:
    ///   - end: its counts must match the received chunks plus the blocks in the end record.
    ///   - blocks: in the end record.
    ///   - session: the status of `end.queueID`'s session in the locally applied state.
    package mutating func end(
        _ end: BodyHeader, blocks: UInt32, session: PeerSession
    ) -> Action {
        guard case .receiving(let chunks, let before) = self.state else { return .ignore }
        let (sum, overflow) = before.addingReportingOverflow(blocks)
        guard end.chunkCount == chunks, !overflow, end.blockCount == sum else {
            return self.refuse(.brokenStream)
        }
        guard session != .foreign, end.queueID.session != .none, end.queueID.sequence > 0 else {
            return self.refuse(.foreignID)
        }
        self.state = .syncing(end.queueID)
        return .finish
    }

    /// The local journal has synced the end record.
    package mutating func synced() -> Action {
        guard case .syncing(let queueID) = self.state else { return .ignore }
        self.state = .stored(queueID)
        return .confirm(queueID)
    }

    /// The peer aborted the stream. A complete body stays until it is proven garbage.
    package mutating func abandoned() -> Action { self.lost() }

    /// The link broke. A complete body stays, because the peer may have counted this copy.
    package mutating func lost() -> Action {
        switch self.state {
        case .receiving:
            self.state = .dropped
            return .drop
        case .syncing, .stored, .dropped: return .ignore
        }
    }

    private mutating func refuse(_ reason: StreamFault) -> Action {
        self.state = .dropped
        return .refuse(reason)
    }
}
