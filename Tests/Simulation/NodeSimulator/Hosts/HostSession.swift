// HostSession.swift - one SMTP connection of a node to a simulated host, from dialing to its end.
//
// The session is the host's channel handler. It also watches the node's end of the connection,
// because the invariants concern the moment at which a node writes a final dot, and the time for
// which the node keeps a connection open.
//
// Standard  RFC 5321 §3.3; RFC 2920 (replies keep the order of the commands).

import NIOCore
import Primitives
import SMTP

final class HostSession: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let lineEnd = Array("\r\n".utf8)
    private static let finalDot = Array("\r\n.\r\n".utf8)

    let node: String
    let source: String
    let domain: String
    let address: IPAddress
    private let servers: MailServers
    /// The recipient of the last `RCPT`.
    private(set) var recipient = ""
    /// The recipients that the host has accepted in this transaction.
    private(set) var recipients: [String] = []
    private(set) var isInTransaction = false
    /// The node has written a final dot at this time, and has no answer yet.
    private(set) var dotWrittenAt: Instant?
    private var channel: SimulatedChannel?
    private var input = ByteBuffer()
    private var readsContent = false
    private var isClosing = false
    /// An answer is not due yet, so the next command waits.
    private var isThinking = false
    /// The content that the node has written, which may not have arrived yet.
    private var written: ByteBuffer?

    init(_ servers: MailServers, from near: SimulatedChannel, source: String, to host: IPAddress) {
        self.servers = servers
        self.node = near.process.name
        self.source = source
        self.domain = servers.domain(at: host)
        self.address = host
        servers.whenDialled(self)
        servers.truth.connectionBegan(self)
        near.whenReleased = { servers.truth.connectionEnded(self) }
        near.whenFlushed = { [unowned near] in self.watch($0, from: near) }
    }

    var isAtBackup: Bool { self.domain.hasPrefix("backup.") }
    private var world: World { self.servers.truth.world }

    /// Returns the extra time that the bytes spend on the way.
    private func watch(_ bytes: ByteBuffer, from near: SimulatedChannel) -> Duration {
        self.written?.writeImmutableBuffer(bytes)
        guard let content = self.written, Self.isWhole(content) else { return .zero }
        self.written = nil
        let now = self.world.timeline.now
        self.dotWrittenAt = now
        self.servers.truth.dotWritten(content, in: self, isGuarded: near.userTimeout != nil)
        near.afterUserTimeout {
            if self.dotWrittenAt == now { self.servers.truth.dotArrived(in: self) }
        }
        return self.servers.dotDelay()
    }

    private static func isWhole(_ content: ByteBuffer) -> Bool {
        content.readableBytesView.suffix(Self.finalDot.count).elementsEqual(Self.finalDot)
    }

    /// The host closes the connection before the next transaction.
    func closeAfterTransaction() {
        self.isClosing = true
        if !self.isInTransaction { self.channel?.close(promise: nil) }
    }

    func accept(_ channel: SimulatedChannel) throws {
        self.channel = channel
        try channel.pipeline.syncOperations.addHandler(self)
    }

    func channelActive(context: ChannelHandlerContext) { self.answer(.greeting) }

    func channelInactive(context: ChannelHandlerContext) { self.channel = nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.input.writeImmutableBuffer(self.unwrapInboundIn(data))
        self.read()
    }

    private func read() {
        while !self.isThinking, self.channel?.isOpen == true {
            if self.readsContent {
                guard Self.isWhole(self.input) else { return }
                self.takeContent()
            } else {
                let bytes = self.input.readableBytesView
                guard let end = bytes.firstRange(of: Self.lineEnd) else { return }
                self.input.moveReaderIndex(to: end.upperBound)
                self.take(String(decoding: bytes[..<end.lowerBound], as: UTF8.self))
            }
        }
    }

    private func take(_ command: String) {
        switch command.prefix(4) {
        case "EHLO": self.write("250-mx.\(self.domain)\r\n250-8BITMIME\r\n250 PIPELINING\r\n")
        case "MAIL" where self.isClosing: self.channel?.close(promise: nil)
        case "MAIL":
            (self.recipients, self.isInTransaction) = ([], true)
            self.answer(.mail) { if $0?.isPositive != true { self.isInTransaction = false } }
        case "RCPT" where self.isInTransaction:
            self.recipient = String(command.drop { $0 != "<" }.dropFirst().prefix { $0 != ">" })
            self.answer(.recipient) {
                if $0?.isPositive == true { self.recipients.append(self.recipient) }
            }
        case "DATA" where !self.recipients.isEmpty:
            self.answer(.data) { reply in
                self.readsContent = reply?.code == 354
                if self.readsContent { self.written = ByteBuffer() }
            }
        case "RCPT", "DATA": self.write("503 5.5.1 bad sequence of commands\r\n")
        case "RSET", "NOOP":
            (self.recipients, self.isInTransaction) = ([], false)
            self.write("250 2.0.0 ok\r\n")
        case "QUIT":
            self.write("221 2.0.0 bye\r\n")
            self.channel?.close(promise: nil)
        case _: self.servers.truth.fail(1, "\(self.node) sends the command \(command.prefix(40))")
        }
    }

    private func takeContent() {
        let answer = self.servers.answer(.verdict, in: self)
        self.servers.truth.dotArrived(in: self)
        if answer.storesSilently || answer.reply?.isPositive == true {
            self.servers.truth.arrived(self.input, for: self.recipients)
        }
        (self.input, self.readsContent) = (ByteBuffer(), false)
        self.give(answer) { _ in
            (self.recipients, self.isInTransaction, self.dotWrittenAt) = ([], false, nil)
        }
    }

    private func answer(_ stage: MailServers.Stage, then: @escaping (Reply?) -> Void = { _ in }) {
        self.give(self.servers.answer(stage, in: self), then: then)
    }

    /// - Parameter then: runs right before the reply is written.
    private func give(_ answer: MailServers.Answer, then: @escaping (Reply?) -> Void) {
        func reply() {
            if self.channel?.isOpen == true { then(answer.reply) }
            if let reply = answer.reply { self.write("\(reply.summary)\r\n") }
            if answer.reply?.code ?? 421 == 421 { self.channel?.close(promise: nil) }
        }
        guard answer.wait > .zero else { return reply() }
        self.isThinking = true
        self.world.timeline.plan(in: answer.wait, of: self.servers.loop.process) {
            self.isThinking = false
            reply()
            self.read()
        }
    }

    private func write(_ text: String) {
        self.channel?.writeAndFlush(ByteBuffer(string: text), promise: nil)
    }
}
