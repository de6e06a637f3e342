// RouteSettings.swift - the tables `[[route]]` and `[[route.fallback]]`: their values and keys.

import MemoryFiles
import Primitives

extension Settings {
    /// Which mail goes where. A fallback is a route without conditions.
    package struct Route: SettingsTable {
        package enum Scheme: String, Hashable, Sendable, CaseIterable {
            case smtp, smtps, lmtp, maildir, mx, refuse, discard, http, https
        }
        package enum TLS: String, Hashable, Sendable, CaseIterable {
            case none, may, encrypt, verify
        }
        package enum MinimumTLS: String, Hashable, Sendable, CaseIterable {
            case tls10 = "1.0"
            case tls11 = "1.1"
            case tls12 = "1.2"
            case tls13 = "1.3"
        }
        package enum Verify: String, Hashable, Sendable, CaseIterable { case none, rcpt }

        package static let fallbacksMax = 4

        /// An empty text means that the route has no name.
        package var name = ""
        /// Replaces the pool of the mail's account.
        package var pool: String?
        /// Replaces `delivery.expire`.
        package var expire: Duration?

        /// "*" = all, "*.example.org" = all subdomains; empty: no condition.
        package var domains: [String] = []
        package var to = PatternList<AddressPattern>()
        package var from = PatternList<AddressPattern>()
        package var accounts: [String] = []
        package var toTable: String?
        package var selection = RouteSelection()

        package var scheme = Scheme.smtp
        /// Without a host unless the route `namesHost`.
        package var via = Endpoint(host: "", port: 25)
        /// Replaces `via` if the scheme is `maildir`.
        package var maildir: MaildirPattern?
        /// A lookup table whose rows replace `via`. It is also a condition, like `toTable`.
        package var viaTable: String?
        package var createsMailboxes = false
        package var posting = Posting()
        /// The path of a Unix socket, which replaces `via`.
        package var socket: String?
        /// Why mail is refused or discarded.
        package var reply: StatedReply?
        package var user = ""
        /// Given as such, or the first line of `passwordFile`.
        package var password = ""
        package var passwordFile = ""
        package var oauth = OAuth()
        package var tls = TLS.may
        /// The table states `tls = "may"`, although its credentials or a `[[tls_override]]` demand
        /// more. Otherwise it is false, so that the route equals one that leaves the key out.
        package var statesOptionalTLS = false
        /// `tls` is `verify` only by default, for a credential. It is no demand for the mail.
        package var verifiesForLogin = false
        /// If false, the route's TLS only protects the way to its own host.
        package var movesKeepTLS = true
        /// Only a fallback has it. See `withInheritedTLS`.
        package var inheritedTLS: InheritedTLS?
        /// `tls` is inherited, so an override can still raise it.
        var hasInheritedLevel = false
        package var minimumTLS = MinimumTLS.tls12
        /// Words of `Settings.hideableExtensions`.
        package var hiddenExtensions: [String] = []
        /// Nil: `delivery.messagesPerConnection`.
        package var messagesPerConnection: Int?
        /// The client certificate for the next host; "": none.
        package var certificate = ""
        /// `certificate` as the operator wrote it, wherever the file is kept.
        package var certificatePath: String { MemoryFile.path(of: self.certificate) }
        package var key = ""
        /// A file with the only authorities that are trusted for the next host, or an empty text.
        package var ca = ""
        /// This host's part of the route's mail, compared with the weights of the other hosts.
        package var weight: Int?
        /// Nil: `rcpt` for domains in `relay.domains`, else `none`.
        package var verify: Verify?
        /// See `hostForChecks`.
        var verifyVia: Via?
        package var unverified = Unverified.defer
        package var signing = Signing()
        /// In the order in which they are tried.
        package var fallbacks: [Route] = []
        /// "file:line" of its table.
        package var place = ""
        package init() {}
    }

    /// How the mail of a route is completed and signed.
    package struct Signing: Hashable, Sendable {
        package enum Mode: Hashable, Sendable {
            case always, never
            /// The message leaves with no second signature of ours.
            case once
        }
        package var mode = Mode.always
        /// In lower case; empty: the usual ones.
        package var fields: [String] = []
        package var exceptions: [String] = []
        /// These are added first, also to mail that stays unsigned.
        package var addedFields: [AddedField] = []
        package init() {}
    }

    /// Every route, each followed by its fallbacks.
    package var nextHosts: [(path: String, route: Route)] {
        self.routes.enumerated().flatMap { index, route in
            [("route[\(index)]", route)]
                + route.fallbacks.enumerated().map { ("route[\(index)].fallback[\($0)]", $1) }
        }
    }

    /// The patterns of domains whose mail some route takes from every sender.
    package var routedDomains: [String] {
        self.routes.filter { $0.isByDomain && !$0.isDirect }.flatMap(\.domains)
    }

    package func route(named name: String) -> Route? {
        name.isEmpty ? nil : self.routes.first { $0.name == name }
    }

    /// The route that takes all mail which no earlier route takes.
    package var generalRoute: Route? {
        self.routes.first { $0.isByDomain && $0.domains.contains("*") }
    }
}

extension Settings.Route {
    /// Whether it takes only mail of clients that may relay.
    package var isByClient: Bool { self.from.isStated || !self.accounts.isEmpty }

    /// Whether the recipient's domain is its only condition.
    package var isByDomain: Bool {
        !self.isByClient && !self.to.isStated && !self.selection.isStated && self.table == nil
    }

    /// Whether it has a name and no condition, so that it gets only the mail that is moved to it.
    package var isOnlyForMoves: Bool {
        !self.name.isEmpty && self.domains.isEmpty && self.isByDomain
    }

    /// Whether `via` has a host, or a domain whose MX hosts take the mail.
    package var namesHost: Bool { !self.via.host.isEmpty }

    /// Whether mail goes to the MX hosts of its recipient, as it does without a route.
    package var isDirect: Bool { self.scheme == .mx && !self.namesHost }

    /// Whether mail leaves over a connection with SMTP or LMTP.
    package var connects: Bool {
        ![.maildir, .refuse, .discard, .http, .https].contains(self.scheme)
    }

    /// Whether mail goes to a next host that the route names, on another machine.
    var crossesNetwork: Bool {
        guard self.connects, self.namesHost, self.socket == nil else { return false }
        return self.via.host != "localhost" && IPAddress(self.via.host)?.isLoopback != true
    }

    /// Whether the route's own keys rule plain text out.
    package var requiresTLS: Bool {
        self.tls == .encrypt || self.tls == .verify || self.scheme == .smtps
            || !self.certificate.isEmpty || self.minimumTLS == .tls13
    }

    /// The TLS that this route's mail still requires when an operator moves it to another route.
    package var tlsOfMovedMail: Settings.Route.TLS? {
        guard self.movesKeepTLS else { return self.minimumTLS == .tls13 ? .encrypt : nil }
        var stated = self
        if self.verifiesForLogin { stated.tls = .may }
        if stated.tls == .verify { return .verify }
        return stated.requiresTLS ? .encrypt : nil
    }

    /// Whether a `[[tls_override]]` that demands TLS sets the TLS of this route.
    package var followsTLSOverrides: Bool {
        self.crossesNetwork && (self.tls == .may || self.hasInheritedLevel)
            && !self.statesOptionalTLS
    }

    /// `via` as it is written, but without the secrets of a URL.
    package var viaText: String { self.url.description }

    /// What decides how mail is handed over. Routes that are equal in it may share connections.
    package var handover: Settings.Route {
        var route = self
        (route.domains, route.to, route.from, route.accounts) = ([], .init(), .init(), [])
        (route.verify, route.messagesPerConnection, route.place) = (nil, nil, "")
        (route.passwordFile, route.certificate, route.key) = ("", self.certificatePath, "")
        (route.oauth.clientSecretFile, route.oauth.refreshTokenFile) = ("", "")
        (route.oauth.certificateFile, route.oauth.keyFile) = ("", "")
        route.selection = .init()
        route.toTable = nil
        route.name = ""
        route.pool = nil
        route.expire = nil
        route.weight = nil
        route.verifyVia = nil
        route.unverified = .defer
        route.posting.secretFile = ""
        route.verifiesForLogin = false
        route.movesKeepTLS = true
        route.inheritedTLS = nil
        route.signing.addedFields = []
        route.ca = MemoryFile.path(of: self.ca)
        route.fallbacks = self.fallbacks.map(\.handover)
        return route
    }

    var url: Settings.Via {
        get {
            Settings.Via(
                scheme: self.scheme, endpoint: self.via, maildir: self.maildir, socket: self.socket,
                web: self.posting.url, table: self.viaTable)
        }
        set {
            (self.scheme, self.via) = (newValue.scheme, newValue.endpoint)
            (self.maildir, self.socket) = (newValue.maildir, newValue.socket)
            self.posting.url = newValue.web
            self.viaTable = newValue.table
        }
    }
}

extension Catalogue {
    static let route = Section<Settings.Route>(
        name: "route", storage: .many(\.routes), identity: routeConditionNames,
        conditions: routeConditionNames, check: { $0.routes(&$1) },
        text: "Sends matching mail to a specific next hop. The first route whose conditions all "
            + "match applies. Mail that matches no route goes to the MX hosts of the "
            + "recipient's domain. See Docs/Guides/Routes.md.",
        keys: Array(
            [
                [routeNameKey], conditionKeys, selectionKeys, nextHostKeys,
                routeOnlyKeys, recipientCheckKeys, postingKeys, [weightKey], signingKeys,
            ]
            .joined()),
        synonyms: ["account": "accounts", "sender": "from", "senders": "from", "host": "via"],
        nested: Nesting(
            routeFallback, \.fallbacks, limit: (Settings.Route.fallbacksMax, "fallbacks")))

    static let routeFallback = Section<Settings.Route>(
        name: "route.fallback", storage: Storage(tables: { $0.routes.flatMap(\.fallbacks) }),
        text: "An alternative next hop for the preceding route. A fallback is used while the "
            + "hosts before it are unreachable, but never after a 5xx reply. Unless it sets "
            + "`tls`, it inherits the route's TLS requirement. It inherits no other settings.",
        keys: nextHostKeys.map { $0.name == "via" ? $0.shown(as: "\"smtp://10.1.1.2:25\"") : $0 }
            + [weightKey] + signingKeys)

    private static let routeNameKey = Key<Settings.Route>(
        "name",
        Kind<String>.text(
            "name", like: "\"ses\"", rule: "a name (1 … 63 of a-z, 0-9, \"-\", \"_\", \".\")",
            { $0.isEmpty || Syntax.isName($0) ? $0.lowercased() : nil }),
        \.name,
        "The route's name, for use with posthouse queue move. A named route without conditions "
            + "is used only for mail that is moved to it."
    )

    private static let weightKey = Key<Settings.Route>(
        "weight", .optional(.integer(0...1000)), \.weight,
        "If a route and its fallbacks have weights, mail is distributed among the hosts in that "
            + "proportion, and each host is a fallback for the others. A host with the weight 0 "
            + "is only a fallback."
    )

    private static let routeTableKey = Key<Settings.Route>.table(
        "to_table", \Settings.Route.toTable,
        "Matches if this lookup table contains the recipient or the recipient's domain. To take "
            + "the next hop from the matching row, write via = \"table:NAME\" instead.")

    static let conditionKeys: [Key<Settings.Route>] =
        [
            Key(
                "domains",
                .domains(allowAll: true),
                \.domains,
                "Matches these recipient domains. \"*.example.org\" matches all subdomains, and "
                    + "\"*\" matches all domains. A route needs a name or at least one "
                    + "condition."
            ).shown(as: "[\"example.org\", \"*.example.org\"]")
        ]
        + Key.patterns(
            "to", \.to, example: "\"sales@example.org\"",
            "Matches the recipient after aliases are expanded.")
        + Key.patterns(
            "from", \.from, example: "\"*@shop.example\"",
            "Matches the envelope sender after rewriting, but only for clients that may relay.")
        + [
            Key(
                "accounts", .list(of: .throttleName(), name: "list of names"),
                \.accounts,
                "Matches only mail from these accounts."
            ).shown(as: "[\"shop-a\"]"),
            routeTableKey,
        ]

    static let nextHostKeys = hostKeys + oauthKeys

    private static var hostKeys: [Key<Settings.Route>] {
        [
            Key(
                "via", .via, \.url, required: "\"smtp://10.1.1.1:25\"",
                "The next hop, as an smtp://, smtps:// or lmtp:// URL. The default ports are 25, "
                    + "465 and 24. \"mx://example.net\" uses that domain's MX hosts, and \"mx\" "
                    + "uses the recipient's. \"lmtp:unix:/run/dovecot/lmtp\" uses a Unix "
                    + "socket. Except in a fallback, the value may also be \"refuse\", "
                    + "\"discard\", an http or https URL to which the mail is posted, or "
                    + "\"maildir:/srv/mail/{domain}/{user}\" for local mailboxes "
                    + "(Docs/Guides/Maildir.md)."
            ).secretIfURL,
            Key(
                "user", .plain("name", like: "\"relay\""), \.user,
                "The user name for SMTP AUTH or Basic authentication at the next hop. If empty, "
                    + "Posthouse does not authenticate."
            ),
            Key(
                "password", .plain("text", like: "\"…\""), \.password,
                "Password for AUTH. Prefer password_file."
            ).secret,
            Key(
                "password_file", .file, \.passwordFile,
                "A file whose first line is the password. Leading and trailing spaces are "
                    + "ignored."),
            Key(
                "tls", .choice, \.tls,
                "\"none\" disables TLS. \"may\" uses TLS if it is offered. \"encrypt\" requires "
                    + "TLS. \"verify\" requires TLS and a certificate that is valid for the "
                    + "host. If this key is omitted, a route with a login or a client "
                    + "certificate uses \"verify\" unless its host is this machine, and a "
                    + "[[tls_override]] applies to its domains."),
            Key(
                "min_tls", .choice, \.minimumTLS,
                "The minimum TLS version. Go below 1.2 only for a legacy host that supports "
                    + "nothing newer. With \"1.3\", TLS is required even with tls = \"may\"."
            ),
            Key(
                "hide_extensions", .hiddenExtensions, \.hiddenExtensions,
                "EHLO keywords and AUTH mechanisms that are not used, even if the next hop "
                    + "offers them."
            ),
            Key(
                "messages_per_connection", .optional(.integer(1...100_000)),
                \.messagesPerConnection,
                "The maximum number of messages per connection to the next hop. If empty, the "
                    + "value in [delivery] applies."),
            Key(
                "certificate", .file, \.certificate,
                "A PEM file with a client certificate and its chain. With a client certificate, "
                    + "TLS is required even with tls = \"may\". For renewals, see "
                    + "Docs/Guides/Configure.md#renew-a-certificate."),
            Key(
                "key", .file, \.key,
                "PEM file with the certificate's private key."),
            Key(
                "ca", .file, \.ca,
                "A PEM file with the CAs to trust for the next hop, instead of the system's CAs. "
                    + "This key implies tls = \"verify\"."
            ),
        ]
    }

    private static let routeOnlyKeys: [Key<Settings.Route>] = [
        Key(
            "pool", .optional(.throttleName()), \.pool,
            "The [[pool]] from which mail is sent to the next hop and its fallbacks. If empty, "
                + "the account's pool is used."
        ),
        Key(
            "expire", .optional(.duration("1s", to: "60d")),
            \.expire,
            "Overrides delivery.expire for this route's mail."
        ),
        Key(
            "moves_keep_tls", .flag, \.movesKeepTLS,
            "Whether this route's TLS requirement still applies to mail that is moved to another "
                + "route, and to fallbacks that do not set `tls`. Use false if TLS only protects "
                + "the connection to a smart host."
        ),
        Key(
            "create", .flag, \.createsMailboxes,
            "Creates a Maildir when its first message arrives. List the recipients in `to`, "
                + "because otherwise a mailbox is created for any address."),
        Key(
            "verify", .optional(.choice), \.verify,
            "\"rcpt\" asks the next hop during RCPT whether the recipient exists, and \"none\" "
                + "disables the check. If empty, a recipient is verified only if its domain is "
                + "in relay.domains and the client may not relay."),
        Key(
            "reply", .optional(.reply), \.reply,
            "With via = \"refuse\", this is the reply to the client. The default code is 550 "
                + "5.7.1, and a 4xx code defers the mail. With via = \"discard\", this is the "
                + "reason that the event records."),
    ]

    static let signingKeys: [Key<Settings.Route>] = [
        Key(
            "add_headers", .addedFields, \.signing.addedFields,
            "Header fields that are added before the message is signed. A field that may occur "
                + "only once, such as Reply-To, is not added to a message that has it."
        ),
        Key(
            "sign", .signingMode, \.signing.mode,
            "Whether mail is signed with DKIM. \"once\" adds a single signature, and only to "
                + "unsigned mail, for hosts that reject a second signature."),
        Key(
            "sign_fields", .signedFields, \.signing.fields,
            "The header fields to sign. If empty, the default fields are signed."),
        Key(
            "sign_except", .signedFields, \.signing.exceptions,
            "Header fields that are not signed, because the next hop replaces them."),
    ]
}

extension Kind where Value == Settings.Signing.Mode {
    fileprivate static var signingMode: Kind {
        Kind(
            name: "true, false or \"once\"",
            parse: { node throws(ValueFault) in
                if case .flag(let signs) = node { return signs ? .always : .never }
                if case .text("once") = node { return .once }
                throw ValueFault(
                    what: "expected true, false or \"once\", found \(node.shape)",
                    remedy: "write it like false")
            },
            print: { $0 == .once ? "\"once\"" : "\($0 == .always)" })
    }
}

extension Kind where Value == [String] {
    fileprivate static var signedFields: Kind {
        let field = Kind<String>.text(
            "field name", like: "\"Message-ID\", without a colon or pattern",
            rule: "the name of a header field",
            { Syntax.isFieldName($0) ? $0.lowercased() : nil })
        return .list(of: field, limit: 100, name: "list of field names")
    }
}
