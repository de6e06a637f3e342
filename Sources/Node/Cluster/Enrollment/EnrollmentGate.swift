// EnrollmentGate.swift - tells an enrollment from a peer link by a connection's first byte.
//
// Never     lets an enrollment become a link: the link's handlers are gone before TLS begins.

import NIOCore
import Networking
import PeerProtocol

/// First in the pipeline of accepted connections, on a node that can admit machines.
final class EnrollmentGate: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let enrollment: NodeEnrollment
    private let tls: TLSHandler
    private let link: PeerLink

    init(_ enrollment: NodeEnrollment, before tls: TLSHandler, _ link: PeerLink) {
        self.enrollment = enrollment
        self.tls = tls
        self.link = link
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let pipeline = context.pipeline.syncOperations
        defer { pipeline.removeHandler(context: context, promise: nil) }
        var input = Self.unwrapInboundIn(data)
        guard input.readInteger(as: UInt8.self) == JoinProtocol.firstByte else {
            return context.fireChannelRead(data)
        }
        self.link.abandon()
        pipeline.removeHandler(self.link, promise: nil)
        pipeline.removeHandler(self.tls, promise: nil)
        self.enrollment.serve(context.channel)
        context.fireChannelRead(Self.wrapInboundOut(input))
    }
}
