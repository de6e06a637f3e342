// ConnectionCloseHandler.swift - closes a connection after the response if the client expects that.
//
// Takes     heads of requests with their version, which the server above does not see.
// Gives     `Connection: close` to that server, which it obeys; answers that clients of HTTP/1.0
//           understand.
// Why       NIO's decoder reads nothing after a request for another protocol, even if that is not
//           granted. Java's client asks for h2c with each request, so it must be told to reconnect.
// Standard  RFC 9112 §9.3 (1.0: the connection ends after the response), §6.1 (no chunks for 1.0);
//           RFC 9110 §7.6.1 (options of Connection, in any case), §10.1.1 (no Expect in 1.0).

import NIOCore
import NIOHTTP1

final class ConnectionCloseHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The HTTP version of the last request.
    private var version = HTTPVersion.http1_1
    private var unanswered = 0
    private var asksForUpgrade = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(var head) = self.unwrapInboundIn(data) else {
            return context.fireChannelRead(data)
        }
        self.version = head.version
        self.unanswered += 1
        self.asksForUpgrade = head.headers.contains(name: "Upgrade") || head.method == .CONNECT
        if head.version == .http1_0 { head.headers.remove(name: "Expect") }
        if head.version == .http1_0 || !head.isKeepAlive || self.asksForUpgrade {
            head.headers.replaceOrAdd(name: "Connection", value: "close")
        }
        context.fireChannelRead(self.wrapInboundOut(.head(head)))
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .head(var head) = self.unwrapOutboundIn(data), head.status != .continue else {
            return context.write(data, promise: promise)
        }
        self.unanswered -= 1
        if self.asksForUpgrade, self.unanswered == 0 {
            head.headers.replaceOrAdd(name: "Connection", value: "close")
        }
        if self.version == .http1_0 { head.version = self.version }
        context.write(self.wrapOutboundOut(.head(head)), promise: promise)
    }
}
