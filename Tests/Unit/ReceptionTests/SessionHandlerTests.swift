import Admission
import NIOCore
import NIOEmbedded
import NodeAPI
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import MailPolicy
@testable import Reception

@Suite("Session handler")
struct SessionHandlerTests {
    private static let mail =
        "MAIL FROM:<a@x.example>\r\nRCPT TO:<b@ours.example>\r\nDATA\r\n"

    @Test func `a message goes to the queue with its Received field and is answered`() throws {
        let bench = try SessionBench()
        #expect(try bench.said() == "220 mx.example ESMTP Posthouse")
        _ = try bench.hello()
        #expect(bench.intake.state.withLock { $0.sessions } == 1)
        #expect(try bench.send(Self.mail).hasSuffix("354 End data with <CR><LF>.<CR><LF>"))
        #expect(try bench.send("Subject: x\r\n\r\n..hi\r\n.\r\n") == "250 2.0.0 Ok id=1-1")
        let message = bench.intake.messages[0]
        #expect(message.content == "Subject: x\r\n\r\n.hi\r\n")
        #expect(message.destinations == ["ours.example"])
        #expect(message.receivedFrom == "[192.0.2.7]")
        #expect(
            message.head.hasPrefix(
                "Received: from client.example ([192.0.2.7])\r\n\tby mx.example with ESMTP id 1-1"))
        #expect(try bench.send("QUIT\r\n") == "221 2.0.0 Bye")
        #expect(!bench.channel.isActive)
        #expect(bench.shared.limiter.sessions == 0)
        #expect(bench.intake.state.withLock { $0.sessions } == 0)
    }

    @Test func `all that one read asks for is answered by one flush`() throws {
        let bench = try SessionBench().hello()
        let before = bench.meter.flushes
        let said = try bench.send(Self.mail.replacing("DATA\r\n", with: "RSET\r\nNOOP\r\n"))
        #expect(said.split(separator: "\n").count == 4)
        #expect(bench.meter.flushes == before + 1)
    }

    @Test func `nothing is read while the verdict is open, what came is kept`() throws {
        let bench = try SessionBench().hello()
        bench.intake.state.withLock { $0.isHolding = true }
        try bench.send(Self.mail)
        let said = try bench.send("x\r\n.\r\nNOOP\r\n")
        #expect(said == "")
        let reads = bench.meter.reads
        bench.channel.read()
        #expect(bench.meter.reads == reads)
        bench.intake.last.withLock { $0?.value.decide?() }
        #expect(try bench.said() == "250 2.0.0 Ok id=1-1\n250 2.0.0 Ok")
        #expect(bench.meter.reads == reads + 1)
    }

    @Test func `a client that awaits its verdict is paused as soon as it sends more`() throws {
        let bench = try SessionBench().hello()
        bench.intake.state.withLock { $0.isHolding = true }
        try bench.send(Self.mail + "x\r\n.\r\n")
        let reads = bench.meter.reads
        bench.channel.read()
        #expect(bench.meter.reads == reads + 1)
        #expect(try bench.send("NOOP\r\n") == "")
        bench.channel.read()
        #expect(bench.meter.reads == reads + 1)
        bench.intake.last.withLock { $0?.value.decide?() }
        #expect(try bench.said() == "250 2.0.0 Ok id=1-1\n250 2.0.0 Ok")
    }

    @Test func `nothing is read while the queue has enough in flight`() throws {
        let bench = try SessionBench().hello()
        bench.intake.state.withLock { $0.isFull = true }
        try bench.send(Self.mail + "Subject: a\r\n\r\nhalf a message")
        let reads = bench.meter.reads
        bench.channel.read()
        #expect(bench.meter.reads == reads)
        bench.intake.state.withLock { $0.isFull = false }
        bench.intake.last.withLock { $0?.value.resume() }
        #expect(bench.meter.reads == reads + 1)
        #expect(try bench.send("\r\n.\r\n") == "250 2.0.0 Ok id=1-1")
    }

    @Test func `a client that goes away takes its half message with it`() throws {
        let bench = try SessionBench().hello()
        try bench.send(Self.mail + "half")
        _ = try bench.channel.finish(acceptAlreadyClosed: true)
        #expect(bench.intake.state.withLock { $0.abandoned } == 1)
        #expect(bench.intake.messages == [])
        #expect(bench.shared.limiter.sessions == 0)
    }

    @Test func `a message is accepted for ever even if the client left before the reply`() throws {
        let bench = try SessionBench().hello()
        bench.intake.state.withLock { $0.isHolding = true }
        try bench.send(Self.mail + "x\r\n.\r\n")
        _ = try bench.channel.finish(acceptAlreadyClosed: true)
        bench.intake.last.withLock { $0?.value.decide?() }
        #expect(bench.intake.messages.count == 1)
    }

    @Test func `a silent session ends at its idle limit and not before`() throws {
        let bench = try SessionBench().hello()
        bench.loop.advanceTime(by: .seconds(299))
        #expect(try bench.send("NOOP\r\n") == "250 2.0.0 Ok")
        bench.loop.advanceTime(by: .seconds(299))
        #expect(try bench.said() == "")
        bench.loop.advanceTime(by: .seconds(1))
        #expect(try bench.said() == "421 4.4.2 Idle for too long, closing")
        #expect(!bench.channel.isActive)
    }

    @Test func `a busy session ends at its total limit`() throws {
        let bench = try SessionBench().hello()
        for _ in 0..<35 {
            bench.loop.advanceTime(by: .seconds(100))
            #expect(try bench.send("NOOP\r\n") == "250 2.0.0 Ok")
        }
        bench.loop.advanceTime(by: .seconds(100))
        #expect(try bench.said() == "421 4.4.2 The session takes too long, closing")
    }

    @Test(arguments: [("192.0.2.0/24", true), ("10.0.0.0/8", false)])
    func `a session goes on while it sends mail and may still relay`(later: String, goesOn: Bool)
        throws
    {
        func allowing(_ network: String) -> Settings {
            SessionBench.settings {
                $0.relay.allowed = AddressRange(network).map { [.range($0)] } ?? []
            }
        }
        let bench = try SessionBench(allowing("192.0.2.0/24")).hello()
        for hour in 0..<4 where bench.channel.isActive {
            if hour < 3 { #expect(try bench.send(Self.mail + "x\r\n.\r\n").contains("Ok id=")) }
            if hour == 1 { bench.reload(allowing(later)) }
            for _ in 0..<36 {
                try bench.send("NOOP\r\n")
                bench.loop.advanceTime(by: .seconds(100))
            }
            #expect(bench.channel.isActive == (hour < (goesOn ? 3 : 1)))
        }
    }

    @Test(arguments: [true, false])
    func `a session of a closed or changed listener is not extended`(isClosed: Bool) throws {
        let settings = SessionBench.settings {
            $0.relay.allowed = AddressRange("192.0.2.0/24").map { [.range($0)] } ?? []
            $0.relay.sessionTimeout = .seconds(100)
        }
        let bench = try SessionBench(settings).hello()
        #expect(try bench.send(Self.mail + "x\r\n.\r\n").contains("Ok id="))
        var listener = Settings.Listener()
        listener.proxyProtocol = !isClosed
        bench.shared.use(SessionRules(settings, listener, users: nil, bench.shared.admission.rules))
        bench.shared.isRetired.store(isClosed, ordering: .relaxed)
        bench.loop.advanceTime(by: .seconds(100))
        #expect(try bench.said() == "421 4.4.2 The session takes too long, closing")
    }

    @Test func `a session that waits for the queue is not idle`() throws {
        let bench = try SessionBench().hello()
        bench.intake.state.withLock { $0.isHolding = true }
        try bench.send(Self.mail + "x\r\n.\r\n")
        bench.loop.advanceTime(by: .seconds(301))
        #expect(bench.channel.isActive)
        bench.intake.last.withLock { $0?.value.decide?() }
        #expect(try bench.said() == "250 2.0.0 Ok id=1-1")
    }

    @Test func `who talks before the greeting is sent away, who waits is greeted`() throws {
        let settings = SessionBench.settings { $0.relay.earlyTalkerDelay = .seconds(2) }
        let early = try SessionBench(settings)
        #expect(try early.send("EHLO x\r\n") == "")
        early.loop.advanceTime(by: .seconds(2))
        #expect(try early.said() == "554 5.5.1 Wait for the greeting")
        #expect(!early.channel.isActive)
        let polite = try SessionBench(settings)
        polite.loop.advanceTime(by: .milliseconds(1999))
        #expect(try polite.said() == "")
        polite.loop.advanceTime(by: .milliseconds(1))
        #expect(try polite.said().hasPrefix("220 "))
    }

    @Test func `sessions up to the limits are taken, one more is 421`() throws {
        let settings = SessionBench.settings {
            $0.relay.maxSessions = 3
            $0.relay.maxSessionsPerAddress = 2
        }
        let limiter = SessionLimiter()
        let first = try SessionBench(settings, limiter: limiter)
        let second = try SessionBench(settings, limiter: limiter)
        let third = try SessionBench(settings, limiter: limiter)
        #expect(try third.said().hasPrefix("421 4.7.0 Too many sessions"))
        let other = try SessionBench(settings, client: "192.0.2.8", limiter: limiter)
        #expect(try other.said().hasPrefix("220"))
        let fourth = try SessionBench(settings, client: "192.0.2.9", limiter: limiter)
        #expect(try fourth.said().hasPrefix("421"))
        try first.send("QUIT\r\n")
        #expect(limiter.sessions == 2)
        _ = second
    }

    @Test func `the queue's state is told at connect and to MAIL`() throws {
        let intake = FakeIntake()
        intake.state.withLock { $0.obstacle = .unavailable }
        #expect(try SessionBench(intake: intake).said().hasPrefix("421 4.3.2"))
        intake.state.withLock { $0.obstacle = .full }
        let bench = try SessionBench(intake: intake).hello()
        #expect(try bench.send("MAIL FROM:<a@x>\r\n").hasPrefix("452 4.3.1"))
        intake.state.withLock { $0.obstacle = .unavailable }
        #expect(try bench.send("MAIL FROM:<a@x>\r\n").hasPrefix("451 4.3.2"))
        intake.state.withLock { $0.obstacle = nil }
        #expect(try bench.send("MAIL FROM:<a@x>\r\n").hasPrefix("250"))
    }

    @Test func `shutdown ends idle sessions, and others behind their message`() throws {
        let idle = try SessionBench().hello()
        idle.handler.stop()
        #expect(try idle.said().hasPrefix("421 4.3.2"))
        #expect(!idle.channel.isActive)
        let busy = try SessionBench().hello()
        try busy.send(Self.mail)
        busy.handler.stop()
        #expect(busy.channel.isActive)
        #expect(
            try busy.send("x\r\n.\r\n").split(separator: "\n").map { $0.prefix(9) }
                == ["250 2.0.0", "421 4.3.2"])
        #expect(!busy.channel.isActive)
    }

    @Test func `a drained node ends idle sessions, and takes others that come`() throws {
        let registry = SessionRegistry()
        let idle = try SessionBench().hello()
        let busy = try SessionBench().hello()
        try busy.send(Self.mail)
        registry.add(idle.handler)
        registry.add(busy.handler)
        registry.endIdle()
        #expect(try idle.said().hasPrefix("421 4.3.2"))
        #expect(!idle.channel.isActive)
        #expect(busy.channel.isActive)
        let next = try SessionBench().hello()
        registry.add(next.handler)
        #expect(try next.send("MAIL FROM:<a@x>\r\n").hasPrefix("250"))
        #expect(
            try busy.send("x\r\n.\r\n").split(separator: "\n").map { $0.prefix(9) }
                == ["250 2.0.0", "421 4.3.2"])
    }

    @Test func `a reload of relay rules holds for sessions that are open`() throws {
        let bench = try SessionBench().hello()
        try bench.send("MAIL FROM:<a@x>\r\n")
        #expect(try bench.send("RCPT TO:<b@new.example>\r\n") == "550 5.7.1 Relaying denied")
        let settings = SessionBench.settings { $0.relay.domains = ["new.example"] }
        bench.reload(settings)
        #expect(try bench.send("RCPT TO:<b@new.example>\r\n") == "250 2.1.5 Ok")
        #expect(try bench.send("RCPT TO:<b@ours.example>\r\n") == "550 5.7.1 Relaying denied")
    }

    @Test func `addresses of clients that may relay are rewritten, by the rules of the moment`()
        throws
    {
        var rule = Settings.Rewrite()
        (rule.from, rule.to) = ("*@*.corp.internal", "*@ours.example")
        let settings = SessionBench.settings { $0.rewrites = [rule] }
        let text = "From: x@a.corp.internal\r\n\r\nx\r\n"
        let mail = "MAIL FROM:<x@a.corp.internal>\r\nRCPT TO:<x@ours.example>\r\nDATA\r\n"
        let stranger = try SessionBench(settings).hello()
        try stranger.send(mail + text + ".\r\n")
        #expect(stranger.intake.messages.map(\.content) == [text])
        #expect(stranger.intake.messages.map(\.envelope.sender) == ["x@a.corp.internal"])
        #expect(stranger.intake.messages.first?.head.contains("Date:") == false)

        let bench = try SessionBench(client: "127.0.0.1").hello()
        try bench.send(mail + text + ".\r\n")
        bench.reload(settings)
        try bench.send(mail + text + ".\r\n")
        let new = text.replacing("a.corp.internal", with: "ours.example")
        #expect(bench.intake.messages.map(\.content) == [text, new])
        #expect(
            bench.intake.messages.map(\.envelope.sender) == ["x@a.corp.internal", "x@ours.example"])
        let head = bench.intake.messages[1].head
        #expect(head.contains("\r\nDate: ") && head.contains("@mx.example>\r\n"))
    }

    @Test func `a dot alone between other line ends gets 550 and the end`() throws {
        for client in ["127.0.0.1", "192.0.2.7"] {
            let bench = try SessionBench(client: client).hello()
            let said = try bench.send(Self.mail + "x\n.\nMAIL FROM:<a@x.example>\r\n")
            #expect(said.hasSuffix("\n\(ServerReply.loneDot.text)"))
            // While the client goes on it is read over: else it would lose the reply.
            for _ in 0..<3 {
                #expect(try bench.send("MAIL FROM:<a@x.example>\r\n").isEmpty)
                bench.loop.advanceTime(by: LingeringClose.silence)
                #expect(bench.channel.isActive)
            }
            bench.loop.advanceTime(by: LingeringClose.silence)
            #expect(!bench.channel.isActive)
            #expect(bench.intake.messages == [])
            #expect(bench.intake.state.withLock { $0.abandoned } == 1)
        }
    }

    @Test func `the next host's refusal of a recipient is passed on, doubt is not`() throws {
        let settings = SessionBench.settings { settings in
            var route = Settings.Route()
            route.domains = ["ours.example"]
            route.via = Endpoint(host: "10.0.0.1", port: 25)
            settings.routes = [route]
        }
        let verifier = FakeVerifier([
            "no@ours.example": .invalid(Reply(550, EnhancedCode(5, 1, 1), "no such user")),
            "yes@ours.example": .valid,
        ])
        let bench = try SessionBench(settings, verifier: verifier).hello()
        let said = try bench.send(
            "MAIL FROM:<a@x>\r\nRCPT TO:<no@ours.example>\r\nRCPT TO:<yes@ours.example>\r\n"
                + "RCPT TO:<who@ours.example>\r\nRCPT TO:<x@a.sub.example>\r\n")
        #expect(
            said.split(separator: "\n").map(String.init) == [
                "250 2.1.0 Ok", "550 5.1.1 no such user", "250 2.1.5 Ok", "250 2.1.5 Ok",
                "250 2.1.5 Ok",
            ])
        #expect(
            verifier.asked.withLock { $0 }
                == ["no@ours.example", "yes@ours.example", "who@ours.example"])
    }
}
