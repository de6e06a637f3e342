import Logging
import NIOCore
import NIOEmbedded
import Primitives
import Testing

@testable import Admission

@Suite("Refusals in the log")
struct RefusalLogTests {
    private typealias Limit = RefusalLog.Limit
    private let trap = LogTrap()
    private let loop = EmbeddedEventLoop()
    private let log: RefusalLog
    private let now = Instant(nanoseconds: 1_000_000_000_000)

    init() {
        let trap = self.trap
        self.log = RefusalLog(Logger(label: "test", factory: { _ in trap }))
    }

    private func refuse(_ client: UInt32, at now: Instant? = nil) {
        self.log.write(
            "recipient refused", client: IPAddress(v4: client), on: self.loop, at: now ?? self.now
        ) { ["to": "b@x"] }
    }

    @Test func `a client has so many lines a minute, the rest is counted and told`() {
        for _ in 0..<Limit.perClient + 5 { self.refuse(1) }
        #expect(self.trap.texts.count == Limit.perClient)
        #expect(self.trap.texts[0] == "recipient refused client=0.0.0.1 to=b@x")
        self.refuse(2)
        #expect(self.trap.texts.last == "recipient refused client=0.0.0.2 to=b@x")
        self.loop.advanceTime(by: .seconds(60))
        #expect(self.trap.texts.last == "refusals not logged client=0.0.0.1 count=5")
        self.refuse(1, at: self.now + Limit.period)
        #expect(self.trap.texts.last == "recipient refused client=0.0.0.1 to=b@x")
    }

    @Test func `in a flood from everywhere a new client still has its line`() {
        let crowd = UInt32(Limit.total / 2 / Limit.perClient)
        for client in 1...crowd { for _ in 0..<Limit.perClient { self.refuse(client) } }
        #expect(self.trap.texts.count == Limit.total / 2)
        self.refuse(99_999)
        self.refuse(99_999)
        #expect(self.trap.texts.count == Limit.total / 2 + 1)
        for client in 0..<UInt32(Limit.total) { self.refuse(100_000 + client) }
        #expect(self.trap.texts.count == Limit.total)
        self.loop.advanceTime(by: .seconds(60))
        #expect(self.trap.texts.count == Limit.total + Limit.named + 1)
        #expect(
            self.trap.texts.last
                == "refusals of other clients not logged clients=\(Limit.total / 2 + 2 - Limit.named)"
                + " count=\(Limit.total / 2 + 2 - Limit.named)")
    }
}
