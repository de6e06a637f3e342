// CatalogueMail.swift - the sections of the catalogue for mail: relay and delivery.

import Primitives

extension Catalogue {
    static let relay = Section<Settings.Relay>(
        name: "relay", storage: .one(\.relay), check: { $0.relay($1.relay) },
        text: "Which clients may send mail through this relay, and the limits that apply to them.",
        keys: relayRules + signIn
            + relayLimits)

    private static var relayRules: [Key<Settings.Relay>] {
        [
            Key(
                "allow", .allowedNetworks, \.allowed,
                "Clients that may send to any recipient without authenticating, even on "
                    + "submission listeners. The entry \"host\" means this machine, or the host "
                    + "of this container."
            ).adding(to: \.allowed),
            Key(
                "domains",
                .domains(allowAll: false),
                \.domains,
                "Domains for which this relay is the MX and accepts mail from anyone. "
                    + "\"*.example.org\" matches all subdomains. Addresses with @, % or ! in the "
                    + "local part are accepted only from clients that may relay."
            ).adding(to: \.domains),
            domainTablesKey, recipientTablesKey, recipientTablesExceptKey,
            Key(
                "remove", .list(of: .removableField, limit: 100, name: "list of field names"),
                \.remove,
                "Header fields that are removed from mail of clients that may relay, such as "
                    + "\"X-Originating-IP\"; see Docs/Reference/Repairs.md."
            ).adding(to: \.remove),
            Key(
                "hide_client", .flag, \.hidesClient,
                "If true, the added Received field omits the IP address and EHLO name of a "
                    + "client that may relay. The log still records both."),
            Key(
                "default_domain", .host, \.defaultDomain,
                "The domain that is added to unqualified addresses, such as root or "
                    + "cron@localhost, from clients that may relay. If empty, node.hostname is "
                    + "used. If the domain is node.hostname and no route matches it, mail to "
                    + "such addresses goes to delivery.postmaster."),
            Key(
                "recipient_delimiter",
                .text(
                    "characters", like: "\"+\"", rule: "made of + - = _ . ~",
                    { $0.utf8.allSatisfy("+-=_.~".utf8.contains) ? $0 : nil }),
                \.recipientDelimiter,
                "The characters that separate a user name from an address extension. With \"+\", "
                    + "mail for ann+news uses the alias and the Maildir of ann. If empty, "
                    + "addresses have no extensions."),
            Key(
                "drop_folder", .path, \.dropFolder,
                "The directory from which this node picks up mail submitted with sendmail. An "
                    + "empty value disables the pickup."),
        ]
    }

    private static var signIn: [Key<Settings.Relay>] {
        [
            Key(
                "users", .file, \.users,
                "The file of SMTP AUTH users that posthouse user add maintains; see "
                    + "Docs/Guides/Listeners.md#smtp-auth."),
            Key(
                "auth", .optional(.dovecot), \.dovecot,
                "A Dovecot server that verifies SMTP AUTH, instead of a users file. Without "
                    + "Dovecot or any users, AUTH is not offered."),
            Key(
                "auth_proxy_checks_passwords", .flag, \.authProxyChecksPasswords,
                "Accepts users that Dovecot marks with `proxy`. Enable this only if none of "
                    + "Dovecot's passdbs uses `nopassword`, because any password would "
                    + "otherwise be accepted."),
            Key(
                "auth_accept_any", .flag, \.authAcceptsAny,
                "Supports applications that insist on authenticating. If true, listeners without "
                    + "TLS offer AUTH to clients that may already relay. An unknown user name "
                    + "is accepted with any password except an API key, and is then ignored. This "
                    + "setting has no effect with Dovecot."
            ),
            Key(
                "client_ca", .file, \.clientCA,
                "A PEM file with a CA certificate. Clients with a certificate from this CA may "
                    + "relay."),
            Key(
                "client_names",
                .list(of: .domainPattern(allowAll: false), name: "list of names"),
                \.clientNames,
                "Restricts relaying to client certificates with these names. If empty, all "
                    + "certificates from client_ca are accepted."
            ).adding(to: \.clientNames),
        ]
    }

    private static var relayLimits: [Key<Settings.Relay>] {
        [
            Key(
                "max_message", .size(1000...2_000_000_000), \.maxMessageBytes,
                "Maximum message size; larger messages are refused with 552."),
            Key(
                "max_recipients", .integer(100...5000), \.maxRecipients,
                "Maximum recipients per message; more are refused with 452 (RFC 5321 §4.5.3.1.8)."),
            Key(
                "max_messages_per_user_per_hour", .optional(.integer(1...10_000_000)),
                \.maxMessagesPerUserPerHour,
                "The maximum number of messages per authenticated user per hour, across all "
                    + "nodes. Further messages are rejected with 450. If empty, the limit is "
                    + "1000, unless the user's account has its own rate limit. The limit never "
                    + "applies to an account's API keys, or to the users of a customer's account."),
            Key(
                "max_sessions", .integer(1...1_000_000), \.maxSessions,
                "Maximum concurrent SMTP sessions; more are refused with 421. Each needs a file "
                    + "descriptor, so a low system limit (LimitNOFILE) allows fewer."
            ).perNode,
            Key(
                "max_sessions_per_address", .integer(1...1_000_000), \.maxSessionsPerAddress,
                "Maximum concurrent sessions from one IP address."
            ).perNode,
            Key(
                "max_messages_per_session", .integer(1...1_000_000_000), \.maxMessagesPerSession,
                "Maximum messages per session; then the relay closes the session with 421. The "
                    + "default value does not apply to a client that may relay."),
            Key(
                "idle_timeout", .duration("1s", to: "1h"), \.idleTimeout,
                "How long a client may be idle; RFC 5321 §4.5.3.2.7 asks for at least 5m."),
            Key(
                "session_timeout", .duration("1s", to: "7d"),
                \.sessionTimeout,
                "The maximum duration of an SMTP session. It is extended by the same time if the "
                    + "client has sent a message in it, its address or password still lets it "
                    + "relay, and its listener is unchanged. A login by certificate, Dovecot or "
                    + "XCLIENT gets no extension. A transaction in progress may finish. "
                    + "A transaction has its own limit of one hour, which is extended while "
                    + "content arrives at an average of at least 1 kB/s."),
            Key(
                "max_errors", .integer(1...10_000), \.maxErrors,
                "Number of refused commands after which the relay closes the session with 421. "
                    + "For a client that may relay, accepted mail resets the count."),
            Key(
                "early_talker_delay", .duration("0s", to: "30s"), \.earlyTalkerDelay,
                "Delay before the banner. A client that sends data before the banner is refused, "
                    + "even with 0s (no delay). Neither applies to a client in an allowed "
                    + "network, or to a submission listener."),
            Key(
                "max_received", .integer(10...1000), \.maxReceived,
                "Maximum Received fields in a message, to detect mail loops (RFC 5321 §6.3)."),
            Key(
                "max_queued_messages", .optional(.integer(1...100_000_000)), \.maxQueuedMessages,
                "The maximum number of queued messages. From 91 % of the limit, mail from the "
                    + "largest senders is rejected with 452. If empty, the limit is derived "
                    + "from the memory of the smallest node."
            ),
            Key(
                "max_queued_bytes", .size(1_000_000...1_000_000_000_000_000), \.maxQueuedBytes,
                "The maximum size of the queue, counting one compressed copy of each message. "
                    + "This limit is enforced like max_queued_messages."),
        ]
    }

    static let delivery = Section<Settings.Delivery>(
        name: "delivery", storage: .one(\.delivery), check: { $0.delivery($1.delivery) },
        text: "How mail is delivered.",
        keys: deliveryWays + deliveryLimits)

    private static var deliveryWays: [Key<Settings.Delivery>] {
        [
            Key(
                "enabled", .flag, \.enabled,
                "If false, this node accepts and stores mail, but does not deliver any."
            ).needsRestart.ofMachine,
            Key(
                "needs_pool", .flag, \.needsPool,
                "If true, mail without a route waits until a [[pool]] is configured. Use this on "
                    + "machines whose IP addresses change, and therefore have no reverse DNS "
                    + "name or SPF record."),
            Key(
                "chunking", .flag, \.chunking,
                "If true, a small message is sent together with its envelope to hosts that "
                    + "support BDAT. If false, Posthouse always uses DATA, which more hosts "
                    + "implement correctly."),
            Key(
                "tls",
                .choice.advising("choose \"policy\" or \"may\"; [[tls_override]] can demand more"),
                \.tls,
                "The TLS mode for mail without a route. \"may\" uses TLS if possible, and "
                    + "accepts any certificate. \"policy\" follows the DANE or MTA-STS policy "
                    + "of the recipient's domain, and acts like \"may\" if there is none."),
            Key(
                "helo", .host, \.helo,
                "The host name to send in EHLO, which should match the reverse DNS name of the "
                    + "source address. If empty, node.hostname is used."
            ).ofMachine,
            Key(
                "source", .list(of: .address, limit: 64, name: "list of addresses"), \.source,
                "The local IP addresses to send from. If empty, the operating system chooses the "
                    + "address."
            ).ofMachine,
            Key(
                "public_address", .list(of: .address, limit: 64, name: "list of addresses"),
                \.publicAddresses,
                "The public IP addresses of a node behind NAT, for the DNS plan and for "
                    + "providers' limits. If empty, the node's own public addresses are used."
            ).ofMachine,
            Key(
                "source_pool", .optional(.throttleName()), \.sourcePool,
                "The [[pool]] to which this node adds the addresses in `source`. Other nodes do "
                    + "not need to list these addresses."
            ).ofMachine,
            Key(
                "ipv6", .flag, \.ipv6,
                "Whether to deliver over IPv6 as well as IPv4."
            ).perNode,
            Key(
                "postmaster", .mailbox, \.postmaster,
                "The address that receives mail for the relay's postmaster, and bounces that "
                    + "cannot be delivered to the sender. Somebody should read this mail. If "
                    + "empty, the address is postmaster at node.hostname. Mail that cannot be "
                    + "routed to this address stays in the queue."),
            Key(
                "port", .integer(1...65_535), \.port,
                "The port on which MX hosts are contacted. Change it only for tests."
            ).perNode,
        ]
    }

    private static var deliveryLimits: [Key<Settings.Delivery>] {
        return [
            Key(
                "retry",
                .list(
                    of: .duration("100ms", to: "7d"), limit: 100,
                    name: "list of durations, 100ms … 7d"),
                \.retry,
                "The intervals between delivery attempts. The last interval repeats, and each "
                    + "interval varies by up to 10 %."
            ),
            Key(
                "expire", .duration("1s", to: "60d"), \.expire,
                "A message that is still undelivered after this time is bounced to its sender."
            ),
            Key(
                "delay_notice", .duration("0s", to: "60d"), \.delayNotice,
                "The sender receives one delay notification after this time. 0s disables the "
                    + "notification."
            ),
            Key(
                "late_after", .duration("1s", to: "60d"), \.lateAfter,
                "Transactional mail that has waited this long counts as late. The problem "
                    + "`mail_late` reports it."
            ),
            Key(
                "connections_per_destination", .integerOrAuto(1...10_000),
                \.statedConnections,
                "The maximum number of concurrent connections to one provider, across all nodes, "
                    + "unless a [[provider]] table overrides it. \"auto\" means 20 for each "
                    + "public address, but large providers start lower and may reach 100."
            ),
            Key(
                "cells", .integer(1...100), \.cells,
                "The number of clusters that send from the same IP addresses. Each cluster uses "
                    + "an equal share of each provider's connection and rate limits."
            ),
            Key(
                "connections", .integer(1...100_000), \.connections,
                "Maximum concurrent connections from this node to all destinations."
            ).perNode,
            Key(
                "recipients_per_transaction", .integer(1...1000), \.recipientsPerTransaction,
                "Maximum recipients per transaction. Hosts may refuse more than 100 (RFC 5321 "
                    + "§4.5.3.1.8)."),
            Key(
                "messages_per_connection", .integer(1...100_000), \.messagesPerConnection,
                "Maximum messages per connection, unless a route or a provider overrides it. "
                    + "With the default value, Exim and a host that has objected get only 10."),
            Key(
                "report_from", .mailbox, \.reportFrom,
                "The From address of delivery reports. If empty, the address is MAILER-DAEMON at "
                    + "node.hostname, or at relay.default_domain if the host name is localhost."
            ),
            Key(
                "report_message", .size(0...4_000_000), \.reportMessageBytes,
                "If a message is larger than this, a delivery report (DSN) includes only its "
                    + "header."),
        ]
    }
}
