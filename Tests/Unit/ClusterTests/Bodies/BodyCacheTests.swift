import NIOCore
import Primitives
import Testing

@testable import Cluster
@testable import NodeAPI

@Suite("Bodies kept for the first attempt")
struct BodyCacheTests {
    private func queueID(_ number: Int) -> Primitives.QueueID {
        Primitives.QueueID(session: SessionID(raw: 1), sequence: UInt64(number))
    }

    private func body(_ bytes: Int) -> MessageBody {
        MessageBody(parts: [ByteBuffer(repeating: 0x61, count: bytes)])
    }

    @Test func `at the limit all stay, one byte more and the oldest goes`() {
        var bodies = BodyCache()
        bodies.insert(self.queueID(1), self.body(BodyCache.bytesMax / 2))
        bodies.insert(self.queueID(2), self.body(BodyCache.bytesMax / 2))
        #expect(bodies[self.queueID(1)] != nil && bodies[self.queueID(2)] != nil)
        bodies.insert(self.queueID(3), self.body(1))
        #expect(bodies[self.queueID(1)] == nil)
        #expect(bodies[self.queueID(2)] != nil && bodies[self.queueID(3)] != nil)
    }

    @Test func `a body counts with the whole buffer that it retains`() throws {
        var bodies = BodyCache()
        let read = ByteBuffer(repeating: 0x61, count: BodyCache.bytesMax)
        let part = try #require(read.getSlice(at: 0, length: 1))
        bodies.insert(self.queueID(1), MessageBody(parts: [part]))
        bodies.insert(self.queueID(2), self.body(1))
        #expect(bodies[self.queueID(1)] == nil)
    }

    @Test func `one that stays does not keep the names of those that went`() {
        var bodies = BodyCache()
        bodies.insert(self.queueID(0), self.body(1))
        for number in 1...10_000 {
            bodies.insert(self.queueID(number), self.body(1))
            bodies.remove(self.queueID(number))
            #expect(bodies.nameCount <= 2 + BodyCache.namesSlack)
        }
        #expect(bodies[self.queueID(0)] != nil)
    }
}
