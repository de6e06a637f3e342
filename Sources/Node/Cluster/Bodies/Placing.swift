// Placing.swift - what the accepting node keeps of a body until R holders have synced it.
//
// See       BodyReplicator (the driver), BodyPlacement (the rules).

import NIOCore
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Spool
import Storage

/// A body on its way to R disks. A class, so that a lookup does not copy it.
final class Placing {
    /// Details known once the body's last byte has arrived. A class, since it is large.
    final class Ended {
        let queueID: QueueID
        let client: IncomingMessage.Client
        let enqueue: Enqueue
        /// The report's id if this message is a report; nil if it came from a client.
        let report: ReportID?
        let memory: MessageBody?
        let trailer: BodyTrailer
        let since: Instant

        init(
            queueID: QueueID, client: IncomingMessage.Client, enqueue: Enqueue, report: ReportID?,
            memory: MessageBody?, trailer: BodyTrailer, since: Instant
        ) {
            (self.queueID, self.client, self.enqueue) = (queueID, client, enqueue)
            (self.report, self.memory, self.trailer, self.since) = (report, memory, trailer, since)
        }
    }

    var placement: BodyPlacement
    /// This member is nil while the client is still sending.
    var ended: Ended?
    /// The Enqueue has been proposed already.
    var isOverlapped = false
    /// The data of a single-block body; nil if the blocks are read from the local journal.
    var blocks: ByteBuffer?
    /// All chunks of a streamed body that is complete and still in memory.
    var chunks: [ByteBuffer]?
    /// The streams opened to peers, with their numbers.
    var streams: [(number: UInt64, holder: Holder)] = []

    init(_ placement: BodyPlacement) { self.placement = placement }
}

/// Identifies a placement. A streamed body has no queue id until it is complete.
enum PlacingKey: Hashable, Comparable {
    case stream(BodyStream)
    case whole(QueueID)

    static func < (a: Self, b: Self) -> Bool {
        switch (a, b) {
        case (.stream(let a), .stream(let b)): a.raw < b.raw
        case (.whole(let a), .whole(let b)): a < b
        case (.stream, .whole): true
        case (.whole, .stream): false
        }
    }
}
