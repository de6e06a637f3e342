// AcceptedRateTests.swift - what the judge learns from accepted mail, and who then has to wait.

import Charges
import Primitives
import QueueModel
import SMTP
import Testing
import Throttle

/// One address at one provider.
private final class Scene {
    typealias Sender = (client: UInt32, isBulk: Bool)

    static let limit = Reply(451, nil, "Rate limit exceeded")
    static let google = Reply(421, EnhancedCode(4, 7, 28), "Unusual rate of mail from your IP")

    var seconds = 1000
    private var judge = NodeJudge()
    private var accepted = AcceptedMail()
    private var number: UInt64 = 0

    private func attempt(_ sender: Sender) -> Attempt {
        let mail: Attributes = [
            .provider: "big", .source: "a", .route: "one", .client: "\(sender.client)",
            .stream: sender.isBulk ? "bulk" : "transactional",
        ]
        self.number += 1
        var attempt = Attempt(
            mail, message: QueueID(session: SessionID(raw: 1), sequence: self.number),
            now: .zero + .seconds(self.seconds), time: .zero + .seconds(self.seconds))
        attempt.recipient = "r\(self.number)"
        attempt.accepted = [self.accepted]
        return attempt
    }

    func accept(_ sender: Sender, times: Int = 1) {
        for _ in 0..<times {
            let attempt = self.attempt(sender)
            var message = AcceptedMail.Message(at: attempt.now, client: sender.client)
            message.isBulk = sender.isBulk
            message.route = "one"
            self.accepted.add(message)
            self.judge.accepted(attempt)
        }
    }

    /// Refuses one message of each sender, and returns the last pause's messages per minute.
    @discardableResult
    func refuse(_ senders: [Sender], with reply: Reply = Scene.google) -> Double? {
        let judgement = Judgement(of: MaskedReply(reply), at: .data)
        let pauses = senders.compactMap {
            self.judge.pause(after: reply, judgement, at: .data, self.attempt($0))
        }
        return pauses.last.map { $0.acceptedRate / 60 }
    }

    /// Returns the seconds until the last of the sender's pauses ends.
    func wait(_ sender: Sender) -> Int64 {
        let attempt = self.attempt(sender)
        let ends = self.judge.charges.covering(attempt.mail, at: attempt.time).map(\.until)
        return (max(ends.max() ?? .zero, attempt.time) - attempt.time).inMilliseconds / 1000
    }
}

@Suite("The accepted rate, and published waits")
struct AcceptedRateTests {
    private let news: Scene.Sender = (2, true)
    private let reset: Scene.Sender = (2, false)
    private let bank: Scene.Sender = (4, false)
    private let offers: Scene.Sender = (6, true)
    private let scene = Scene()

    private func five(_ sender: Scene.Sender) -> [Scene.Sender] {
        Array(repeating: sender, count: 5)
    }

    @Test func `a newsletter serves the published wait, and the client's other mail does not`() {
        self.scene.accept(self.news, times: 30)
        #expect(self.scene.refuse(self.five(self.news)) == 30)
        #expect([self.news, self.reset, self.bank].map(self.scene.wait) == [600, 0, 0])
    }

    @Test func `a flood gains nothing by being marked as transactional`() {
        self.scene.accept(self.reset, times: 16)
        self.scene.accept(self.bank, times: 14)
        self.scene.refuse([self.bank] + Array(repeating: self.reset, count: 4))
        #expect([self.reset, self.offers, self.bank].map(self.scene.wait) == [600, 600, 0])
    }

    @Test func `other transactional mail waits for the minute's end once it is refused`() {
        self.scene.accept(self.news, times: 30)
        self.scene.refuse(self.five(self.news))
        self.scene.seconds += 20
        self.scene.refuse([self.bank])
        #expect([self.offers, self.bank].map(self.scene.wait) == [600, 60])
        self.scene.seconds += 60
        self.scene.accept(self.bank)
        #expect([self.news, self.offers, self.bank].map(self.scene.wait) == [540, 540, 0])
    }

    @Test func `a refused probe starts the published wait for transactional mail`() {
        self.scene.accept(self.reset, times: 4)
        self.scene.accept(self.bank, times: 4)
        #expect(self.scene.refuse([self.reset] + self.five(self.bank)) == 8)
        #expect([self.reset, self.bank].map(self.scene.wait) == [60, 60])
        self.scene.seconds += 60
        self.scene.refuse([self.bank])
        #expect([self.reset, self.bank].map(self.scene.wait) == [600, 600])
    }

    @Test func `all refused mail serves the published wait if the provider accepts nothing`() {
        self.scene.accept(self.news, times: 30)
        self.scene.seconds += 60
        #expect(self.scene.refuse([self.reset] + self.five(self.bank)) == 0)
        #expect([self.reset, self.bank].map(self.scene.wait) == [600, 600])
    }

    @Test func `the end of two short pauses does not end the published wait`() {
        self.scene.accept(self.news, times: 30)
        self.scene.refuse(self.five(self.bank))
        self.scene.refuse([self.reset])
        self.scene.seconds += 60
        self.scene.accept(self.bank)
        #expect([self.news, self.bank].map(self.scene.wait) == [540, 0])
    }

    @Test func `a client with little mail neither sets the rate nor stops other clients`() {
        self.scene.accept(self.news, times: 5)
        self.scene.accept(self.bank, times: 5)
        #expect(self.scene.refuse(self.five(self.bank)) == 0)
        #expect([self.news, self.reset].map(self.scene.wait) == [0, 0])
    }

    @Test func `a burst counts for a whole minute only after a refused probe`() {
        self.scene.accept(self.news, times: 30)
        self.scene.seconds += 2
        #expect(self.scene.refuse(self.five(self.news), with: Scene.limit) == 900)
        self.scene.seconds += 15
        #expect(self.scene.refuse([self.news], with: Scene.limit) == 30)
        self.scene.seconds += 30
        #expect(self.scene.refuse([self.news], with: Scene.limit) == 0)
    }

    @Test(arguments: [AcceptedMail.messagesMax, AcceptedMail.messagesMax + 1, 50_000])
    func `a full record still gives the rate`(count: Int) {
        var accepted = AcceptedMail()
        for number in 0..<count {
            accepted.add(.init(at: .zero + .milliseconds(number), client: 2))
        }
        let hourly = accepted.hourly(isMinutesQuota: true, at: .zero + .milliseconds(count))
        #expect((3_590_000...3_610_000).contains(hourly))
    }
}
