// PeerMessageCodec.swift - messages as frames, and back.
//
// Fails     a malformed payload throws CodecError and ends the connection. An unknown kind is not
//           an error, because later versions may add kinds.
// See       Docs/Internals/Formats.md, "Messages".

package import Primitives
import Raft
import Replication
import Spool

package import struct NIOCore.ByteBuffer
import struct NodeAPI.SignInNote

extension PeerMessage {
    /// Blocks of at least this size are sent as a separate buffer, without copying.
    static let tailBytesMin = 4096

    package var kind: PeerFrameKind {
        switch self {
        case .raft: .raft
        case .forward: .forward
        case .forwardRefused: .forwardRefused
        case .renew: .renew
        case .renewed: .renewed
        case .bootstrap: .bootstrap
        case .status: .status
        case .referral: .referral
        case .signIn: .signIn
        case .inventory: .inventory
        case .providerUse: .providerUse
        case .exchange: .exchange
        case .bodyOpen: .bodyOpen
        case .bodyChunk: .bodyChunk
        case .bodyEnd: .bodyEnd
        case .bodyWhole: .bodyWhole
        case .bodyStored: .bodyStored
        case .bodyRefused: .bodyRefused
        case .bodyAbandoned: .bodyAbandoned
        case .fetchBody: .fetchBody
        case .fetchedHead: .fetchedHead
        case .fetchedPiece: .fetchedPiece
        case .fetchFailed: .fetchFailed
        case .fetchMore: .fetchMore
        case .fetchEnded: .fetchEnded
        case .snapshotOffer: .snapshotOffer
        case .snapshotPiece: .snapshotPiece
        case .snapshotDone: .snapshotDone
        case .snapshotAnswer: .snapshotAnswer
        case .fetchEvents: .fetchEvents
        case .fetchedEvents: .fetchedEvents
        }
    }

    /// The link that carries this message.
    package var link: PeerLinkKind {
        guard let link = self.kind.link else { unreachable("a message has its connection") }
        return link
    }

    /// The last field of the payload, which may be large.
    private var blocks: ByteBuffer? {
        switch self {
        case .bodyChunk(_, _, let blocks), .bodyWhole(_, _, let blocks),
            .fetchedPiece(_, let blocks, _), .snapshotPiece(_, _, let blocks),
            .fetchedEvents(_, let blocks):
            blocks
        case .raft, .forward, .forwardRefused, .renew, .renewed, .bootstrap, .status,
            .referral, .signIn, .inventory, .providerUse,
            .bodyOpen, .bodyEnd, .bodyStored, .bodyRefused, .bodyAbandoned, .fetchBody,
            .fetchedHead, .fetchFailed, .fetchMore, .fetchEnded, .snapshotOffer, .snapshotDone,
            .snapshotAnswer, .fetchEvents, .exchange:
            nil
        }
    }

    // MARK: Out

    /// Appends the frame to `buffer`.
    ///
    /// - Returns: the frame's uncopied tail, which must be sent directly after `buffer`.
    package func encode(into buffer: inout ByteBuffer) -> ByteBuffer? {
        let blocks = self.blocks
        invariant((blocks?.readableBytes ?? 0) <= Self.blocksBytesMax, "blocks of one frame")
        let tail = blocks.flatMap { $0.readableBytes >= Self.tailBytesMin ? $0 : nil }
        let start = buffer.writerIndex
        PeerFrame.write(self.kind.rawValue, into: &buffer, tail: tail) { buffer in
            self.kind.link == .control ? self.putControl(&buffer) : self.putBulk(&buffer)
            if tail == nil, let blocks { buffer.writeImmutableBuffer(blocks) }
        }
        let payload = buffer.writerIndex - start - PeerFrame.headerBytes
        invariant(
            payload + (tail?.readableBytes ?? 0) <= self.kind.payloadBytesMax,
            "a payload has a limit (\(self.kind))")
        return tail
    }

    private func putControl(_ out: inout ByteBuffer) {
        switch self {
        case .raft(let bytes): out.writeBytes(bytes)
        case .forward(let number, let command):
            out.putU64(number)
            out.writeBytes(command)
        case .forwardRefused(let number, let leader):
            out.putU64(number)
            out.putU64(leader.raw)
        case .renew(let renewal): renewal.put(&out)
        case .renewed(let answer): answer.put(&out)
        case .bootstrap(let letter):
            invariant(letter.count <= Self.bootstrapBytesMax, "a letter has a limit")
            out.writeBytes(letter)
        case .status(let status): status.put(&out)
        case .signIn(let note): note.put(&out)
        case .inventory(let inventory): inventory.put(&out)
        case .providerUse(let message): message.put(&out)
        case .exchange(let exchange): exchange.put(&out)
        case .referral(let leader, let host, let port):
            out.putString(leader)
            out.putString(host)
            out.putU16(port)
        case .bodyOpen, .bodyChunk, .bodyEnd, .bodyWhole, .bodyStored, .bodyRefused,
            .bodyAbandoned, .fetchBody, .fetchedHead, .fetchedPiece, .fetchFailed, .fetchMore,
            .fetchEnded, .snapshotOffer, .snapshotPiece, .snapshotDone, .snapshotAnswer,
            .fetchEvents, .fetchedEvents:
            unreachable("a message of the bulk connection")
        }
    }

    private func putBulk(_ out: inout ByteBuffer) {
        switch self {
        case .bodyOpen(let stream), .bodyAbandoned(let stream): out.putU64(stream)
        case .bodyChunk(let stream, let number, _):
            out.putU64(stream)
            out.putU64(number)
        case .bodyEnd(let stream, let queueID, let trailer):
            out.putU64(stream)
            queueID.put(&out)
            trailer.put(&out)
        case .bodyWhole(let queueID, let trailer, _):
            queueID.put(&out)
            trailer.put(&out)
        case .bodyStored(let queueID): queueID.put(&out)
        case .bodyRefused(let body, let reason):
            body.put(&out)
            out.writeInteger(reason.rawValue)
        case .fetchBody(let request, let queueID, let pieces):
            out.putU64(request)
            queueID.put(&out)
            out.putU32(pieces)
        case .fetchMore(let request, let pieces):
            out.putU64(request)
            out.putU32(pieces)
        case .fetchEnded(let request), .fetchedEvents(let request, _): out.putU64(request)
        case .fetchEvents(let request, let after, let last):
            for number in [request, after, last] { out.putU64(number) }
        case .fetchedHead(let request, let trailer):
            out.putU64(request)
            trailer.put(&out)
        case .fetchedPiece(let request, _, let isLast):
            out.putU64(request)
            out.putBool(isLast)
        case .fetchFailed(let request, let reason):
            out.putU64(request)
            out.writeInteger(reason.rawValue)
        case .snapshotOffer(let offer): offer.put(&out)
        case .snapshotPiece(let id, let offset, _):
            out.putU64(id)
            out.putU64(offset)
        case .snapshotDone(let id, let digest):
            out.putU64(id)
            digest.put(&out)
        case .snapshotAnswer(let id, let verdict, let taken):
            out.putU64(id)
            out.writeInteger(verdict.rawValue)
            out.putU64(taken)
        case .raft, .forward, .forwardRefused, .renew, .renewed, .bootstrap, .status,
            .referral, .signIn, .inventory, .providerUse,
            .exchange:
            unreachable("a message of the control connection")
        }
    }

    // MARK: In

    /// Nil: a kind that this version does not know, or one that is no message (hello, goodbye,
    /// alive).
    package init?(_ frame: PeerFrame) throws(CodecError) {
        guard let kind = PeerFrameKind(rawValue: frame.kind), let link = kind.link else {
            return nil
        }
        var fields = PeerFields(frame.payload)
        self =
            switch link {
            case .control: try Self.control(kind, &fields)
            case .bulk: try Self.bulk(kind, &fields)
            }
        try fields.finish()
    }

    private static func control(
        _ kind: PeerFrameKind, _ fields: inout PeerFields
    ) throws(CodecError) -> PeerMessage {
        switch kind {
        case .raft: return .raft(try fields.restBytes(atMost: kind.payloadBytesMax))
        case .forward:
            return .forward(
                number: try fields.u64(),
                command: try fields.restBytes(atMost: Self.commandBytesMax))
        case .forwardRefused:
            return .forwardRefused(
                number: try fields.u64(), leader: Incarnation(raw: try fields.u64()))
        case .renew: return .renew(try Renewal(&fields))
        case .renewed: return .renewed(try RenewalAnswer(&fields))
        case .bootstrap:
            return .bootstrap(try fields.restBytes(atMost: Self.bootstrapBytesMax))
        case .status: return .status(try PeerStatus(&fields))
        case .signIn: return .signIn(try SignInNote(&fields))
        case .inventory: return .inventory(try NodeInventory(&fields))
        case .providerUse: return .providerUse(try ProviderUse(&fields))
        case .exchange: return .exchange(try PeerExchange(&fields))
        case .referral:
            return .referral(
                leader: try fields.string(atMost: Hello.nodeNameBytesMax),
                host: try fields.string(atMost: Hello.hostBytesMax), port: try fields.u16())
        case .hello, .goodbye, .alive, .bodyOpen, .bodyChunk, .bodyEnd, .bodyWhole, .bodyStored,
            .bodyRefused, .bodyAbandoned, .fetchBody, .fetchedHead, .fetchedPiece, .fetchFailed,
            .fetchMore, .fetchEnded, .snapshotOffer, .snapshotPiece, .snapshotDone,
            .snapshotAnswer, .fetchEvents, .fetchedEvents:
            unreachable("a kind of the control connection")
        }
    }

    private static func bulk(
        _ kind: PeerFrameKind, _ fields: inout PeerFields
    ) throws(CodecError) -> PeerMessage {
        switch kind {
        case .bodyOpen: return .bodyOpen(stream: try fields.u64())
        case .bodyChunk:
            return .bodyChunk(
                stream: try fields.u64(), number: try fields.u64(),
                blocks: try fields.rest(atMost: Self.blocksBytesMax))
        case .bodyEnd:
            return .bodyEnd(
                stream: try fields.u64(), queueID: try QueueID(&fields), try BodyTrailer(&fields))
        case .bodyWhole:
            return .bodyWhole(
                queueID: try QueueID(&fields), try BodyTrailer(&fields),
                blocks: try fields.rest(atMost: Self.blocksBytesMax))
        case .bodyStored: return .bodyStored(queueID: try QueueID(&fields))
        case .bodyRefused:
            let body = try PeerBody(&fields)
            return .bodyRefused(body, PeerBodyRefusal(rawValue: try fields.u8()) ?? .other)
        case .bodyAbandoned: return .bodyAbandoned(stream: try fields.u64())
        case .fetchBody:
            return .fetchBody(
                request: try fields.u64(), queueID: try QueueID(&fields), pieces: try fields.u32())
        case .fetchMore:
            return .fetchMore(request: try fields.u64(), pieces: try fields.u32())
        case .fetchEnded: return .fetchEnded(request: try fields.u64())
        case .fetchedHead:
            return .fetchedHead(request: try fields.u64(), try BodyTrailer(&fields))
        case .fetchedPiece:
            let request = try fields.u64()
            let isLast = try fields.bool()
            return .fetchedPiece(
                request: request, blocks: try fields.rest(atMost: Self.blocksBytesMax),
                isLast: isLast)
        case .fetchFailed:
            return .fetchFailed(
                request: try fields.u64(), PeerFetchFailure(rawValue: try fields.u8()) ?? .other)
        case .fetchEvents:
            return .fetchEvents(
                request: try fields.u64(), after: try fields.u64(), last: try fields.u64())
        case .fetchedEvents:
            return .fetchedEvents(
                request: try fields.u64(), blocks: try fields.rest(atMost: Self.blocksBytesMax))
        case .snapshotOffer: return .snapshotOffer(try SnapshotOffer(&fields))
        case .snapshotPiece:
            return .snapshotPiece(
                id: try fields.u64(), offset: try fields.u64(),
                bytes: try fields.rest(atMost: Self.blocksBytesMax))
        case .snapshotDone:
            return .snapshotDone(id: try fields.u64(), digest: try BodyDigest(&fields))
        case .snapshotAnswer:
            let id = try fields.u64()
            let verdict = SnapshotVerdict(rawValue: try fields.u8()) ?? .refused
            return .snapshotAnswer(id: id, verdict, takenBytes: try fields.u64())
        case .hello, .goodbye, .alive, .raft, .forward, .forwardRefused, .renew, .renewed,
            .bootstrap, .status, .referral, .signIn,
            .inventory, .providerUse, .exchange:
            unreachable("a kind of the bulk connection")
        }
    }
}
