import Pace
import Primitives
import Testing

@Suite("Confirming a refusal")
struct BlockDetectorTests {
    private struct Node {
        var detector = BlockDetector()
        var now = Instant.zero

        static func mail(_ number: UInt64, client: UInt32, to: String?) -> BlockDetector.Mail {
            BlockDetector.Mail(
                QueueID(session: SessionID(raw: 1), sequence: number), client: client,
                sender: "s@a.example", recipient: to ?? "r\(number)@b.example")
        }

        mutating func refuse(
            _ number: UInt64, client: UInt32 = 0, to: String? = nil,
            _ change: (inout BlockDetector.Circumstances) -> Void = { _ in }
        ) -> Bool {
            var known = BlockDetector.Circumstances()
            change(&known)
            let mail = Self.mail(number, client: client, to: to)
            return self.detector.refused(mail, known, at: self.now)
        }

        mutating func accept(client: UInt32, age: Duration = .zero) {
            let mail = Self.mail(99, client: client, to: nil)
            self.detector.accepted(mail, begunAt: self.now - age, at: self.now)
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
            node.refuse(1), node.refuse(2) { $0.waiting = .otherClient },
            node.refuse(3) { $0.waiting = .otherAddress },
            node.refuse(4, client: 1) { $0.waiting = .otherClient },
        ]
        #expect(found == [false, false, false, true])
    }

    @Test func `another sender's success disproves a block for ten minutes`() {
        var node = Node()
        var found = [node.refuse(1)]
        node.accept(client: 1)
        node.now = node.now + BlockDetector.Limit.refutationAge - .seconds(1)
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
            node.refuse(1) { ($0.isRepeated, $0.isProbe, $0.waiting) = (true, true, .sameSender) },
            node.refuse(1) { ($0.isRepeated, $0.isProbe, $0.othersHadTurn) = (true, true, false) },
            node.refuse(1) { ($0.isRepeated, $0.isProbe) = (true, true) },
        ]
        #expect(found == [false, false, false, false, true])
    }

    @Test(arguments: [nil, BlockDetector.Distance.otherClient])
    func `a new probe or a refused MAIL is enough unless another sender waits`(
        waiting: BlockDetector.Distance?
    ) {
        var (one, other) = (Node(), Node())
        let found = [
            one.refuse(1) { ($0.isProbe, $0.waiting) = (true, waiting) },
            other.refuse(1) { ($0.isOfSource, $0.waiting) = (true, waiting) },
        ]
        #expect(found == [waiting == nil, waiting == nil])
    }

    @Test(arguments: [0, 1])
    func `refusals are forgotten by age and by number`(extra: Int) {
        for (isBlock, age) in [
            (true, BlockDetector.Limit.blockAge), (false, BlockDetector.Limit.limitAge),
        ] {
            var node = Node()
            _ = node.refuse(1) { $0.isBlock = isBlock }
            node.now = node.now + age + .seconds(extra)
            let isConfirmed = node.refuse(2) { $0.isBlock = isBlock }
            #expect(isConfirmed == (extra == 0))
        }
        var node = Node()
        _ = node.refuse(0, client: 1)
        for number in 1..<BlockDetector.Limit.refusals + extra { _ = node.refuse(UInt64(number)) }
        let isConfirmed = node.refuse(50) { $0.waiting = .otherClient }
        #expect(isConfirmed == (extra == 0))
    }
}
