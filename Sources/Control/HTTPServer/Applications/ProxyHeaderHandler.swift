// ProxyHeaderHandler.swift - takes the PROXY header off a connection, in front of TLS and HTTP.
//
// Limits    `SlowClientHandler` ends a connection whose header does not come.

import NIOCore
import Networking
import Primitives

final class ProxyHeaderHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private enum State { case waiting, passing, refused }

    private let port: PortState
    private var parser = ProxyParser()
    private var state = State.waiting

    init(_ port: PortState) { self.port = port }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if self.state == .passing { return context.fireChannelRead(data) }
        var bytes = Self.unwrapInboundIn(data)
        while self.state == .waiting, let byte = bytes.readInteger(as: UInt8.self) {
            switch self.parser.receive(byte) {
            case .more: continue
            case .refused(let reason):
                self.state = .refused
                self.port.refuse(context.channel, reason)
            case .header(let header):
                let source = header.source?.address
                let hasRoom = source.map { self.port.clients.move(context.channel, to: $0) } ?? true
                self.state = hasRoom ? .passing : .refused
            }
        }
        guard self.state != .refused else { return context.close(promise: nil) }
        if bytes.readableBytes > 0 { context.fireChannelRead(Self.wrapInboundOut(bytes)) }
    }
}
