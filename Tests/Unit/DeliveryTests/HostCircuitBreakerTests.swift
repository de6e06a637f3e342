import Pace
import Primitives
import Testing

@testable import Delivery

@Suite("Next hosts that are passed over")
struct HostCircuitBreakerTests {
    private let start = Instant(nanoseconds: 0)
    private let pause = HostCircuitBreaker.Limit.pause

    @Test func `one parcel in each pause tries the host`() {
        var breaker = HostCircuitBreaker()
        breaker.open(for: "h", at: self.start)
        let times = [self.pause - .seconds(1), self.pause, self.pause, self.pause * 2]
        #expect(
            times.map { breaker.skips("h", at: self.start + $0) } == [true, false, true, false])
        breaker.close(for: "h")
        #expect(breaker.skips("h", at: self.start + self.pause * 2) == false)
    }

    @Test func `an old failure sends no mail to the fallback`() {
        var breaker = HostCircuitBreaker()
        breaker.open(for: "h", at: self.start)
        let late = self.start + self.pause * 2
        #expect([late, late].map { breaker.skips("h", at: $0) } == [false, false])
    }

    @Test func `one message that is deferred again and again diverts no other`() {
        var streak = DeferralStreak(since: self.start)
        let steps = [1, 1, 1, 1, 2, 3].map {
            streak.add(Self.mail($0), isAtMail: false, isRateLimit: false, at: self.start)
        }
        #expect(steps == [.wait, .wait, .pass, .pass, .pass, .bypass])
    }

    @Test func `a rate limit leads to the fallback only if it lasts`() {
        var streak = DeferralStreak(since: self.start)
        let age = DeferralStreak.Limit.rateAge
        let steps = [.zero, age - .seconds(1), age].map {
            streak.add(Self.mail(1), isAtMail: true, isRateLimit: true, at: self.start + $0)
        }
        #expect(steps == [.wait, .wait, .pass])
    }

    private static func mail(_ number: UInt64) -> SmartHostWatch.Mail {
        .init(QueueID(session: SessionID(raw: 1), sequence: number), recipient: 0)
    }

    @Test func `a full table is cleared`() {
        var breaker = HostCircuitBreaker()
        for number in 0..<HostCircuitBreaker.Limit.hosts {
            breaker.open(for: "\(number)", at: self.start)
        }
        #expect(breaker.skips("0", at: self.start) == true)
        breaker.open(for: "h", at: self.start)
        #expect(["0", "h"].map { breaker.skips($0, at: self.start) } == [false, true])
    }
}
