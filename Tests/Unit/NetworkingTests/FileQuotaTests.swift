import Glibc
import NIOCore
import NIOEmbedded
import Testing

@testable import Networking

@Suite("Open files, and accepting without any")
struct FileQuotaTests {
    @Test func `clients and deliveries leave the node its own`() {
        let cases = [
            (total: 1_048_576, wanted: 1000, clients: 1_045_552, deliveries: 1000, admin: 1024),
            (total: 20_000, wanted: 1000, clients: 16_976, deliveries: 1000, admin: 1024),
            (total: 1024, wanted: 1000, clients: 512, deliveries: 256, admin: 128),
            (total: 256, wanted: 1000, clients: 128, deliveries: 64, admin: 32),
            (total: 256, wanted: 10, clients: 128, deliveries: 10, admin: 32),
        ]
        for row in cases {
            let quota = FileQuota(total: row.total, deliveries: row.wanted)
            #expect(quota.clients == row.clients)
            #expect(quota.deliveries == row.deliveries && quota.admin == row.admin)
            #expect(quota.clients + quota.deliveries + quota.admin < row.total)
        }
    }

    @Test func `out of files accepting stops for a while`() throws {
        let loop = EmbeddedEventLoop()
        let channel = EmbeddedChannel(loop: loop)
        try channel.pipeline.syncOperations.addHandler(AcceptErrorHandler { _ in })
        // A client that left before it was accepted is no reason.
        channel.pipeline.fireErrorCaught(IOError(errnoCode: ECONNABORTED, reason: "accept"))
        #expect(channel.reads == nil)
        for _ in 0..<3 {
            channel.pipeline.fireErrorCaught(IOError(errnoCode: EMFILE, reason: "accept"))
            channel.pipeline.fireErrorCaught(IOError(errnoCode: EMFILE, reason: "accept"))
            #expect(channel.reads == false)
            loop.advanceTime(by: AcceptErrorHandler.pause - .nanoseconds(1))
            #expect(channel.reads == false)
            loop.advanceTime(by: .nanoseconds(1))
            #expect(channel.reads == true)
        }
    }
}

extension EmbeddedChannel {
    /// What `autoRead` was set to last; nil: it never was.
    fileprivate var reads: Bool? {
        for case (is ChannelOptions.Types.AutoReadOption, let value as Bool) in self.options {
            return value
        }
        return nil
    }
}
