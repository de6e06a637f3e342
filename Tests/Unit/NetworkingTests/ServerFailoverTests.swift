import Primitives
import Testing

@testable import Networking

@Suite("Whom to ask, resolv.conf(5)")
struct ServerFailoverTests {
    @Test func `the first server answers: nobody else is asked`() {
        var failover = ServerFailover([0, 1])
        #expect(failover.next() == .ask(0))
    }

    @Test func `silence: the next server, then the first once more, then patience`() {
        var failover = ServerFailover([0, 1])
        #expect(
            (0..<5).map { _ in failover.next() } == [.ask(0), .ask(1), .ask(0), .ask(1), .wait])
        var alone = ServerFailover([7])
        #expect((0..<5).map { _ in alone.next() } == [.ask(7), .ask(7), .ask(7), .ask(7), .wait])
    }

    @Test func `each of many servers has its turn`() {
        var failover = ServerFailover(Array(0..<16))
        #expect((0..<17).map { _ in failover.next() } == (0..<16).map { .ask($0) } + [.wait])
    }

    @Test func `a failure brings the next one at once, and that server no more`() {
        var failover = ServerFailover([0, 1, 2])
        #expect(failover.next() == .ask(0))
        #expect(failover.serverFailed(0) == .ask(1))
        #expect(failover.next() == .ask(2))
        // The second may still answer.
        #expect(failover.serverFailed(2) == .wait)
        #expect(failover.next() == .ask(1))
        #expect(failover.serverFailed(1) == .giveUp)
        #expect(failover.next() == .giveUp)
        var none = ServerFailover([])
        #expect(none.next() == .giveUp)
    }
}

@Suite("Health of a DNS server")
struct ServerHealthTests {
    private func at(_ seconds: Int64) -> Instant { .zero + .seconds(seconds) }

    @Test func `one question without an answer is a name's fault, if others are answered`() {
        var health = ServerHealth()
        health.heard(at: self.at(2))
        #expect(health.unanswered(since: self.at(1), isTrial: false, at: self.at(3)) == false)
        #expect(health.unanswered(since: self.at(2), isTrial: false, at: self.at(4)) == true)
        // One trial is enough; until it is over the server keeps its place.
        #expect(health.unanswered(since: self.at(2), isTrial: false, at: self.at(4)) == false)
        #expect(!health.isResting)
        health.heard(at: self.at(5))
        #expect(health.unanswered(since: self.at(4), isTrial: true, at: self.at(6)) == false)
        #expect(!health.isResting)
    }

    @Test func `a server that fails a trial rests, and is back with its first answer`() {
        var health = ServerHealth()
        #expect(health.unanswered(since: self.at(1), isTrial: false, at: self.at(3)) == true)
        #expect(health.unanswered(since: self.at(3), isTrial: true, at: self.at(5)) == false)
        #expect(health.isResting)
        let end = self.at(5) + ServerHealth.Limit.rest
        #expect(health.needsTrial(at: end - .nanoseconds(1)) == false)
        #expect(health.needsTrial(at: end) == true)
        #expect(health.needsTrial(at: end) == false)
        #expect(health.isResting)
        health.heard(at: end + .seconds(1))
        #expect(!health.isResting)
        #expect(health.needsTrial(at: end + .seconds(100)) == false)
    }

    @Test func `a server that cannot be reached costs nothing, and does not rest`() {
        var health = ServerHealth()
        #expect(health.unanswered(since: self.at(1), isTrial: false, at: self.at(3)) == true)
        health.failed()
        #expect(!health.isResting)
        #expect(health.unanswered(since: self.at(3), isTrial: false, at: self.at(5)) == true)
    }
}
