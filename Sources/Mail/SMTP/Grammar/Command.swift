// Command.swift - parsed client commands.
//
// Standard  RFC 5321 §4.1.1; RFC 1870 §5; RFC 3030 §2; RFC 3207 §4; RFC 3461 §4; RFC 4954 §4;
//           RFC 6152; RFC 6531 §3.4.

/// MAIL and its parameters.
package struct MailCommand: Hashable, Sendable {
    package var sender: Path
    /// SIZE (RFC 1870 §5); nil where it was not given.
    package var size: UInt64?
    /// BODY=8BITMIME.
    package var eightBit = false
    package var utf8 = false
    package var ret: DSNReturn?
    /// As given, in xtext.
    package var envid: String?

    package init(sender: Path) { self.sender = sender }

    /// As they are written after the address.
    package var parameters: [String] {
        var words: [String] = []
        if let size { words.append("SIZE=\(size)") }
        if self.eightBit { words.append("BODY=8BITMIME") }
        if self.utf8 { words.append("SMTPUTF8") }
        if let ret { words.append(ret == .full ? "RET=FULL" : "RET=HDRS") }
        if let envid { words.append("ENVID=\(envid)") }
        return words
    }
}

/// RCPT and its parameters.
package struct RecipientCommand: Hashable, Sendable {
    package var path: Path
    package var notify = Notify.default
    /// As given, `type;xtext`.
    package var orcpt: String?

    package init(path: Path) { self.path = path }
}

extension Recipient {
    /// As they are written after the address in RCPT.
    package var parameters: [String] {
        var words: [String] = []
        if self.notify.contains(.explicit) {
            let names: [(Notify, String)] = [
                (.never, "NEVER"), (.success, "SUCCESS"), (.failure, "FAILURE"), (.delay, "DELAY"),
            ]
            let asked = names.filter { self.notify.contains($0.0) }.map(\.1)
            words.append("NOTIFY=" + asked.joined(separator: ","))
        }
        if let orcpt { words.append("ORCPT=\(orcpt)") }
        return words
    }
}

package enum AuthMechanism: Hashable, Sendable {
    case plain
    case login
    /// In upper case.
    case other(String)

    package var name: String {
        switch self {
        case .plain: "PLAIN"
        case .login: "LOGIN"
        case .other(let name): name
        }
    }
}

/// A parsed command line, or the error reply for an invalid one.
package enum ServerCommand: Hashable, Sendable {
    case hello(name: String, isExtended: Bool)
    case mail(MailCommand)
    case recipient(RecipientCommand)
    case data
    case chunk(bytes: UInt64, isLast: Bool)
    case reset
    case noop
    case help
    case verify
    case expand
    case quit
    case startTLS
    /// `initial` is still base64; a single `=` was an empty response (RFC 4954 §4).
    case auth(AuthMechanism, initial: [UInt8]?)
    /// Nil: its attributes are malformed. Boxed, or its size would slow down every command.
    indirect case xclient(XClient?)
    /// An HTTP request, possibly a cross-protocol attack through a browser, or a PROXY header.
    case web
    /// A BDAT whose length cannot be read: where the next command begins is not known.
    case lostChunk
    case refused(ServerReply)
}
