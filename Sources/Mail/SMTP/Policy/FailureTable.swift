// FailureTable.swift - the single table that classifies delivery failures.
//
// Takes     the stage, what came back, how many recipients the host has accepted, and whether the
//           connection had carried other messages.
// Gives     whether the host or the recipients are affected, and whether the failure is permanent.
// Standard  RFC 5321 §4.2.1 (4yz and 5yz), §4.5.3.1.10 (452 and 552), §5.1 (next host), §3.8;
//           RFC 1047 (a lost answer to the final dot leaves the outcome unknown).
//
// See       TLSFallback.swift for refusals that follow from a connection without TLS.
//
//                     4yz           5yz           421 / lost / time    no reply of SMTP's
//   connect           –             –             host                 –
//   greeting          host          host          host                 host
//   EHLO, HELO        host          host (1)      host                 host
//   STARTTLS, TLS     (TLSFallback) (TLSFallback) host                 host
//   AUTH              host          host (2)      host                 host
//   MAIL              next host (5) failed (5)    next host (5)        next host (5)
//   RCPT              next host     failed (3)    next host (5)        next host (5)
//                     (3) (5)
//   DATA              next host (5) failed        next host (5)        next host (5)
//   the message       next host     failed        next host            next host
//   the final dot     next host     failed (6)    deferred (4)         deferred (4)
//                     (6) (421 too)
//
// "host": no recipient was attempted, and the host is skipped for a while. If all its hosts are
// skipped, the destination is suspended. "next host": the recipients are tried at another host in
// the same attempt, or deferred if there is none.
//   (1) 5yz to EHLO: HELO is tried first (RFC 5321 §3.2).
//   (2) A wrong password is the operator's mistake; mail is not bounced for it. Nor is it when the
//       host of a route requires AUTH or denies relaying: 5yz is then treated as 4yz.
//   (3) 452 after an accepted recipient: the next transaction carries it. 552 and x.5.3 there
//       mean 452.
//   (4) The server may have accepted the message, so a retry may duplicate it.
//   (5) First reconnect to the same host if the connection may be the cause. That applies if a
//       reused connection is lost, gets 421 or 452, or gets any 5yz to MAIL: servers limit messages
//       per connection and report that in many ways. It also applies to 450 4.3.2, which Postfix's
//       postscreen sends on the first connection of a newly trusted client.
//   (6) A mailbox is unknown or full (x.1.z, x.2.z), and there were several recipients: each is
//       retried alone. Microsoft Exchange checks recipients after the final dot and rejects all of
//       them if one fails.

import Primitives

/// The stage of a connection. The raw value appears in logs and locally generated replies.
package enum ClientStage: String, Hashable, Sendable, CaseIterable {
    case connect = "connecting"
    case greeting = "waiting for the greeting"
    case hello = "waiting for the answer to EHLO"
    case startTLS = "waiting for the answer to STARTTLS"
    case handshake = "in the TLS handshake"
    case authentication = "authenticating"
    case idle = "between two transactions"
    case mail = "waiting for the answer to MAIL"
    case recipient = "waiting for the answer to RCPT"
    case data = "waiting for the answer to DATA"
    case body = "sending the message"
    case finalDot = "waiting for the answer to the final dot (may be sent more than once)"
    case quit = "waiting for the answer to QUIT"

    /// For metrics.
    package var label: StaticString {
        switch self {
        case .connect: "connect"
        case .greeting: "greeting"
        case .hello: "hello"
        case .startTLS: "starttls"
        case .handshake: "tls"
        case .authentication: "auth"
        case .idle: "idle"
        case .mail: "mail"
        case .recipient: "rcpt"
        case .data: "data"
        case .body: "body"
        case .finalDot: "dot"
        case .quit: "quit"
        }
    }

    /// Whether a failure at this stage affects recipients rather than only the host.
    package var isTransaction: Bool {
        switch self {
        case .mail, .recipient, .data, .body, .finalDot: true
        case .connect, .greeting, .hello, .startTLS, .handshake, .authentication, .idle, .quit:
            false
        }
    }
}

/// What went wrong at a stage.
package enum ClientTrouble: Hashable, Sendable {
    /// A reply; 4yz, 5yz, or one that does not belong there.
    case reply(Reply)
    /// The server demands TLS, but this connection fell back to plaintext after TLS failed.
    case missingTLS(Reply)
    /// The host lacks a capability that the session needs, or is out of step. The reply is ours.
    case obstacle(Reply)
    /// The connection ended, or reset, or could not be made.
    case lost(String)
    case timedOut
    /// Bytes that are no reply.
    case garbage(ReplyParser.Fault)

    /// The origin of the reply that `FailureTable.reply` returns for this failure.
    package var speaker: Speaker {
        switch self {
        case .reply(let reply): reply.code >= 400 ? .host : .us
        case .missingTLS: .host
        case .obstacle, .lost, .timedOut, .garbage: .us
        }
    }
}

/// What another connection may do about a failed one.
package enum HostRemedy: Hashable, Sendable {
    /// Try another host and skip this one for a while.
    case nextHost
    /// Opportunistic TLS failed: the next connection to the host uses plaintext.
    case sameHostInPlain
    /// The host works; only this connection has ended (an idle one closed, 421 between messages).
    case reconnect
}

/// The table above as functions.
package enum FailureTable {
    /// What trouble means for recipients at a stage of a transaction.
    ///
    /// - Parameters:
    ///   - accepted: recipients of the transaction that the host has accepted up to now.
    ///   - isUsed: the connection had carried other transactions.
    package static func ending(
        at stage: ClientStage, _ trouble: ClientTrouble, accepted: Int = 0, isUsed: Bool = false
    ) -> RecipientEnding {
        invariant(stage.isTransaction, "only transactions have recipients")
        let reply = Self.reply(at: stage, trouble)
        guard case .reply(let theirs) = trouble else {
            switch stage {
            case .finalDot where trouble.speaker == .us: return .deferred(reply, by: .us)
            case .mail, .recipient, .data:
                if isUsed && trouble.speaker == .us { return .newConnection(reply, by: .us) }
            case _: break
            }
            return .elsewhere(reply, by: trouble.speaker)
        }
        if Self.asksForAnotherConnection(theirs, at: stage, accepted: accepted, isUsed: isUsed) {
            return .newConnection(reply)
        }
        if theirs.code == 421 {
            // 421 is an explicit refusal even after the final dot, so the outcome is known.
            return .elsewhere(reply)
        }
        if stage == .recipient && accepted > 0 && Self.saysTooMany(theirs) {
            return .nextTransaction(reply)
        }
        if stage == .finalDot && accepted > 1 && Self.isOfOneMailbox(theirs) {
            return .ownTransaction(reply)
        }
        if theirs.isPermanent { return .failed(reply) }
        if theirs.isTransient { return .elsewhere(reply) }
        // An unexpected 2yz or 3yz. After the final dot it leaves the outcome unknown.
        return stage == .finalDot ? .deferred(reply, by: .us) : .elsewhere(reply, by: .us)
    }

    /// Note 3 of the table; 5.5.3 is the status for it (RFC 3463 §3.6).
    private static func saysTooMany(_ reply: Reply) -> Bool {
        reply.code == 452 || reply.code == 552 || reply.enhanced == EnhancedCode(5, 5, 3)
    }

    /// Note 5 of the table, for replies.
    static func asksForAnotherConnection(
        _ reply: Reply, at stage: ClientStage, accepted: Int, isUsed: Bool
    ) -> Bool {
        switch stage {
        case .mail, .data: break
        // After an accepted recipient, 452 means too many recipients.
        case .recipient: if accepted > 0 { return false }
        case _: return false
        }
        switch reply.code {
        case 421: return isUsed
        // A count limit comes as 4.0.0, 4.4.5 or 4.5.3. With a full mailbox or disk (x.2.z, x.3.z)
        // or a policy (x.7.z), only waiting helps.
        case 452: return isUsed && [0, 4, 5].contains(reply.enhanced?.subject ?? 0)
        case 450: return reply.enhanced == EnhancedCode(4, 3, 2)
        // If the sender really is rejected, the new connection will confirm it.
        case 500...599: return isUsed && stage == .mail
        case _: return false
        }
    }

    /// Whether the status concerns a recipient's address or mailbox (RFC 3463 §3.2, §3.3). x.1.7
    /// and x.1.8 concern the sender.
    static func isOfOneMailbox(_ reply: Reply) -> Bool {
        guard reply.code >= 400, let code = reply.enhanced else { return false }
        return code.subject == 2 || (code.subject == 1 && code.detail != 7 && code.detail != 8)
    }

    /// RFC 4954 §6.
    static func asksForSignIn(_ reply: Reply) -> Bool { reply.code == 530 || reply.code == 538 }

    /// Whether a host refuses us as a client, whatever the mail: no AUTH (RFC 4954 §6), or no
    /// right to relay.
    ///
    /// - Parameter relaysForUs: the host has accepted our mail, so "access denied" refers to the
    ///   recipient.
    static func turnsUsAway(_ reply: Reply, relaysForUs: Bool) -> Bool {
        if Self.asksForSignIn(reply) { return true }
        let text = reply.lines.joined(separator: " ").lowercased()
        // Drop addresses and host names, which may contain the word "relay".
        let words = text.split(separator: " ").filter {
            !$0.hasPrefix("<") && !$0.contains("@") && !$0.dropLast().contains(".")
        }.joined(separator: " ")
        // Not "user unknown in relay recipient table".
        let isOfRecipient = words.contains("unknown") || reply.enhanced == EnhancedCode(5, 1, 1)
        if !isOfRecipient, words.contains("relay"),
            Self.refusalWords.contains(where: { words.contains($0) })
        {
            return true
        }
        // Microsoft 365 sends 5.4.1 "access denied" for an unknown recipient.
        if text.contains("access denied") && reply.enhanced?.subject != 4 && !relaysForUs {
            return true
        }
        return Self.denials.contains { text.contains($0) }
    }

    /// How Postfix, Sendmail, Exim, qmail, Exchange, Microsoft 365, Google and cPanel say that this
    /// client may not relay, or has to log in. Not the word "authentication" alone: refusals for
    /// DMARC have it.
    private static let denials = [
        "credentials for relay", "rcpthosts", "unauthenticated sender",
        "client host rejected", "not logged in", "authentication required",
        "requires authentication", "smtp authentication", "auth command first",
    ]

    /// Words that indicate a denial when they occur together with "relay".
    private static let refusalWords = [
        "denied", "reject", "refuse", "not permitted", "not allowed", "unable to", "cannot",
        "prohibited",
    ]

    /// Whether the host denies relaying, temporarily or permanently.
    package static func deniesRelay(_ reply: Reply) -> Bool {
        reply.code >= 400 && Self.turnsUsAway(reply, relaysForUs: true)
    }

    /// Whether a 5yz to RCPT refuses the recipient, and not the client, its sender or its command.
    package static func refusesRecipient(_ reply: Reply) -> Bool {
        guard reply.isPermanent else { return false }
        let text = reply.lines.joined(separator: " ").lowercased()
        if text.contains("sender") { return false }
        if Self.isOfOneMailbox(reply) { return true }
        // Many say 5.7.1 or 5.4.1 and mean the mailbox.
        let namesRecipient = text.contains("recipient") || text.contains("user unknown")
        if reply.enhanced != nil { return namesRecipient }
        // RFC 5321 §4.2.3: these are about the mailbox, as far as a code can say it.
        let isOfMailbox = [550, 551, 552, 553, 556].contains(reply.code)
        return namesRecipient || (isOfMailbox && !text.contains("block") && !text.contains("relay"))
    }

    /// What trouble before or between transactions means for the host.
    package static func remedy(at stage: ClientStage) -> HostRemedy {
        switch stage {
        case .connect, .greeting, .hello, .startTLS, .handshake, .authentication: .nextHost
        case .idle, .quit, .mail, .recipient, .data, .body, .finalDot: .reconnect
        }
    }

    static func unexpected(_ reply: Reply, at stage: ClientStage) -> Reply {
        Reply(451, EnhancedCode(4, 5, 0), "unexpected reply \(reply.code) while \(stage.rawValue)")
    }

    /// The server's reply, or one of ours that says what happened and where.
    package static func reply(at stage: ClientStage, _ trouble: ClientTrouble) -> Reply {
        switch trouble {
        case .reply(let theirs):
            return theirs.code >= 400 ? theirs : Self.unexpected(theirs, at: stage)
        case .missingTLS(let reply), .obstacle(let reply): return reply
        case .lost(let why):
            if stage == .connect { return Reply(451, EnhancedCode(4, 4, 1), why) }
            return Reply(
                451, EnhancedCode(4, 4, 2), "lost connection while \(stage.rawValue): \(why)")
        case .timedOut:
            let code = stage == .connect ? EnhancedCode(4, 4, 1) : EnhancedCode(4, 4, 2)
            return Reply(451, code, "timed out while \(stage.rawValue)")
        case .garbage(let fault):
            return Reply(451, EnhancedCode(4, 5, 0), "\(fault.text) while \(stage.rawValue)")
        }
    }
}
