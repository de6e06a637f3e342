// StoredRepairTests.swift - a message with a long line is read back, and stored anew.

import Admission
import NIOCore
import NIOEmbedded
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import MailPolicy
@testable import Reception

@Suite("Repair of a stored message") struct StoredRepairTests {
    private static let start = "MAIL FROM:<a@shop.example>\r\nRCPT TO:<b@ours.example>\r\nDATA\r\n"
    private static let line = String(repeating: "x", count: 999) + "\r\n"
    private static let text = "Subject: s\r\n\r\n" + Self.line

    /// A session after DATA, of an account that may send only from shop.example.
    private func bench(_ memory: ContentMemory = ContentMemory()) throws -> SessionBench {
        var account = Settings.Account()
        (account.name, account.options.from) = ("shop", ["shop.example"])
        account.options.networks = [AddressRange("192.0.2.0/24")].compactMap { $0 }
        let settings = SessionBench.settings {
            $0.relay.allowed = account.options.networks.map { .range($0) }
            $0.accounts = [account]
        }
        let bench = try SessionBench(settings, memory: memory).hello()
        try bench.send(Self.start)
        return bench
    }

    @Test func `only the repaired message is queued, and the session goes on`() throws {
        let memory = ContentMemory()
        let bench = try self.bench(memory)
        #expect(try bench.send(Self.text + ".\r\nNOOP\r\n") == "250 2.0.0 Ok id=1-1\n250 2.0.0 Ok")
        #expect(bench.intake.messages.map { $0.content.contains("x=\r\nx") } == [true])
        #expect(bench.intake.state.withLock { $0.abandoned } == 1 && memory.heldBytes == 0)
    }

    @Test func `a text without a header keeps another's address in its body`() throws {
        let bench = try self.bench()
        #expect(try bench.send(Self.line + "From: a@bank.example\r\n.\r\n").hasPrefix("250"))
        let message = try #require(bench.intake.messages.first)
        #expect(message.head.hasSuffix("\r\nFrom: a@shop.example\r\n"))
        #expect(message.content.hasPrefix("MIME-Version: 1.0\r\n"))
        #expect(message.content.contains("printable\r\n\r\nxxx"))
    }

    @Test(arguments: ["", Self.line])
    func `the author is checked after the repair of a fold`(body: String) throws {
        let bench = try self.bench()
        let header = "Subject: a\r\nFrom: Ann\r\n<a@bank.example>\r\n\r\n"
        #expect(try bench.send(header + body + ".\r\n").hasPrefix("550 5.7.1"))
        #expect(bench.intake.messages.isEmpty)
    }

    @Test(arguments: [true, false])
    func `it waits for a full sink, and ends with its client`(clientStays: Bool) throws {
        let memory = ContentMemory()
        let bench = try self.bench(memory)
        try bench.send(Self.text)
        bench.intake.state.withLock { $0.isFull = true }
        #expect(try bench.send(".\r\n") == "")
        bench.intake.state.withLock { $0.isFull = false }
        if !clientStays { try bench.channel.close().wait() }
        bench.loop.run()
        bench.intake.last.withLock { $0 }?.value.resume()
        #expect(try bench.said() == (clientStays ? "250 2.0.0 Ok id=1-1" : ""))
        #expect(bench.intake.messages.count == (clientStays ? 1 : 0))
        #expect(bench.intake.state.withLock { $0.abandoned } == (clientStays ? 1 : 2))
        #expect(memory.heldBytes == 0)
    }

    @Test(arguments: [true, false])
    func `without a second sink or its memory, the client is told to try again`(
        lacksSink: Bool
    ) throws {
        let bytes = lacksSink ? 10_000 : Self.text.utf8.count + 1
        let memory = ContentMemory(bytes: bytes, admittedBytes: bytes)
        let bench = try self.bench(memory)
        if lacksSink { bench.intake.state.withLock { $0.refusal = .full } }
        #expect(try bench.send(Self.text + ".\r\n").hasPrefix("452 4.3.1"))
        #expect(bench.intake.messages.isEmpty && memory.heldBytes == 0)
        bench.intake.state.withLock { $0.refusal = nil }
        #expect(try bench.send(Self.start + "x\r\n.\r\n").contains("250 2.0.0 Ok id="))
    }
}
