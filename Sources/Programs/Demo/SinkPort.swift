// SinkPort.swift - the one SMTP server behind all providers; it notes every arrival.
//
// Takes     all mail of the nodes, since their DNS knows no other host.
// Gives     each message's mark, or a summary if it has none. An arrival is recorded at the final
//           dot, before the 250, so a message that is sent again counts as a duplicate.

import NIOCore
import NIOPosix

/// One received message.
enum DemoArrival: Equatable, Sendable {
    /// A message from the load generator.
    case marked(DemoMark)
    /// A customer's message, or a report to a customer.
    case scenery(from: String, to: [String], header: [String])
    /// Any other message.
    case other(from: String, to: [String], subject: String)
}

enum SinkPort {
    /// Gives the reply to a recipient from a source address; nil: it is taken.
    typealias Refusal = @Sendable (_ recipient: String, _ source: String) -> String?

    /// Listens until the channel is closed. Its connections then end before their next message.
    static func start(
        on group: any EventLoopGroup, port: Int = 0, refusal: @escaping Refusal = { _, _ in nil },
        arrived: @escaping @Sendable (DemoArrival) -> Void
    ) async throws -> any Channel {
        try await ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(SinkSession(refusal, arrived))
                }
            }
            .bind(host: "127.0.0.1", port: port).get()
    }
}

private final class SinkSession: ClosingHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    private static let recipientsMax = 1000
    private static let headerLinesMax = 200

    private enum State {
        case commands
        case header
        case body
    }

    private let refusal: SinkPort.Refusal
    private let arrived: @Sendable (DemoArrival) -> Void
    private var state = State.commands
    private var lines = LineReader()
    private var from = ""
    private var to: [String] = []
    private var mark: DemoMark?
    private var header: [String] = []

    init(
        _ refusal: @escaping SinkPort.Refusal, _ arrived: @escaping @Sendable (DemoArrival) -> Void
    ) {
        (self.refusal, self.arrived) = (refusal, arrived)
    }

    func channelActive(context: ChannelHandlerContext) {
        self.say("220 sink.demo.example ESMTP", context)
        context.flush()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var part = self.unwrapInboundIn(data)
        self.lines.append(&part)
        while context.channel.isActive, let line = self.lines.next() {
            switch self.state {
            case .commands: self.command(String(buffer: line), context)
            case .header: self.headerLine(line, context)
            case .body: if Self.isDot(line) { self.end(context) }
            }
        }
        if self.lines.isTooLong { context.close(promise: nil) }
    }

    func channelReadComplete(context: ChannelHandlerContext) { context.flush() }

    private func say(_ text: String, _ context: ChannelHandlerContext) {
        context.write(self.wrapOutboundOut(ByteBuffer(string: text + "\r\n")), promise: nil)
    }

    private func command(_ line: String, _ context: ChannelHandlerContext) {
        switch line.prefix(4).uppercased() {
        case "EHLO": self.say("250-sink.demo.example\r\n250-PIPELINING\r\n250 8BITMIME", context)
        case "MAIL":
            guard context.channel.parent?.isActive == true else {
                context.flush()
                return context.close(promise: nil)
            }
            self.from = Self.path(line)
            self.to = []
            self.say("250 2.1.0 Ok", context)
        case "RCPT":
            if let reply = self.refusal(Self.path(line), context.remoteAddress?.ipAddress ?? "") {
                return self.say(reply, context)
            }
            if self.to.count < Self.recipientsMax { self.to.append(Self.path(line)) }
            self.say("250 2.1.5 Ok", context)
        case "DATA":
            if self.to.isEmpty { return self.say("554 5.5.1 No valid recipients", context) }
            self.mark = nil
            self.header = []
            self.state = .header
            self.say("354 go ahead", context)
        case "QUIT":
            self.say("221 2.0.0 Bye", context)
            context.flush()
            context.close(promise: nil)
        case _: self.say("250 2.0.0 Ok", context)
        }
    }

    private func headerLine(_ line: ByteBuffer, _ context: ChannelHandlerContext) {
        if Self.isDot(line) { return self.end(context) }
        if line.readableBytes == 0 {
            self.state = .body
            return
        }
        let text = String(buffer: line)
        if let value = Self.value(text, of: DemoMark.field) { self.mark = DemoMark(value) }
        if self.header.count < Self.headerLinesMax { self.header.append(text) }
    }

    private func end(_ context: ChannelHandlerContext) {
        self.state = .commands
        if let mark = self.mark {
            self.arrived(.marked(mark))
        } else if self.isScenery {
            self.arrived(.scenery(from: self.from, to: self.to, header: self.header))
        } else {
            self.arrived(.other(from: self.from, to: self.to, subject: self.field("Subject") ?? ""))
        }
        self.say("250 2.0.0 Ok taken", context)
    }

    private var isScenery: Bool {
        self.field(DemoMark.field) == DemoMark.scenery
            || self.from.isEmpty
                && self.to.allSatisfy { to in Cast.senderDomains.contains { to.hasSuffix("@" + $0) }
                }
    }

    private func field(_ name: String) -> String? {
        self.header.lazy.compactMap { Self.value($0, of: name) }.first.map(String.init)
    }

    private static func isDot(_ line: ByteBuffer) -> Bool {
        line.readableBytes == 1 && line.readableBytesView.first == UInt8(ascii: ".")
    }

    private static func value(_ line: String, of field: String) -> Substring? {
        guard line.utf8.count > field.utf8.count,
            line.prefix(field.count + 1).lowercased() == field.lowercased() + ":"
        else { return nil }
        return line.dropFirst(field.count + 1).drop { $0 == " " }
    }

    /// What is between `<` and `>`.
    private static func path(_ line: String) -> String {
        guard let open = line.firstIndex(of: "<"), let close = line.lastIndex(of: ">"),
            open < close
        else { return "" }
        return String(line[line.index(after: open)..<close])
    }
}
