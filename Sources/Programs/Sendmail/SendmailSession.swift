// SendmailSession.swift - sendmail -bs: an SMTP session on standard input and output.

import CommandIO
import NIOCore
import SMTP

struct SendmailSession {
    let terminal: Terminal
    /// Stores a message durably and returns its id.
    let store: (Envelope, [UInt8]) throws(CommandFailure) -> String

    func run() throws(CommandFailure) {
        let options = ServerOptions(
            hostname: "localhost",
            limits: ServerLimits(messageBytes: UInt64(NormalizedMessage.bytesMax)),
            offersTLS: false, offersAuth: false, requiresAuth: false)
        var session = ServerSession(options: options, hasTLS: false, isTrusted: true)
        var replies = ByteBuffer()
        var content: [UInt8] = []
        var lineEnds = LineEnds()
        session.greet(into: &replies)
        while true {
            let action = session.next(into: &replies)
            self.terminal.writeBytes(Array(replies.readableBytesView))
            replies.clear()
            switch action {
            case .read:
                guard let piece = self.terminal.readAvailable() else {
                    throw CommandFailure(.inputOutput, "standard input cannot be read")
                }
                if piece.isEmpty { session.closeInput() }
                session.receive(ByteBuffer(bytes: lineEnds.convert(piece)))
            case .askSender: session.answerSender(.go, into: &replies)
            case .askRecipient: session.answerRecipient(.go, into: &replies)
            case .begin:
                content = []
                session.answerBegin(.go, into: &replies)
            case .content(let piece): content += piece.readableBytesView
            case .finish(let message):
                do {
                    let id = try self.store(message.envelope, content)
                    session.answerFinish(accepted: id, into: &replies)
                } catch {
                    let reply = Reply(451, EnhancedCode(4, 3, 0), error.message)
                    session.answerFinish(refused: reply, into: &replies)
                }
            case .abandon, .flush, .refused: break
            // Only `.close` can occur: TLS and AUTH are not offered, and answers are immediate.
            case .close, .wait, .authenticate, .startTLS, .beginExchange, .continueExchange,
                .xclient, .unknownCommand:
                return
            }
        }
    }
}

/// Scripts and people end lines with LF. The first line decides, so that a bare LF in the content
/// of a client that uses CRLF can never end the message.
private struct LineEnds {
    private var usesLF: Bool?
    private var previous: UInt8 = 0

    mutating func convert(_ piece: [UInt8]) -> [UInt8] {
        if self.usesLF == false { return piece }
        var result: [UInt8] = []
        for byte in piece {
            if byte == 10, self.usesLF == nil { self.usesLF = self.previous != 13 }
            if byte == 10, self.usesLF == true, self.previous != 13 { result.append(13) }
            result.append(byte)
            self.previous = byte
        }
        return result
    }
}
