// AccountSettings.swift - the tables `[[account]]`: who sends, as whom, how fast and from where.

package import Primitives

extension Settings {
    /// The stream that an account or a user gives to its messages that state none.
    package enum Stream: String, Hashable, Sendable, CaseIterable { case transactional, bulk }

    package struct Account: SettingsTable {
        package enum Priority: String, Hashable, Sendable, CaseIterable { case high, normal, low }
        package enum Reports: String, Hashable, Sendable, CaseIterable { case mail, events }
        package enum Suppressed: String, Hashable, Sendable, CaseIterable { case refuse, skip }
        package enum Complaints: String, Hashable, Sendable, CaseIterable { case bulk, all }

        package var name = ""
        package var users: [String] = []
        package var networks: [AddressRange] = []
        /// Names of users of this machine.
        package var localUsers: [String] = []
        /// Empty: not stated; see `networkWaysIn` and `localWaysIn`.
        package var waysIn: [SubmissionMethod] = []
        /// Sender domains; "*.example.org" covers all subdomains. Empty: any.
        package var from: [String] = []
        package var rate: Rate?
        /// "": `Settings.defaultPool`.
        package var pool = ""
        package var priority = Priority.normal
        package var stream: Stream?
        package var replacesSender = true
        package var forwardsBounces = true
        package var reports = Reports.mail
        package var suppressed = Suppressed.refuse
        package var complaints = Complaints.bulk
        /// These three are nil where `History` decides.
        package var subjects: Bool?
        package var keepContent: Duration?
        package var contentBytes: Int?
        package init() {}

        /// Where `networks` count. Accounts were for SMTP only before `ways_in` existed.
        package var networkWaysIn: [SubmissionMethod] {
            self.waysIn.isEmpty ? [.smtp] : self.waysIn
        }

        /// Where `localUsers` count.
        package var localWaysIn: [SubmissionMethod] {
            (self.waysIn.isEmpty ? SubmissionMethod.allCases : self.waysIn).filter { $0 != .smtp }
        }
    }
}

extension Catalogue {
    static let account = Section<Settings.Account>(
        name: "account", storage: .many(\.accounts), identity: ["name"],
        conditions: ["users", "networks", "local_users"], check: { $0.accounts($1) },
        text: "A static account groups the clients that send as one customer or application. The "
            + "first matching account applies. An account does not permit relaying, so its "
            + "clients must also be in relay.allow or authenticate.",
        keys: accountKeys + keepingKeys,
        synonyms: ["domains": "from", "senders": "from", "allow": "networks"])

    private static var accountKeys: [Key<Settings.Account>] {
        [
            Key(
                "name", .throttleName(), \.name, required: "\"shop-a\"",
                "The account's name in commands and logs."),
            Key(
                "users",
                .list(of: .plain("user", like: "\"jo\""), name: "list of users"),
                \.users,
                "Matches clients that authenticate as one of these users."),
            Key(
                "networks", .ranges(limit: listLimit),
                \.networks,
                "Matches clients in one of these networks."),
            Key(
                "local_users",
                .list(
                    of: .plain("user", like: "\"www-data\""),
                    name: "list of users"),
                \.localUsers,
                "Matches these local users when they run sendmail or use HTTP without a token."),
            Key(
                "ways_in", .waysIn, \.waysIn,
                "The submission methods that the account's clients use. The address of sendmail "
                    + "is 127.0.0.1. If empty, users and networks match smtp, and local_users "
                    + "matches http and sendmail."),
            Key(
                "from",
                .domains(allowAll: false),
                \.from,
                "The domains that the account may send from. Other senders are rejected with 550 "
                    + "5.7.1. Without this key, all domains are allowed."
            ).shown(as: "[\"shop-a.example\"]"),
            Key(
                "rate", .optional(.rate), \.rate,
                "The account's rate limit across all nodes, such as \"50000/h\". The units are "
                    + "s, m, h and d. If empty, there is no limit."),
            Key(
                "pool", .optional(.throttleName()), \.namedPool,
                "The [[pool]] from which the account's mail is sent. If empty, the default pool "
                    + "is used."),
            Key(
                "priority", .choice, \.priority,
                "The account's priority among the accounts with mail for the same provider."),
            Key(
                "stream", .optional(.choice), \.stream,
                "The stream for messages that do not specify one. If empty, the stream is "
                    + "derived from each message's header."
            ),
            Key(
                "replace_sender", .flag, \.replacesSender,
                "If false, the account's mail keeps its envelope sender even if [feedback] is "
                    + "configured."),
            Key(
                "forward_bounces", .flag, \.forwardsBounces,
                "If false, bounces that arrive at the [feedback] domain are recorded as events, "
                    + "but are not forwarded to the sender."),
            Key(
                "reports", .choice, \.reports,
                "With \"events\", no bounces or delay notifications are mailed to the account's "
                    + "senders."
            ),
            Key(
                "suppressed", .choice, \.suppressed,
                "With \"skip\", SMTP accepts a suppressed recipient, but no mail is sent to that "
                    + "recipient."
            ),
            Key(
                "complaints", .choice, \.complaints,
                "With \"all\", a complaint about non-bulk mail also stops mail to that recipient "
                    + "that is not marked as transactional."
            ),
        ]
    }

    private static var keepingKeys: [Key<Settings.Account>] {
        [
            Key(
                "subjects", .optional(.flag), \.subjects,
                "Whether the subjects of the account's mail are recorded. If empty, "
                    + "history.subjects applies."
            ),
            Key(
                "keep_content", .optional(.duration("0s", to: "3650d")),
                \.keepContent,
                "How long the account's message content is retained. 0s disables retention. If "
                    + "empty, history.keep_content applies."
            ),
            Key(
                "content_size", .optional(.size(10_000...100_000_000_000_000)), \.contentBytes,
                "The maximum size of the account's retained content. If empty, only "
                    + "history.content_size applies."
            ),
        ]
    }
}

extension Settings.Account {
    fileprivate var namedPool: String? {
        get { self.pool.isEmpty ? nil : self.pool }
        set { self.pool = newValue ?? "" }
    }
}

extension Check {
    mutating func accounts(_ settings: Settings) {
        self.uniqueNames(settings.accounts.map(\.name), of: "account")
        for (index, account) in settings.accounts.enumerated() {
            if !account.users.isEmpty, !account.networkWaysIn.contains(.smtp) {
                self.fault(
                    "account[\(index)].users", "users sign in over SMTP, which ways_in lacks",
                    "add \"smtp\" to ways_in; users of this machine belong in local_users")
            }
            if !account.localUsers.isEmpty, account.localWaysIn.isEmpty {
                self.fault(
                    "account[\(index)].local_users", "local users are not known over SMTP",
                    "add \"sendmail\" or \"http\" to ways_in")
            }
        }
        let pools = settings.pools.map(\.name)
        let known = Set(pools)
        for (index, account) in settings.accounts.enumerated()
        where !account.pool.isEmpty && !known.contains(account.pool) {
            self.fault(
                "account[\(index)].pool", "no [[pool]] is named \(account.pool)",
                nearest(account.pool, among: pools).map { "did you mean \"\($0)\"?" }
                    ?? "add one, or remove this line")
        }
    }
}

extension Warnings {
    mutating func accounts() {
        self.routedAccounts()
        var owners: [String: String] = [:]
        var networks = PatternIndex<NetworkPattern>()
        var localOwners: [String: [Int]] = [:]
        for (index, account) in self.settings.accounts.enumerated() {
            let path = "account[\(index)]"
            if account.users.isEmpty, account.networks.isEmpty, account.localUsers.isEmpty {
                self.warn(
                    "\(path).name", "the account \(account.name) matches no client",
                    "add users, networks or local_users")
            }
            for user in account.users {
                let owner = owners[user] ?? account.name
                owners[user] = owner
                guard owner != account.name else { continue }
                self.warn(
                    "\(path).users", "\(user) belongs to the earlier account \(owner)",
                    "remove the user from one of them")
            }
            self.localUsers(ofAccount: index, &localOwners)
            self.userLimit(below: account, path)
            self.hostBits(account.networks, "\(path).networks")
            for range in account.networks {
                let earlier = networks.first(NetworkPattern(range)) { [settings] in
                    account.networkWaysIn.allSatisfy(settings.accounts[$0].networkWaysIn.contains)
                }
                guard let earlier else { continue }
                let name = self.settings.accounts[earlier].name
                self.warn(
                    "\(path).networks", "\(range) belongs to the earlier account \(name)",
                    "move this account up")
            }
            for range in account.networks { networks.add(NetworkPattern(range), rule: index) }
        }
    }

    /// Not a fault, since the cluster may keep the account. Its status says if it does not.
    private mutating func routedAccounts() {
        let names = Set(self.settings.accounts.map(\.name))
        // A suggestion compares a name with all accounts, so only the first warnings get one.
        var suggestionsLeft = 10
        for (index, route) in self.settings.routes.enumerated() {
            for name in route.accounts where !names.contains(name) {
                let guess = suggestionsLeft > 0 ? nearest(name, among: names.sorted()) : nil
                suggestionsLeft -= 1
                self.warn(
                    "route[\(index)].accounts", "no [[account]] is named \(name)",
                    guess.map { "did you mean \"\($0)\"?" }
                        ?? "nothing, if the cluster keeps it (posthouse account show \(name))")
            }
        }
    }

    /// - Parameter owners: the earlier accounts of each local user.
    private mutating func localUsers(ofAccount index: Int, _ owners: inout [String: [Int]]) {
        let account = self.settings.accounts[index]
        for user in account.localUsers {
            let earlier = owners[user]?.first { [settings] in
                $0 < index
                    && account.localWaysIn.allSatisfy(settings.accounts[$0].localWaysIn.contains)
            }
            owners[user, default: []].append(index)
            guard let earlier else { continue }
            self.warn(
                "account[\(index)].local_users",
                "\(user) belongs to the earlier account \(self.settings.accounts[earlier].name)",
                "remove the user from one of them")
        }
    }

    private mutating func userLimit(below account: Settings.Account, _ path: String) {
        guard let limit = self.settings.relay.maxMessagesPerUserPerHour, let rate = account.rate,
            !account.users.isEmpty
        else { return }
        let hourly = Int64(rate.count) * 3_600_000 / rate.per.inMilliseconds
        guard limit * account.users.count < hourly else { return }
        self.warn(
            "\(path).rate",
            "relay.max_messages_per_user_per_hour stops each user of \(account.name) at \(limit) "
                + "messages an hour, below this rate",
            "raise that limit, or remove its line: its default spares accounts with a rate")
    }
}
