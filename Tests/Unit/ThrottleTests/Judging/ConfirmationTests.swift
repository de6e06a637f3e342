import MailQueue
import Primitives
import Testing
import Throttle

@Suite("Confirming a refusal")
struct ConfirmationTests {
    private struct Refusal {
        var isBlock = true
        var isRepeated = false
        var known = PauseCircumstances()
    }

    private struct Node {
        var judge = Judge.ofPauses
        var now = Instant.zero

        static func mail(of client: UInt32) -> Attributes {
            [.provider: "big", .source: "a", .client: String(client), .sender: "s@a.example"]
        }

        mutating func refuse(
            _ number: UInt64, client: UInt32 = 0, to: String? = nil,
            _ change: (inout Refusal) -> Void = { _ in }
        ) -> Bool {
            var refusal = Refusal()
            change(&refusal)
            var failure = FailedAttempt(
                refusal.isBlock ? .blocked : .limited, Self.mail(of: client),
                message: QueueID(session: SessionID(raw: 1), sequence: number),
                recipient: to ?? "r\(number)@b.example")
            failure.isRepeated = refusal.isRepeated
            return self.judge.confirmsPause(failure, refusal.known, at: self.now)
        }

        mutating func accept(client: UInt32, age: Duration = .zero) {
            self.judge.succeeded(Self.mail(of: client), begunAt: self.now - age, at: self.now)
        }
    }

    @Test func `it takes another message and another recipient`() {
        var node = Node()
        let found = [
            node.refuse(1, to: "a@b"), node.refuse(2, to: "A@b"), node.refuse(3, to: "c@b"),
        ]
        #expect(found == [false, false, true])
        node = Node()
        let ofOneMessage = [node.refuse(1, to: "a@b"), node.refuse(1, to: "c@b")]
        #expect(ofOneMessage == [false, false])
    }

    @Test func `it takes another sender if one has mail waiting`() {
        var node = Node()
        let found = [
            node.refuse(1), node.refuse(2) { $0.known.waiting = .otherClient },
            node.refuse(3) { $0.known.waiting = .otherAddress },
            node.refuse(4, client: 1) { $0.known.waiting = .otherClient },
        ]
        #expect(found == [false, false, false, true])
    }

    @Test func `another sender's success disproves a block for ten minutes`() {
        var node = Node()
        var found = [node.refuse(1)]
        node.accept(client: 1)
        node.now = node.now + Threshold.Limit.discredit - .seconds(1)
        found += [node.refuse(2), node.refuse(3)]
        node.now = node.now + .seconds(1)
        found += [node.refuse(4)]
        #expect(found == [false, false, false, true])
    }

    @Test func `a success disproves neither a later block nor a limit`() {
        var node = Node()
        var found = [node.refuse(1)]
        node.accept(client: 1, age: .seconds(1))
        found += [node.refuse(2), node.refuse(3) { $0.isBlock = false }]
        node.accept(client: 1)
        found += [node.refuse(4) { $0.isBlock = false }]
        #expect(found == [false, true, false, true])
    }

    @Test func `retries confirm nothing, and are the probe only when no other mail can be`() {
        var node = Node()
        let found = [
            node.refuse(1) { $0.isRepeated = true }, node.refuse(2) { $0.isRepeated = true },
            node.refuse(1) {
                ($0.isRepeated, $0.known.isProbe, $0.known.waiting) = (true, true, .sameSender)
            },
            node.refuse(1) {
                ($0.isRepeated, $0.known.isProbe, $0.known.othersHadTurn) = (true, true, false)
            },
            node.refuse(1) { ($0.isRepeated, $0.known.isProbe) = (true, true) },
        ]
        #expect(found == [false, false, false, false, true])
    }

    @Test(arguments: [nil, Distance.otherClient])
    func `a new probe or a refused MAIL is enough unless another sender waits`(
        waiting: Distance?
    ) {
        var (one, other) = (Node(), Node())
        let found = [
            one.refuse(1) { ($0.known.isProbe, $0.known.waiting) = (true, waiting) },
            other.refuse(1) { ($0.known.isOfSource, $0.known.waiting) = (true, waiting) },
        ]
        #expect(found == [waiting == nil, waiting == nil])
    }

    @Test(arguments: [0, 1])
    func `refusals are forgotten by age`(extra: Int) {
        for (isBlock, age) in [
            (true, Duration.seconds(5 * 3600)), (false, Duration.seconds(1200)),
        ] {
            var node = Node()
            _ = node.refuse(1) { $0.isBlock = isBlock }
            node.now = node.now + age + .seconds(extra)
            let isConfirmed = node.refuse(2) { $0.isBlock = isBlock }
            #expect(isConfirmed == (extra == 0))
        }
    }

    @Test func `a flood of refusals does not hide the refusal of another client`() {
        var node = Node()
        _ = node.refuse(0, client: 1)
        for number in 1...2 * Threshold.Limit.witnesses { _ = node.refuse(UInt64(number)) }
        let isConfirmed = node.refuse(100) { $0.known.waiting = .otherClient }
        #expect(isConfirmed)
    }

    @Test func `a client whose mail was lately accepted must be refused too`() {
        var recent = RecentClients()
        for client: UInt32 in [1, 0, 0] { recent.accepted(client, at: .zero) }
        let later = Instant.zero + Threshold.Limit.recentSuccess
        #expect(recent.hasOther(than: 0, at: .zero) && !recent.hasOther(than: 0, at: later))
        var node = Node()
        let found = [(1, 0), (2, 0), (3, 1)].map { (number: UInt64, client: UInt32) in
            node.refuse(number, client: client) { $0.known.hasOtherClient = true }
        }
        #expect(found == [false, false, true])
    }
}
