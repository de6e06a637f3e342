import Primitives
import Testing

@testable import HTTPServer

@Suite("Failed attempts")
struct FailedAttemptsTests {
    private let one = IPAddress(v4: 1)
    private let other = IPAddress(v4: 2)

    @Test func `a client's searches are limited until the minute ends`() {
        var attempts = FailedAttempts()
        for _ in 0..<FailedAttempts.searchesPerClient {
            #expect(attempts.search(by: self.one, now: .zero) == nil)
        }
        #expect(attempts.search(by: self.one, now: .zero + .seconds(20)) == .seconds(40))
        #expect(attempts.search(by: self.other, now: .zero + .seconds(20)) == nil)
        #expect(attempts.search(by: self.one, now: .zero + .seconds(60)) == nil)
    }

    @Test func `log lines are limited for one client and for all`() {
        var attempts = FailedAttempts()
        let own = (0..<50).count { _ in attempts.mayLog(self.one, now: .zero) }
        let others = (10..<500).count { attempts.mayLog(IPAddress(v4: $0), now: .zero) }
        #expect(own == FailedAttempts.linesPerClient && own + others == FailedAttempts.linesInAll)
    }
}
