// Rules+Limits.swift - refusals that ask for less. The narrowest scope is tried first.

import SMTP

extension Rule {
    private static let tooMuch = """
        rate limit|limited|limiting|exceeded|control|controlled, ratelimit|ratelimited|ratelimiting,
        throttle|throttled|throttling, too fast|quickly|rapidly|frequent|frequently|often,
        slow down,
        too many|much ~ \(Term.mail)|traffic|transactions|requests|attempts|deliveries|rcpts,
        excessive|unexpected|high ~ volume|rate|traffic, flood|flooding, at rate that prevents,
        hourly|daily|sending|delivery|send|receiving|receive ~ limit|quota|rate ~ \(Term.exceeded),
        \(Term.exceeded) ~ hourly|daily|sending|receiving|receive ~ limit|quota|rate,
        \(Term.mail)|recipients ~ per|this|an|each hour|minute|day|second, \(Term.exceeded) ~ rate,
        \(Term.mail) count|rate? limit \(Term.exceeded), trop de messages|mails, zu viele mails,
        limit|quota of|on \(Term.mail), maximum number of \(Term.mail), unusual ~ volume|amount,
        temporarily deferred due to user complaints, reduce ~ rate|speed, credits exceeded,
        relay|sender|send|sending limit|limits \(Term.exceeded), unusual sending,
        \(Term.mail)|tenant ~ threshold, submission quota, again slower, quota per sender,
        \(Term.exceeded) permitted limits, sending limit|quota, limite de envio|debit,
        too many ~ in short|given period|time, sending too much|many,
        \(Term.mail) volume ~ \(Term.exceeded)|limit, frequency ~ \(Term.exceeded)|high|limit,
        demasiados mensajes|correos, troppi messaggi, te veel berichten, zu viele nachrichten
        """
    private static let connections = """
        too many ~ connections|sessions|connects|clients, trop de connexions, zu viele verbindungen,
        connection|session|concurrency count? limit,
        concurrent|simultaneous|parallel smtp? connections, maximum|max ~ connections|sessions,
        connections ~ \(Term.exceeded), demasiadas conexiones, troppe connessioni,
        \(Term.exceeded) ~ connections, too many concurrent, out of connection slots
        """

    /// A smart host's limits on the account that we send through. They end by themselves.
    static let accountLimits = [
        Rule(
            "account-quota", .rateLimited, .source, .slower,
            when: """
                submissionquotaexceededexception, x.1.90|x.7.232|x.7.233|x.7.236,
                storedrv submission ~ quotaexceededexception|mapiexceptionshutoffquotaexceeded,
                daily|monthly ~ sending|relay|submission limit|quota,
                \(Term.exceeded) your ~ sending|relay|daily|monthly|messaging ~ limit|quota
                """, unless: "\(Term.ourDomain), from|for|per|this sender")
    ]

    static let limits = [
        Rule(
            "invalid-recipients", .reputationBlock, .message, alerts: true,
            when: """
                many|excessive ~ invalid|unknown|bad|failed|rejected|wrong|nonexistent
                recipients|users|addresses|rcpt,
                directory harvest|harvesting, dictionary attack, dha
                """, unless: "\(Self.addressBlocked), \(Term.hostTrouble)"),
        Rule(
            "recipient-rate", .rateLimited, .recipient,
            when: """
                receiving \(Term.mail) ~ quickly|rate|fast, x.2.121|x.2.122,
                recipient|mailbox|user ~ received|receiving ~ too many|much,
                recipient|mailbox ~ \(Term.exceeded) ~ rate|receive|receiving,
                recipient|mailbox ~ receive|receiving|rate limit|limited,
                too many \(Term.mail) to|for recipient|mailbox|user|address|#address
                """, unless: "recipient address rejected ~ rate, \(Term.ourAddress)"),
        Rule(
            "recipient-rate", .rateLimited, .recipient,
            when: "x.2.1|x.2.2", Self.tooMuch, unless: Term.ourAddress),
        // iCloud's. What stands for the mailbox is the sender's choice, so it is not looked at.
        Rule(
            "recipient-rate", .rateLimited, .recipient,
            when: "\(Term.mail) to", "deferred due to excessive volume", unless: "\(Term.mail) from"
        ),
        Rule(
            "organisation-rate", .rateLimited, .organisation, when: Self.tooMuch,
            """
            organization|organisation|tenant|customer, recipient|destination|receiving domain,
            for|to domain, domain ~ \(Term.exceeded)
            """, unless: "\(Term.ourAddress), \(Term.ourDomain)"),
        Rule(
            "messages-per-connection", .rateLimited, .source, .fewerMessages,
            when: """
                \(Term.mail)|transactions per|in|for|on one|single|same? smtp? connection|session
                """, "max|maximum|limit|many|more|\(Term.exceeded)"),
        Rule(
            "recipients-per-message", .rateLimited, .message,
            when: """
                too many recipients|rcpt|rcpts, recipient|rcpt count? limit, trop de destinataires,
                maximum|max ~ recipients, recipients per message|transaction|session
                """, unless: "hour|minute|day|hourly|daily|rate"),
        Rule(
            "connection-rate", .rateLimited, .source, .slower,
            when: "connection rate|frequency, connections per second|minute|hour"),
        Rule(
            "connections", .rateLimited, .source, .fewerConnections, when: Self.connections,
            unless: "timeout|timed|idle|errors|size|hops"),
        Rule(
            "sender-rate", .rateLimited, .senderDomain, .defer(nil), when: Self.tooMuch,
            "\(Term.ourDomain), from|for|per|this sender",
            unless: "\(Term.ourAddress), \(Term.list)"),
        Rule(
            "rate", .rateLimited, .source, .slower, when: Self.tooMuch,
            unless: """
                blacklisted|blocklisted|spamhaus|#listurl, blocked using, mailbox full,
                hops|headers, too many errors|invalid, size, mail data, messages on server,
                ip blocked, messages in mailbox|inbox|folder, in subject
                """),
    ]
}
