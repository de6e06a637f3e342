// DirectWriterTests.swift - bytes that bypass NIO keep their order, and spare closed sockets.

import Glibc
import NIOCore
import NIOPosix
import Primitives
import Testing

@testable import Networking

@Suite("Direct writes", .timeLimit(.minutes(1)))
struct DirectWriterTests {
    private static let loop = MultiThreadedEventLoopGroup.singleton.next()

    /// Collects all that the client sends.
    private final class Collector: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private var bytes = ByteBuffer()
        private let whole: EventLoopPromise<ByteBuffer>

        init(_ whole: EventLoopPromise<ByteBuffer>) { self.whole = whole }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            self.bytes.writeImmutableBuffer(Self.unwrapInboundIn(data))
        }

        func channelInactive(context: ChannelHandlerContext) { self.whole.succeed(self.bytes) }
    }

    /// Runs `send` on a connection, and returns what has arrived when it is closed.
    private func received(
        _ send: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> ByteBuffer {
        let loopback = try #require(IPAddress("127.0.0.1"))
        let whole = Self.loop.makePromise(of: ByteBuffer.self)
        let listener = try await Listener.bind(
            loopback, port: 0, on: Self.loop, children: Self.loop
        ) { channel in
            let noDelay = try channel.syncOptions?.getOption(ChannelOptions.tcpOption(.tcp_nodelay))
            #expect(noDelay == 1, "an accepted socket inherits TCP_NODELAY")
            try channel.pipeline.syncOperations.addHandler(Collector(whole))
        }.get()
        let channel = try await Dialer.connect(
            to: loopback, port: listener.port, timeout: .seconds(5), on: Self.loop
        ) { _ in }.get()
        try await Self.loop.submit { try send(channel) }.get()
        let bytes = try await whole.futureResult.get()
        try await listener.close().get()
        return bytes
    }

    @Test func `what the kernel does not take goes through the pipeline, and so does all after it`()
        async throws
    {
        // More than a socket holds. The reader shares the loop, so it cannot read meanwhile.
        let large = ByteBuffer(repeating: 0x78, count: 32 << 20)
        let (first, last) = (ByteBuffer(string: "first"), ByteBuffer(string: "last"))
        let bytes = try await self.received { channel in
            var writer = DirectWriter(channel.descriptor)
            let rests = [first, large].map { writer.write($0, to: channel) }
            #expect(rests[0] == nil)
            let rest = try #require(rests[1])
            #expect(rest.readableBytes < large.readableBytes)
            channel.write(rest, promise: nil)
            // The kernel would take this one, if it were asked.
            let empty = writer.write(ByteBuffer(), to: channel)
            #expect(empty != nil)
            let late = writer.write(last, to: channel)
            #expect(late == last)
            channel.writeAndFlush(last).whenComplete { _ in channel.close(promise: nil) }
        }
        var wanted = first
        for part in [large, last] { wanted.writeImmutableBuffer(part) }
        let isWhole = bytes == wanted
        #expect(isWhole)
    }

    @Test func `the last bytes arrive with the end of the stream, before any close`() async throws {
        let goodbye = ByteBuffer(string: "221 Bye")
        let bytes = try await self.received { channel in
            var writer = DirectWriter(channel.descriptor)
            let rest = writer.writeLast(goodbye, to: channel)
            #expect(rest == nil)
        }
        #expect(bytes == goodbye)
    }

    @Test func `after its end, nothing is sent directly`() async throws {
        let secret = ByteBuffer(string: "for TLS")
        let bytes = try await self.received { channel in
            var writer = DirectWriter(channel.descriptor)
            writer.end()
            let rest = writer.write(secret, to: channel)
            #expect(rest == secret)
            channel.close(promise: nil)
        }
        #expect(bytes.readableBytes == 0)
    }

    @Test func `the descriptor of a closed channel is not used, since it may be another's`()
        async throws
    {
        let reply = ByteBuffer(string: "250 Ok")
        _ = try await self.received { channel in
            var pair: [Int32] = [-1, -1]
            try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &pair) == 0)
            defer { for end in pair { close(end) } }
            var writer = DirectWriter(pair[0])
            channel.close(promise: nil)
            let rest = writer.write(reply, to: channel)
            #expect(rest == reply)
        }
    }
}
