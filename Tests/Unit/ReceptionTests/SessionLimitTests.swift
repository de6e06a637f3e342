import Admission
import Logging
import NIOCore
import NIOEmbedded
import NodeAPI
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import Reception

@Suite("Session handler: time, unread replies, a closed side")
struct SessionLimitTests {
    private static let mail =
        "MAIL FROM:<a@x.example>\r\nRCPT TO:<b@ours.example>\r\nDATA\r\n"
    private static let tooLong = "421 4.4.2 The session takes too long, closing"

    private func closeInput(_ bench: SessionBench) {
        bench.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    }

    // MARK: Time

    @Test func `the session's time ends no message, but the session behind it`() throws {
        let bench = try SessionBench(
            SessionBench.settings { $0.relay.sessionTimeout = .seconds(2) }
        ).hello()
        try bench.send(Self.mail)
        for _ in 0..<8 {
            #expect(try bench.send("Subject: x\r\n") == "")
            bench.loop.advanceTime(by: .milliseconds(500))
        }
        #expect(try bench.send("\r\nx\r\n.\r\n") == "250 2.0.0 Ok id=1-1\n" + Self.tooLong)
        #expect(!bench.channel.isActive)
    }

    @Test func `a transaction has its own time, and more for content that keeps coming`() throws {
        let limits = try SessionBench().handler.rules.limits
        #expect(limits.transaction(bytes: 999) == limits.transaction)
        #expect(limits.transaction(bytes: 1000) == limits.transaction + .seconds(1))
        let settings = SessionBench.settings { $0.relay.sessionTimeout = .seconds(7 * 86_400) }
        let drip = try SessionBench(settings).hello()
        let steady = try SessionBench(settings).hello()
        try drip.send(Self.mail)
        try steady.send(Self.mail)
        let line = String(repeating: "x", count: 70) + "\r\n"
        let minute = String(repeating: line, count: 60_000 / line.utf8.count + 1)
        let minutes = Int(limits.transaction.inMilliseconds / 60_000)
        for _ in 1..<minutes {
            drip.loop.advanceTime(by: .seconds(60))
            steady.loop.advanceTime(by: .seconds(60))
            #expect(try drip.send("x") == "")
            #expect(try steady.send(minute) == "")
        }
        for bench in [drip, steady] { bench.loop.advanceTime(by: .seconds(60)) }
        #expect(try drip.said() == Self.tooLong)
        #expect(drip.intake.state.withLock { $0.abandoned } == 1)
        #expect(try steady.said() == "")
        steady.loop.advanceTime(by: .seconds(60))
        #expect(try steady.send(".\r\n") == "250 2.0.0 Ok id=1-1")
    }

    @Test(arguments: [0, 2, 30_000] as [Int64])
    func `each stall of a message counts once, however late the timer is`(
        lateMilliseconds: Int64
    ) throws {
        let bench = try SessionBench(client: "127.0.0.1").hello()
        let meter = bench.shared.admission.meter
        bench.loop.advanceTime(by: .milliseconds(60_001))
        try bench.send(Self.mail)
        bench.loop.advanceTime(by: .milliseconds(9999))
        #expect(meter.totals.refused == 0)
        // This loop's timers are never late, so the silence is made longer instead.
        bench.handler.lastReadAt = bench.handler.lastReadAt - .milliseconds(lateMilliseconds)
        bench.loop.advanceTime(by: .seconds(60))
        #expect(meter.totals.refused == 1)
        try bench.send("more")
        bench.loop.advanceTime(by: .seconds(60))
        #expect(meter.totals.refused == 2)
    }

    // MARK: Unread replies

    @Test func `while replies are not read no command is carried out`() throws {
        let bench = try SessionBench().hello()
        bench.channel.isWritable = false
        bench.channel.pipeline.fireChannelWritabilityChanged()
        let flood = String(repeating: "NOOP\r\n", count: 20_000)
        var said = try bench.send(flood).split(separator: "\n").count
        let most = ServerSession.unflushedBytes / 14 + 1
        #expect(said == most)
        let reads = bench.meter.reads
        #expect(try bench.send("RSET\r\n") == "")
        bench.channel.read()
        #expect(bench.meter.reads == reads)
        // It is idle as long as it reads nothing.
        bench.loop.advanceTime(by: .seconds(200))
        bench.channel.isWritable = true
        bench.channel.pipeline.fireChannelWritabilityChanged()
        said += try bench.said().split(separator: "\n").count
        #expect(said == 20_001)
        #expect(bench.meter.reads > reads)
        bench.loop.advanceTime(by: .seconds(299))
        #expect(bench.channel.isActive)
    }

    @Test func `who never reads is cut when it has been idle for too long`() throws {
        let bench = try SessionBench().hello()
        bench.channel.isWritable = false
        bench.channel.pipeline.fireChannelWritabilityChanged()
        try bench.send(String(repeating: "NOOP\r\n", count: 20_000))
        bench.loop.advanceTime(by: .seconds(300))
        #expect(!bench.channel.isActive)
        #expect(bench.shared.limiter.sessions == 0)
    }

    // MARK: A client that has closed its side

    @Test func `the reply to its message is said, then the session ends`() throws {
        let bench = try SessionBench().hello()
        bench.intake.state.withLock { $0.isHolding = true }
        try bench.send(Self.mail + "x\r\n.\r\nQUIT\r\n")
        self.closeInput(bench)
        #expect(bench.channel.isActive)
        bench.intake.last.withLock { $0?.value.decide?() }
        #expect(try bench.said() == "250 2.0.0 Ok id=1-1\n221 2.0.0 Bye")
        #expect(!bench.channel.isActive)
    }

    @Test func `half a message is given up at once`() throws {
        let bench = try SessionBench().hello()
        try bench.send(Self.mail + "half")
        self.closeInput(bench)
        #expect(!bench.channel.isActive)
        #expect(bench.intake.state.withLock { $0.abandoned } == 1)
        #expect(bench.intake.messages == [])
    }

    @Test func `a look at the port ends at once`() throws {
        let bench = try SessionBench()
        self.closeInput(bench)
        #expect(!bench.channel.isActive)
        #expect(bench.shared.limiter.sessions == 0)
    }

    // MARK: The log

    @Test func `the log tells of each message, and of each that did not come to be one`() throws {
        let trap = LogTrap()
        let log = Logger(label: "test", factory: { _ in trap })
        let settings = SessionBench.settings {
            $0.relay.maxMessageBytes = 1000
            $0.relay.maxSessions = 1
        }
        let limiter = SessionLimiter()
        let bench = try SessionBench(settings, limiter: limiter, log: log).hello()
        try bench.send(Self.mail + "Message-ID: <1@x>\r\n\r\nx\r\n.\r\n")
        try bench.send("MAIL FROM:<a@x>\r\nRCPT TO:<b@else.example>\r\nRSET\r\n")
        try bench.send(Self.mail + String(repeating: "x", count: 1001) + "\r\n.\r\n")
        _ = try SessionBench(settings, client: "192.0.2.8", limiter: limiter, log: log)
        try bench.send(Self.mail + "\r\nab")
        _ = try bench.channel.finish(acceptAlreadyClosed: true)
        let place = "client=192.0.2.7 from=a@x.example"
        #expect(
            trap.texts == [
                "accepted \(place) id=1-1 message_id=<1@x> recipients=1 size=24 to=b@ours.example",
                "recipient refused client=192.0.2.7 from=a@x reply=550 5.7.1 Relaying denied"
                    + " to=b@else.example",
                "message refused \(place) recipients=1 reply=552 5.3.4 Message too large"
                    + " to=b@ours.example",
                "connection refused client=192.0.2.8 reason=sessions"
                    + " reply=421 4.7.0 Too many sessions, try again later",
                "message not received to its end \(place) recipients=1 size=4 to=b@ours.example",
            ])
    }

    @Test func `a client that begins with TLS too soon is told, and does not wait`() throws {
        let trap = LogTrap()
        let bench = try SessionBench(log: Logger(label: "test", factory: { _ in trap }))
        let hello = ByteBuffer(bytes: [22, 3, 1, 0, 5, 1, 0, 0, 1, 0])
        try bench.channel.writeInbound(hello)
        #expect(!bench.channel.isActive)
        #expect(
            trap.texts == [
                "TLS failed client=192.0.2.7"
                    + " reason=the client begins with TLS, this listener in plain text"
            ])
    }
}
