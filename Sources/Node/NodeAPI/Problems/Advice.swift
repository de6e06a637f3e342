// Advice.swift - the one table of what to do about a failure, by its stage and its class.
//
// Problem   the status, `why`, `doctor` and `setup` all meet the same failures. If each of them
//           wrote its own advice, they would contradict each other and the reply that they quote.
// Example   a smart host answers "535 Authentication failed". That is a failure of the login, so
//           every command advises a new password, and none says to check that the host is running.
// Never     decides the fate of mail, so a misleading reply can only cause wrong advice.

package import SMTP

package enum Advice: Sendable {
    // These failures precede the mail.
    case dns, unknownHost, port25, connection, tls, noLogin, login, retiredLogin, token,
        tokenEndpoint
    // A host refuses the envelope or the message.
    case relay, sender, senderRecords, addressRecords, blocked, rate, recipient, other
    // The next hop is not a mail server.
    case folder, application

    /// Hosts use these words if the login may not use the sender. Many of them say so only after
    /// RCPT or after the message.
    private static let senderWords = [
        "not owned", "send as", "sendas", "sender address", "from address", "not verified",
        "sender not", "sender is not", "sender rejected", "sender denied", "invalid sender",
    ]

    /// Microsoft says this when it accepts no password at all. The last words are our own, for a
    /// host that offers only XOAUTH2.
    private static let retirementWords = [
        "basic authentication is disabled", "basic authentication is not supported",
        "takes only oauth tokens",
    ]

    /// - Parameters:
    ///   - reply: the summary of a host's reply, or of our own reply about the host.
    ///   - isRoute: the operator has chosen the host.
    package init(
        _ reply: String, at stage: ClientStage? = nil, _ replyClass: ReplyClass? = nil,
        isRoute: Bool
    ) {
        let text = reply.lowercased()
        // The subject and the detail of the enhanced status code (RFC 3463).
        let status = text.dropFirst(6).prefix { $0 != " " }
        let isOfLogin =
            status == "7.8" || text.hasPrefix("535")
            || text.hasPrefix("534")
        let isOfSender = Self.senderWords.contains { text.contains($0) }
        let isRetired = Self.retirementWords.contains { text.contains($0) }
        self =
            switch (status, replyClass) {
            case _ where text.contains(TokenFailure.replyPrefix):
                text.contains(TokenFailure.noAnswerPrefix) ? .tokenEndpoint : .token
            case _ where isRoute && isRetired: .retiredLogin
            case _ where isOfLogin && isRoute: .login
            case ("4.3", nil): .dns
            case ("4.4", nil), ("1.2", nil): isRoute ? .unknownHost : .dns
            case ("4.1", nil), ("4.2", nil): isRoute ? .connection : .port25
            case ("7.4", nil), ("7.5", nil), ("7.11", _), (_, .tlsRequired): isRoute ? .tls : .other
            case _ where isRoute && text.contains("starttls"): .tls
            case _ where text.contains("offers no auth"): .noLogin
            case _ where isRoute && isOfSender: .sender
            case (_, .relayDenied) where isRoute: .relay
            case (_, .reputationBlock): .blocked
            case (_, .rateLimited): .rate
            case _ where isRoute && stage == .mail && text.hasPrefix("5"): .sender
            case ("7.25", _): .addressRecords
            case (_, .policyAuth): .senderRecords
            case (_, .mailboxFull), (_, .badMailbox), (_, .inactiveMailbox): .recipient
            case _ where isRoute && text.hasPrefix("421"): .connection
            case _: .other
            }
    }

    package var repair: String {
        switch self {
        case .dns: "if other domains fail too, \(ProblemKind.dnsSilent.remedy)"
        case .unknownHost: "correct the route's via setting, the DNS or /etc/hosts"
        case .port25:
            "if other providers fail too, let the nodes connect to port 25, or use a smart "
                + "host: posthouse setup DOMAIN --via smtp://HOST:587"
        case .connection:
            "check that the host is running and allows this node, or correct the host, port and "
                + "scheme in the route's via setting (port 465 needs smtps://)"
        case .tls:
            "repair the host's TLS or certificate; to trust a certificate of your own, name its "
                + "file in the route's ca setting; otherwise correct the route's tls setting and "
                + "its scheme (smtps:// for port 465, otherwise smtp://)"
        case .noLogin: "use the host's submission port with TLS, or remove the route's login"
        case .login: "correct the route's user or password"
        case .retiredLogin:
            "the host no longer accepts passwords, so switch the route to OAuth; for Microsoft "
                + "365, use posthouse setup DOMAIN --provider microsoft365"
        case .token: "correct the route's OAuth credentials"
        case .tokenEndpoint:
            "let this machine reach the token's URL and trust its certificate; behind a web proxy, "
                + "set HTTPS_PROXY for the service, and run setup with sudo env HTTPS_PROXY=URL"
        case .relay: "give the route a user and password, or let the host relay for this node"
        case .sender:
            "allow the sender at the host; if the host allows only its login, write a [[rewrite]] "
                + "with from = \"*@DOMAIN\" and to = \"LOGIN\" into a file, and run "
                + "posthouse config add FILE and posthouse queue rewrite --all"
        case .senderRecords: "run posthouse check sender DOMAIN, and fix the errors"
        case .addressRecords:
            "fix the problem that the reply describes, such as the address's reverse name (PTR)"
        case .blocked:
            "stop the mail that caused the block, and ask to be delisted as the reply says"
        case .rate: "send less mail, or have the host's limit raised"
        case .recipient: "have the recipient's mailbox repaired"
        case .other: "fix the problem that the reply describes"
        case .folder: "check the folder's mount, space and permissions"
        case .application: "start or repair the application, or correct the route's URL and login"
        }
    }

    /// Returns the repair for a running relay, and the command that continues after it.
    package func remedy(then command: String = "posthouse queue retry --all") -> String {
        let way =
            self == .login ? " (in its file, or with posthouse config set route.password -)" : ""
        return "\(self.repair)\(way); then run \(command)"
    }

    /// Returns the remedy for a reply with which we refuse a client.
    package static func remedy(forClient reply: String) -> String {
        switch reply.prefix(3) {
        case "535":
            "correct the client's password; if its key is revoked or has expired, give it a new "
                + "one: posthouse key create NAME --role send --account ACCOUNT"
        case "530", "538": "let the client use STARTTLS or log in, as the reply says"
        case "552": "send smaller messages, or raise relay.max_message"
        case _ where reply.hasSuffix("Relaying denied"):
            "let the client log in, or allow its address: posthouse config add relay.allow NETWORK"
        case _: ProblemKind.mailRefused.remedy
        }
    }
}
