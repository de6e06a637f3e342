import Dispatch
import NIOCore
import NIOPosix
import OpenSSL
import Testing

@testable import Networking

@Suite("Handshakes on other threads", .timeLimit(.minutes(1)))
struct HandshakeThreadsTests {
    @Test func `a step above the limit is left to the loop, until the others are done`()
        async throws
    {
        let files = try Files()
        let server = try TLSServerContext([
            try files.issue(Files.makeAuthority(), "mx", hosts: ["mx.example"])
        ])
        let (pool, gate) = (NIOThreadPool(numberOfThreads: 1), DispatchSemaphore(value: 0))
        pool.start()
        pool.submit { _ in gate.wait() }
        let (threads, loop) = (HandshakeThreads(pool), MultiThreadedEventLoopGroup.singleton.next())
        let (results, source) = AsyncStream<TLSConnection.Handshake>.makeStream()
        func offer() throws -> Bool {
            threads.answer(ByteBuffer(), by: try server.makeConnection(), on: loop) {
                source.yield($0)
            }
        }
        let taken = try (0...HandshakeThreads.stepsMax).map { _ in try offer() }
        #expect(taken.firstIndex(of: false) == HandshakeThreads.stepsMax)
        gate.signal()
        for await result in results.prefix(HandshakeThreads.stepsMax) {
            #expect(result == .wantsInput)
        }
        #expect(try offer())
        try await pool.shutdownGracefully()
    }
}
