// TLSSocketTests.swift - ciphertext keeps its order on a real socket, with or without NIO's queue.

import NIOCore
import NIOPosix
import OpenSSL
import Primitives
import Testing

@testable import Networking

@Suite("TLS on a socket", .timeLimit(.minutes(1)))
struct TLSSocketTests {
    private static let loop = MultiThreadedEventLoopGroup.singleton.next()
    /// More than a socket holds. The reader shares the loop, so it cannot read meanwhile.
    private static let largeBytes = 32 << 20

    /// Asks for the answer, and collects it.
    private final class Client: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer
        private var bytes = ByteBuffer()
        private let whole: EventLoopPromise<ByteBuffer>

        init(_ whole: EventLoopPromise<ByteBuffer>) { self.whole = whole }

        func channelActive(context: ChannelHandlerContext) {
            context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(string: "?")), promise: nil)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            self.bytes.writeImmutableBuffer(Self.unwrapInboundIn(data))
        }

        func channelInactive(context: ChannelHandlerContext) { self.whole.succeed(self.bytes) }
    }

    private final class Server: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let tls: TLSHandler

        init(_ tls: TLSHandler) { self.tls = tls }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let channel = context.channel
            channel.writeAndFlush(ByteBuffer(string: "first"), promise: nil)
            #expect(self.tls.backlog == nil)
            let large = ByteBuffer(repeating: 0x78, count: TLSSocketTests.largeBytes)
            for part in [large, ByteBuffer(string: "late")] {
                channel.writeAndFlush(part, promise: nil)
            }
            #expect(self.tls.backlog != nil && !channel.isWritable)
            self.tls.backlog?.assumeIsolated().whenSuccess {
                #expect(self.tls.backlog == nil)
                channel.writeAndFlush(ByteBuffer(string: "last"), promise: nil)
                channel.close(promise: nil)
            }
        }
    }

    @Test func `what the kernel does not take is queued, and nothing overtakes it`() async throws {
        let files = try Files()
        let authority = try Files.makeAuthority()
        let server = try TLSServerContext([try files.issue(authority, "mx", hosts: ["mx.example"])])
        let client = try TLSClientContext(
            trust: .authority(try files.write("ca.pem", authority.certificate)))
        let loopback = try #require(IPAddress("127.0.0.1"))
        let whole = Self.loop.makePromise(of: ByteBuffer.self)
        let listener = try await Listener.bind(
            loopback, port: 0, on: Self.loop, children: Self.loop
        ) { channel in
            let tls = TLSHandler(try server.makeConnection(), handshakeTimeout: .seconds(30))
            try channel.pipeline.syncOperations.addHandlers([tls, Server(tls)])
        }.get()
        _ = try await Dialer.connect(
            to: loopback, port: listener.port, timeout: .seconds(5), on: Self.loop
        ) { channel in
            let tls = TLSHandler(
                try client.makeConnection(serverName: "mx.example"), handshakeTimeout: .seconds(30))
            try channel.pipeline.syncOperations.addHandlers([tls, Client(whole)])
        }.get()
        var wanted = ByteBuffer(string: "first")
        wanted.writeRepeatingByte(0x78, count: Self.largeBytes)
        wanted.writeString("latelast")
        let isWhole = try await whole.futureResult.get() == wanted
        #expect(isWhole)
        try await listener.close().get()
    }
}
