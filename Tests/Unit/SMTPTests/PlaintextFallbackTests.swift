import Primitives
import SMTP
import Testing

@Suite("Opportunistic TLS that fails, RFC 7435")
struct PlaintextFallbackTests {
    private static let start = Instant.zero + .seconds(1000)

    /// Which of so many connections in a row go without TLS.
    private static func take(
        _ count: Int, _ turns: inout PlaintextFallback<Int>, after wait: Duration = .zero
    ) -> [Bool] {
        var plain: [Bool] = []
        for _ in 0..<count { plain.append(turns.take(1, at: Self.start + wait)) }
        return plain
    }

    @Test func `a failed handshake: one connection without TLS, then TLS again`() {
        var turns = PlaintextFallback<Int>()
        #expect(Self.take(1, &turns) == [false])
        turns.handshakeFailed(1, at: Self.start)
        let other = turns.take(2, at: Self.start)
        #expect(!other)
        #expect(Self.take(3, &turns) == [true, false, false])
        #expect(turns.count == 0)
    }

    @Test func `two that failed at once: two connections`() {
        var turns = PlaintextFallback<Int>()
        turns.handshakeFailed(1, at: Self.start)
        turns.handshakeFailed(1, at: Self.start)
        #expect(Self.take(3, &turns) == [true, true, false])
    }

    @Test func `nobody came soon: TLS is tried`() {
        let limit = PlaintextFallback<Int>.Limit.soon
        for (wait, isPlain) in [(limit - .nanoseconds(1), true), (limit, false)] {
            var turns = PlaintextFallback<Int>()
            turns.handshakeFailed(1, at: Self.start)
            #expect(Self.take(1, &turns, after: wait) == [isPlain])
        }
    }

    @Test func `TLS that brings nothing twice in a row: once without, whenever`() {
        var turns = PlaintextFallback<Int>()
        turns.brokeOff(1)
        #expect(Self.take(1, &turns) == [false])
        turns.answered(1)
        turns.brokeOff(1)
        #expect(Self.take(1, &turns) == [false])
        turns.brokeOff(1)
        #expect(Self.take(2, &turns, after: .seconds(86_400)) == [true, false])
    }

    @Test func `one host more than the limit: all are forgotten`() {
        var turns = PlaintextFallback<Int>()
        let limit = PlaintextFallback<Int>.Limit.hosts
        for host in 0..<limit { turns.brokeOff(host) }
        #expect(turns.count == limit)
        turns.brokeOff(0)
        #expect(turns.count == limit)
        turns.brokeOff(limit)
        #expect(turns.count == 1)
    }
}
