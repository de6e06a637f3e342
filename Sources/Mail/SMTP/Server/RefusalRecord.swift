// RefusalRecord.swift - what a client was refused, for the log and the history.
//
// Takes     the command that was read last, and the reply.
// Gives     one value per refused sender, recipient, message, login or handshake. Unknown and
//           out-of-order commands produce none.
// Limits    `textBytes` of an address that could not be parsed.

package import Primitives

package struct RefusalRecord: Equatable, Sendable {
    package enum Subject: Equatable, Sendable {
        case sender, recipient, message
        /// The verb of a handshake, or AUTH with its mechanism. Other arguments are never kept.
        case command(String)
    }
    package var subject: Subject
    /// The sender, also if it was refused.
    package var sender: String
    /// The refused recipient, or the first recipient of a refused message, if any.
    package var recipient: String?
    /// Recipients that the transaction had.
    package var recipientCount: Int
    /// The Message-ID, if already received.
    package var messageID: String?
    /// The reply as a single line.
    package var reply: String
    /// All recipients of a refused message.
    package var recipients: [Recipient] = []
    /// The refused message has asked not to be kept.
    package var isNotKept = false
}

/// What the last command refers to.
enum CommandSubject: Equatable, Sendable {
    case none
    case sender(String)
    case recipient(String)
    case message
    case command(String)

    private static let handshakes = ["EHLO", "HELO", "STARTTLS", "AUTH", "XCLIENT", "PROXY"]
    /// Any other word after AUTH may be a password.
    private static let mechanisms = [
        "PLAIN", "LOGIN", "CRAM-MD5", "DIGEST-MD5", "NTLM", "GSSAPI", "XOAUTH2", "OAUTHBEARER",
        "SCRAM-SHA-",
    ]
    /// Bytes that are kept of an address that could not be parsed.
    static let textBytes = 320

    /// - Parameter line: the whole command, for one that could not be parsed.
    init(_ command: ServerCommand, _ line: UnsafeRawBufferPointer) {
        switch command {
        case .mail(let mail): self = .sender(mail.sender.address)
        case .recipient(let recipient): self = .recipient(recipient.path.address)
        case .data, .chunk, .lostChunk: self = .message
        case .refused, .web: self.init(refused: line)
        case .hello(_, let isExtended): self = .command(isExtended ? "EHLO" : "HELO")
        case .startTLS: self = .command("STARTTLS")
        case .auth(let mechanism, _):
            let isKnown = Self.mechanisms.contains { mechanism.name.hasPrefix($0) }
            self = .command(isKnown ? "AUTH \(mechanism.name.prefix(20))" : "AUTH")
        case .xclient: self = .command("XCLIENT")
        case .reset, .noop, .help, .verify, .expand, .quit: self = .none
        }
    }

    /// - Parameter line: the command; a prefix is enough.
    init(refused line: UnsafeRawBufferPointer) {
        let verb = line.prefix(4).map { Syntax.lower($0) }
        let text = line.drop { $0 != UInt8(ascii: ":") }.dropFirst().prefix(Self.textBytes)
            .prefix { $0 != 0x0D && $0 != 0x0A }
        if verb == Array("mail".utf8) {
            self = .sender(String(decoding: text, as: UTF8.self))
        } else if verb == Array("rcpt".utf8) {
            self = .recipient(String(decoding: text, as: UTF8.self))
        } else {
            let word = String(decoding: line.prefix(9).prefix { $0 > 0x20 }, as: UTF8.self)
            self = Self.handshakes.contains(word.uppercased()) ? .command(word.uppercased()) : .none
        }
    }
}

extension ServerSession {
    /// Records the refusal of the last command, to be returned by `next`.
    mutating func note(_ reply: @autoclosure () -> String) {
        let envelope = self.transaction?.envelope
        let refusal: (subject: RefusalRecord.Subject, sender: String, recipient: String?)
        switch self.subject {
        case .none: return
        case .command(let verb): refusal = (.command(verb), "", nil)
        case .sender(let address): refusal = (.sender, address, nil)
        case .recipient(let address):
            // The sender was refused, which is already logged.
            guard let envelope else { return }
            refusal = (.recipient, envelope.sender, address)
        case .message:
            guard let envelope, let first = envelope.recipients.first else { return }
            refusal = (.message, envelope.sender, first.address)
        }
        let isNotKept =
            (self.transaction?.content?.reader.ownFields ?? OwnFields()).keepsContent != true
        self.refusal = RefusalRecord(
            subject: refusal.subject, sender: refusal.sender, recipient: refusal.recipient,
            recipientCount: envelope?.recipients.count ?? 0, messageID: self.messageID,
            reply: reply(),
            recipients: refusal.subject == .message ? envelope?.recipients ?? [] : [],
            isNotKept: isNotKept)
    }

    /// A message whose content has begun and not ended, with an empty reply; nil: there is none.
    package var unfinishedMessage: RefusalRecord? {
        guard let transaction = self.transaction, transaction.content != nil,
            !transaction.hasFailed, !self.isAwaitingVerdict
        else { return nil }
        let envelope = transaction.envelope
        return RefusalRecord(
            subject: .message, sender: envelope.sender,
            recipient: envelope.recipients.first?.address,
            recipientCount: envelope.recipients.count, messageID: self.messageID, reply: "")
    }

    /// The Message-ID of the incoming message, if already received.
    package var messageID: String? { self.transaction?.content?.reader.header.messageID }

    /// See `HeaderScanner.replyToFields`.
    package var replyToFields: Int? { self.transaction?.content?.reader.header.replyToFields }

    /// The message that is being received, or nil while its header is incomplete.
    package var messageSoFar: ReceivedMessage? {
        guard let transaction, let reader = transaction.content?.reader, reader.header.isDone else {
            return nil
        }
        return ReceivedMessage(
            transaction.envelope, reader, keyword: .esmtp, mayRelay: self.mayRelay)
    }

    /// See `HeaderScanner.putMessageID`.
    package func putMessageID(into facts: inout Facts<MessageFact>) -> Bool {
        self.transaction?.content?.reader.header.putMessageID(into: &facts) ?? false
    }
}

extension Reply {
    /// The inverse of `summary`.
    package init?(summary: String) {
        var words = summary.split { $0 == " " || $0.isNewline }[...]
        guard let code = words.popFirst().flatMap({ UInt16($0) }) else { return nil }
        let numbers = words.first?.split(separator: ".").compactMap { UInt16($0) } ?? []
        var enhanced: EnhancedCode?
        if numbers.count == 3, numbers[0] == code / 100 {
            enhanced = EnhancedCode(UInt8(clamping: numbers[0]), numbers[1], numbers[2])
            words.removeFirst()
        }
        self.init(code, enhanced, words.joined(separator: " "))
    }
}
