import Primitives
import SMTP
import Testing

@testable import Delivery

@Suite("When a domain without hosts is given up")
struct HostVerdictTests {
    private let absent = HostPlanResult.absent(
        Reply(550, EnhancedCode(5, 1, 2), "the domain d.example does not exist"), [])
    private let start = Instant.zero + .seconds(10)

    @Test func `twice, fifteen minutes apart`() {
        var memory = MissingHostCache()
        let later = HostVerdict.deferred(
            Reply(
                451, EnhancedCode(4, 1, 2),
                "the domain d.example does not exist (not confirmed yet)"))
        let end = self.start + MissingHostCache.Limit.apart
        #expect(memory.judge(self.absent, of: "d.example", at: self.start) == later)
        #expect(memory.judge(self.absent, of: "d.example", at: end - .nanoseconds(1)) == later)
        #expect(memory.judge(self.absent, of: "e.example", at: end) == later)
        // A failure in between says nothing.
        let unsure = Reply(451, EnhancedCode(4, 4, 3), "SERVFAIL")
        #expect(memory.judge(.deferred(unsure), of: "d.example", at: end) == .deferred(unsure))
        guard case .failed(let reply) = memory.judge(self.absent, of: "d.example", at: end) else {
            Issue.record("it is not given up")
            return
        }
        #expect(reply.code == 550 && reply.enhanced == EnhancedCode(5, 1, 2))
    }

    @Test func `a host that was found, and a day, begin it anew`() {
        var memory = MissingHostCache()
        #expect(memory.confirms("d.example", at: self.start) == false)
        _ = memory.judge(.hosts([]), of: "d.example", at: self.start + .seconds(60))
        #expect(memory.confirms("d.example", at: self.start + .seconds(3600)) == false)
        let day = self.start + .seconds(3600) + MissingHostCache.Limit.lifetime
        #expect(memory.confirms("d.example", at: day - .nanoseconds(1)) == true)
        #expect(memory.confirms("d.example", at: day + MissingHostCache.Limit.lifetime) == false)
    }

    @Test func `so many domains are remembered, the oldest go`() {
        var memory = MissingHostCache()
        for i in 0...MissingHostCache.Limit.remembered {
            _ = memory.confirms("d\(i).example", at: self.start)
        }
        #expect(memory.count == MissingHostCache.Limit.remembered)
        let later = self.start + MissingHostCache.Limit.apart
        #expect(memory.confirms("d1.example", at: later) == true)
        #expect(memory.confirms("d0.example", at: later) == false)
    }
}
