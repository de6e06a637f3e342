// Sink.swift - an SMTP server that notes every arrival and answers as it is told.

import Foundation

/// A message that came in whole, up to its final dot.
struct Arrival: Sendable {
    let from: String
    let recipients: [String]
    let content: String
    /// Whether `250` was written; else the sink refused it.
    let accepted: Bool
    let at: Double

    /// The value of a header field of one line.
    private func header(_ name: String) -> String? {
        let head = self.content.range(of: "\r\n\r\n").map { self.content[..<$0.lowerBound] }
        for line in (head ?? self.content[...]).split(separator: "\r\n")
        where line.lowercased().hasPrefix(name.lowercased() + ":") {
            return line.dropFirst(name.count + 1).trimmingCharacters(in: .whitespaces)
        }
        return nil
    }

    var marker: String { self.header("X-Marker") ?? "" }

    /// The relay's `Received` field is the first one, and names the queue id.
    var queueID: Substring? {
        self.content.split(whereSeparator: { $0.isWhitespace || $0 == ";" })
            .drop { $0 != "id" }.dropFirst().first
    }
}

final class Sink: Sendable {
    enum Stage: Sendable { case rcpt, dot }
    enum Answer: Sendable { case reply(String) }

    /// Nil: the usual answer. `text` is the command's line; at the dot the content.
    typealias Script = @Sendable (_ stage: Stage, _ text: String) -> Answer?

    let arrivals = Shared<[Arrival]>([])
    /// How many accepted messages the test has waited for or looked at.
    private let expected = Shared(0)
    private let script: Script
    /// What is kept of each content.
    private let contentBytesMax: Int
    private let listener = Shared<Listener?>(nil)
    let port: Int

    init(
        address: String = "127.0.0.1", space: NetworkSpace? = nil, contentBytesMax: Int = .max,
        script: @escaping Script = { _, _ in nil }
    ) throws {
        self.script = script
        self.contentBytesMax = contentBytesMax
        let handler = Shared<(@Sendable (Connection) -> Void)?>(nil)
        let listener = try Listener(address: address, space: space) { connection in
            handler.wait(seconds: 10) { $0 }?(connection)
        }
        self.port = listener.port
        self.listener.with { $0 = listener }
        handler.with { $0 = { [weak self] connection in self?.serve(connection) } }
        self.addFinalCheck()
    }

    /// No test sends a report or a second copy. So each is unexpected, unless the test saw it.
    private func addFinalCheck() {
        guard let checks = FinalChecks.current else { return }
        checks.add { [arrivals, expected, allowsRepeats = checks.allowsRepeats] in
            let accepted = arrivals.current.filter(\.accepted)
            return accepted.indices.dropFirst(expected.current).compactMap { place in
                let arrival = accepted[place]
                let isRepeat = accepted[..<place].contains {
                    $0.content == arrival.content && $0.recipients == arrival.recipients
                }
                guard arrival.from.isEmpty || isRepeat && !allowsRepeats.current else { return nil }
                return "unexpected mail to \(arrival.recipients):\n\(arrival.content.prefix(2000))"
            }
        }
    }

    deinit { self.listener.current?.stop() }

    var accepted: [Arrival] {
        let accepted = self.arrivals.current.filter(\.accepted)
        self.expected.with { $0 = max($0, accepted.count) }
        return accepted
    }

    /// Waits for the `count`th accepted message.
    func wait(for count: Int, seconds: Double = 20) throws -> [Arrival] {
        self.expected.with { $0 = max($0, count) }
        let found = self.arrivals.wait(seconds: underLoad(seconds)) { all -> [Arrival]? in
            let accepted = all.filter(\.accepted)
            return accepted.count >= count ? accepted : nil
        }
        guard let found else {
            throw Failure("\(self.accepted.count) of \(count) messages within \(seconds) s")
        }
        return found
    }

    private struct Envelope {
        var from = ""
        var recipients: [String] = []
    }

    private func serve(_ connection: Connection) {
        connection.seconds = 600
        do {
            try self.converse(connection)
        } catch {
            // The other side has gone, which is what many tests are about.
        }
        connection.close()
    }

    private func converse(_ connection: Connection) throws {
        var envelope = Envelope()
        try connection.send("220 sink.example ESMTP\r\n")
        while let line = try connection.line() {
            var reply = "250 2.0.0 Ok"
            switch line.prefix(4).uppercased() {
            case "EHLO":
                reply = "250-sink.example\r\n250-PIPELINING\r\n250-8BITMIME\r\n250 SIZE 100000000"
            case "MAIL": envelope = Envelope(from: Self.address(line))
            case "RSET": envelope = Envelope()
            case "RCPT":
                reply = self.reply(.rcpt, line)
                if reply.hasPrefix("2") { envelope.recipients.append(Self.address(line)) }
            case "DATA" where envelope.recipients.isEmpty: reply = "554 5.5.1 no recipients"
            case "DATA":
                try connection.send("354 go ahead\r\n")
                guard let verdict = try self.take(connection, envelope) else { return }
                reply = verdict
                envelope = Envelope()
            case "QUIT": return try connection.send("221 2.0.0 Bye\r\n")
            case _: break
            }
            try connection.send(reply + "\r\n")
        }
    }

    /// Reads the content and notes it. Returns the reply, or nil if the client has gone.
    private func take(_ connection: Connection, _ envelope: Envelope) throws -> String? {
        var content: [UInt8] = []
        while let line = try connection.lineBytes() {
            if line == [UInt8(ascii: ".")] {
                let reply = self.reply(.dot, String(decoding: content, as: UTF8.self))
                let arrival = Arrival(
                    from: envelope.from, recipients: envelope.recipients,
                    content: String(decoding: content.prefix(self.contentBytesMax), as: UTF8.self),
                    accepted: reply.hasPrefix("2"), at: now())
                self.arrivals.with { $0.append(arrival) }
                return reply
            }
            content += line.first == UInt8(ascii: ".") ? line.dropFirst() : line[...]
            content += [0x0D, 0x0A]
        }
        return nil
    }

    private func reply(_ stage: Stage, _ text: String) -> String {
        guard case .reply(let reply)? = self.script(stage, text) else { return "250 2.0.0 Ok" }
        return reply
    }

    private static func address(_ line: String) -> String {
        guard let open = line.firstIndex(of: "<"), let close = line.lastIndex(of: ">") else {
            return line
        }
        return String(line[line.index(after: open)..<close])
    }
}
