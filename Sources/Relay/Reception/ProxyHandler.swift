// ProxyHandler.swift - first in the pipeline of a listener with `proxy_protocol`: waits for the
// header, then replaces itself with the TLS and SMTP handlers.
//
// Takes     bytes; the peer is one of `proxy_trusted`.
// Gives     the header and the rest of the same read, once; or closes without a reply.
// Limits    `Limit.headerTime`, from the moment in which the connection was accepted.
// Standard  The PROXY protocol §2: the receiver waits for the whole header before it sends or
//           processes anything else. Its timeout is at least 3 s.

import Logging
import NIOCore
import Networking
import Primitives
import SMTP

final class ProxyHandler: ChannelInboundHandler, RemovableChannelHandler, RegisteredSession {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    enum Limit {
        /// Timeout for the complete header.
        static let headerTime = TimeAmount.seconds(5)
    }

    private let shared: SessionContext
    private let trust: ProxyTrust
    private let peer: IPAddress
    private let onStart: (ProxyHandler) -> Void
    private let onEnd: (ProxyHandler) -> Void
    /// Adds the handlers after this one. Takes the bytes that followed the header, and returns the
    /// bytes to pass to the first new handler.
    private let open: (Caller, ByteBuffer) throws -> ByteBuffer
    private var parser = ProxyParser()
    private var timer: Scheduled<Void>?
    private var context: ChannelHandlerContext?
    private var isWaiting = false

    init(
        _ shared: SessionContext, _ trust: ProxyTrust, peer: IPAddress,
        onStart: @escaping (ProxyHandler) -> Void = { _ in },
        onEnd: @escaping (ProxyHandler) -> Void = { _ in },
        open: @escaping (Caller, ByteBuffer) throws -> ByteBuffer
    ) {
        self.shared = shared
        self.trust = trust
        self.peer = peer
        self.onStart = onStart
        self.onEnd = onEnd
        self.open = open
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        guard self.trust.enter() else { return self.refuse(.tooMany, context) }
        self.isWaiting = true
        self.onStart(self)
        let loop = context.eventLoop.assumeIsolated()
        self.timer = loop.scheduleTask(in: Limit.headerTime) {
            self.timer = nil
            if self.isWaiting { self.refuse(.timeout, context) }
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.end()
        self.context = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Ignore data that is still delivered after the close.
        guard self.isWaiting else { return }
        var bytes = Self.unwrapInboundIn(data)
        while let byte = bytes.readInteger(as: UInt8.self) {
            switch self.parser.receive(byte) {
            case .more: continue
            case .refused(let reason): return self.refuse(reason, context)
            case .header(let header): return self.makeWay(header, bytes, context)
            }
        }
    }

    private func makeWay(
        _ header: ProxyHeader, _ rest: ByteBuffer, _ context: ChannelHandlerContext
    ) {
        self.end()
        do {
            let rest = try self.open(Caller(header, from: self.peer), rest)
            if rest.readableBytes > 0 { context.fireChannelRead(Self.wrapInboundOut(rest)) }
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            self.shared.log.warning(
                "session cannot start",
                metadata: ["reason": "\(plainText(of: error))", "peer": "\(self.peer)"])
            context.close(promise: nil)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        if self.isWaiting {
            if self.parser.isEmpty {
                // A TCP health check by a balancer or monitor.
                self.shared.meters.probe(.silent)
            } else {
                self.trust.note(.cutOff, from: self.peer, at: SystemClock.bootTime())
            }
        }
        self.end()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    private func refuse(_ reason: ProxyRefusal, _ context: ChannelHandlerContext) {
        self.shared.count(reason, from: self.peer)
        self.trust.note(reason, from: self.peer, at: SystemClock.bootTime())
        self.end()
        context.close(promise: nil)
    }

    /// Stops waiting for the header.
    private func end() {
        guard self.isWaiting else { return }
        self.isWaiting = false
        self.timer?.cancel()
        self.timer = nil
        self.trust.leave()
        self.onEnd(self)
    }

    // MARK: Shutdown

    func stop() {
        guard let context = self.context, self.isWaiting else { return }
        self.refuse(.stopping, context)
    }

    func cut() { self.stop() }
}
