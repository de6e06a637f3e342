// AccountOptions.swift - declares each option of an account, once.
//
// An option's declaration gives its key in `[[account]]`, its member in the HTTP API, its field in
// the account's row and its entry in the references. To add an option, add a property and a
// declaration with an unused tag here, and a flag to `AccountLimitOptions` in the CLI.
//
// See       AccountOption (the forms of values); Docs/Internals/Access.md#accounts.

package import Primitives

package struct AccountOptions: SettingsTable {
    package enum Reports: String, Sendable, CaseIterable { case mail, events }
    package enum Suppressed: String, Sendable, CaseIterable { case refuse, skip }
    package enum Complaints: String, Sendable, CaseIterable { case bulk, all }

    /// These two are nil unless they are stated; see `resolved`.
    package var own: Bool?
    package var complaints: Complaints?
    package var users: [String] = []
    package var networks: [AddressRange] = []
    package var localUsers: [String] = []
    /// See `networkWaysIn` and `localWaysIn`.
    package var waysIn: [SubmissionMethod] = []
    package var from: [String] = []
    package var rate: AccountRate?
    package var pool = ""
    package var priority = Priority.normal
    package var stream: Settings.Stream?
    package var messagesMax: Int?
    package var bytesMax: Int?
    package var suppressesBadMailboxes = true
    package var replacesSender = true
    package var forwardsBounces = true
    package var reports = Reports.mail
    package var suppressed = Suppressed.refuse
    package var keepsSubjects: Bool?
    package var keepContent: Duration?
    package var keepContentBytes: Int?
    package var handlesPersonalData = false
    package var platform = ""
    package var senders: [String] = []

    package init() {}

    package var hasClients: Bool {
        !self.users.isEmpty || !self.networks.isEmpty || !self.localUsers.isEmpty
    }

    package var isOwn: Bool { self.own ?? (self.hasClients || !self.from.isEmpty) }

    /// Clients alone do not make a new account own if it has a domain, since they could then send
    /// from any domain.
    package func beginsAsOwn(hasDomain: Bool) -> Bool {
        self.own ?? (!self.from.isEmpty || self.hasClients && !hasDomain)
    }

    package var complaintsStopAll: Bool { self.complaints.map { $0 == .all } ?? !self.isOwn }

    /// The options with the defaults that depend on other options, so that no later change of those
    /// turns a customer into one of the operator's own accounts.
    package var resolved: Self {
        var options = self
        options.own = self.isOwn
        options.complaints = self.complaintsStopAll ? .all : .bulk
        return options
    }

    /// The submission methods for which `networks` count.
    package var networkWaysIn: [SubmissionMethod] { self.waysIn.isEmpty ? [.smtp] : self.waysIn }

    /// The submission methods for which `localUsers` count.
    package var localWaysIn: [SubmissionMethod] {
        (self.waysIn.isEmpty ? SubmissionMethod.allCases : self.waysIn).filter { $0 != .smtp }
    }

    /// The first option that contradicts another.
    package var contradiction: (option: String, fault: ValueFault)? {
        func fault(_ option: String, _ what: String, _ remedy: String) -> (String, ValueFault) {
            (option, ValueFault(what: what, remedy: remedy))
        }
        if !self.users.isEmpty, !self.networkWaysIn.contains(.smtp) {
            return fault(
                "users", "users sign in over SMTP, which ways_in lacks",
                "add \"smtp\" to ways_in; users of this machine belong in local_users")
        }
        if !self.localUsers.isEmpty, self.localWaysIn.isEmpty {
            return fault(
                "local_users", "local users are not known over SMTP",
                "add \"sendmail\" or \"http\" to ways_in")
        }
        if !self.isOwn, !self.from.isEmpty {
            return fault(
                "from", "a customer sends only from its verified domains",
                "add those domains to the account instead")
        }
        guard self.isOwn, !self.platform.isEmpty || self.handlesPersonalData else { return nil }
        return fault(
            self.handlesPersonalData ? "personal_data" : "platform",
            "this is only for a customer's account", "remove it, or set own to false")
    }
}

extension AccountOption {
    /// Tags are stored. `AccountRow` has those up to 23, and from 40 to 43, 45, and 51 to 59.
    package static let all = clients + limits + reports + keeping

    private static let clients: [Self] = [
        Self(
            "own", .optionalFlag(omitting: false), \.own, tag: 60, .admin,
            "True marks one of your own accounts, which uses your DKIM keys and your bounce list. "
                + "A customer's account sends only from its verified domains. If empty, an account "
                + "is your own if it is created with from, or with users, networks or local_users "
                + "and no domain. The kind can change later, while the account has no queued mail."
        ),
        Self(
            "users", .list(.list(of: .plain("user", like: "\"jo\""), name: "list of users")),
            \.users, tag: 61, .admin, "Matches clients that authenticate as one of these users."),
        Self(
            "networks", .list(.ranges(limit: Catalogue.listLimit), AddressRange.init), \.networks,
            tag: 62, .admin, "Matches clients in one of these networks."),
        Self(
            "local_users",
            .list(.list(of: .plain("user", like: "\"www-data\""), name: "list of users")),
            \.localUsers, tag: 63, .admin,
            "Matches these local users when they run sendmail or use HTTP without a token."),
        Self(
            "ways_in", .list(.waysIn, SubmissionMethod.init, \.rawValue), \.waysIn, tag: 64, .admin,
            "The submission methods that the account's clients use. The address of sendmail is "
                + "127.0.0.1. If empty, users and networks match smtp, and local_users matches "
                + "http and sendmail."),
        Self(
            "from", .list(.domains(allowAll: false)), \.from, tag: 65, .admin,
            "The domains that one of your own accounts may send from, besides its verified "
                + "domains. If empty, its users and networks may send from all domains, and its "
                + "API keys only from its verified domains."
        ).shown(as: "[\"shop-a.example\"]"),
        Self(
            "platform", .name(isAlwaysStored: false), \.platform, tag: 36, .admin,
            "The platform that the account belongs to."
        ),
        Self(
            "senders", .addresses, \.senders, tag: 44, .platformOrAdmin,
            "The addresses at its platform's domains from which the account may send, such as "
                + "\"shop@example.com\" or \"*@shop.example.com\"."
        ),
    ]

    private static let limits: [Self] = [
        Self(
            "rate", .rate, \.rate, tag: 5, .platformOrOperator,
            "The account's rate limit across all nodes, such as \"50000/h\". The units are s, m, "
                + "h and d. If empty, there is no limit."),
        Self(
            "pool", .name(isAlwaysStored: true), \.pool, tag: 7, .platformOrOperator,
            "The [[pool]] from which the account's mail is sent. If empty, the default pool is "
                + "used."),
        Self(
            "priority", .priority, \.priority, tag: 8, .platformOrOperator,
            "The account's priority among the accounts with mail for the same provider."),
        Self(
            "stream", .optionalChoice(unset: nil), \.stream, tag: 66, .operator,
            "The stream for messages that do not specify one. If empty, the stream is derived "
                + "from each message's header."),
        Self(
            "max_queued_messages", .count, \.messagesMax, tag: 9, .platformOrOperator,
            "The account's quota of queued messages. If empty, a customer has a tenth of "
                + "relay.max_queued_messages, or 100,000, and your own accounts have no quota."
        ),
        Self(
            "max_queued_bytes", .size, \.bytesMax, tag: 10, .platformOrOperator,
            "The quota for the size of the account's queued mail. If empty, a customer has a "
                + "tenth of relay.max_queued_bytes, and your own accounts have no quota."
        ),
    ]

    private static let reports: [Self] = [
        Self(
            "suppress_bad_mailboxes", .flag(usually: true), \.suppressesBadMailboxes, tag: 14,
            .operator,
            "If false, addresses that do not exist are not added to a customer's suppression "
                + "list. Your own accounts follow [suppression] instead."
        ),
        Self(
            "replace_sender", .flag(usually: true), \.replacesSender, tag: 24, .operator,
            "If false, the account's mail keeps its envelope sender even if [feedback] is "
                + "configured."),
        Self(
            "forward_bounces", .flag(usually: true), \.forwardsBounces, tag: 25,
            .platformOrOperator,
            "If false, bounces that arrive at the [feedback] domain are recorded as events, but "
                + "are not forwarded to the sender."),
        Self(
            "reports", .choice, \.reports, tag: 30, .platformOrOperator,
            "With \"events\", no bounces or delay notifications are mailed to the account's "
                + "senders."),
        Self(
            "suppressed", .choice, \.suppressed, tag: 31, .platformOrOperator,
            "With \"skip\", SMTP accepts a suppressed recipient, but no mail is sent to that "
                + "recipient."),
        Self(
            "complaints", .optionalChoice(unset: .bulk), \.complaints, tag: 32, .platformOrOperator,
            "With \"all\", a complaint about non-bulk mail also stops mail to that recipient that "
                + "is not marked as transactional. By default, a customer has \"all\", and your "
                + "own accounts have \"bulk\"."
        ).shown(as: "\"all\""),
    ]

    private static let keeping: [Self] = [
        Self(
            "subjects", .optionalFlag(omitting: nil), \.keepsSubjects, tag: 33, .platformOrAdmin,
            "Whether the subjects of the account's mail are recorded. If empty, history.subjects "
                + "applies."),
        Self(
            "keep_content", .time(upTo: "3650d"), \.keepContent, tag: 34, .admin,
            "How long the account's message content is retained. \"none\" or \"0s\" disables "
                + "retention. If empty, history.keep_content applies."),
        Self(
            "keep_content_bytes", .size, \.keepContentBytes, tag: 35, .admin,
            "The maximum size of the account's retained content. If empty, only "
                + "history.content_size applies."
        ).alsoWritten(as: "content_size"),
        Self(
            "personal_data", .flag(usually: false), \.handlesPersonalData, tag: 50, .admin,
            "Whether a customer's manage keys may show and erase addresses in its own data."
        ),
    ]
}
