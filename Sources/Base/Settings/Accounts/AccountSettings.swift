// AccountSettings.swift - the tables `[[account]]`: who sends, as whom, how fast and from where.

import Primitives

extension Settings {
    /// The stream that an account or a user gives to its messages that state none.
    package enum Stream: String, Hashable, Sendable, CaseIterable { case transactional, bulk }

    package struct Account: SettingsTable {
        package var name = ""
        /// See `NewAccountRequest.keepsSuppressions`.
        package var keepsSuppressions: Bool?
        package var options = AccountOptions()
        package init() {}
    }

    /// The options of each `[[account]]`, by its name.
    package var accountOptions: [String: AccountOptions] {
        Dictionary(self.accounts.map { ($0.name, $0.options) }) { first, _ in first }
    }

    /// The declared accounts that are the operator's own when they are created.
    package var accountsThatBeginAsOwn: Set<String> {
        let withDomains = Set(self.domains.map(\.account))
        let own = self.accounts.filter {
            $0.options.beginsAsOwn(hasDomain: withDomains.contains($0.name))
        }
        return Set(own.map(\.name))
    }

    package var declaresCustomers: Bool { self.accountsThatBeginAsOwn.count < self.accounts.count }
}

extension Catalogue {
    static let account = Section<Settings.Account>(
        name: "account", storage: .many(\.accounts), identity: ["name"],
        conditions: ["users", "networks", "local_users"], check: { $0.accounts($1) },
        text: "An account separates the mail of one customer or application. A client without an "
            + "account's API key belongs to the first account that names its user, or else to "
            + "the first that names its address. An account does not "
            + "permit relaying, so those clients must also be in relay.allow or authenticate.",
        keys: [
            Key(
                "name", .throttleName(), \.name, required: "\"shop-a\"",
                "The account's name in commands and logs.")
        ] + AccountOption.all.flatMap(\.keys).map { Key($0, in: \.options) } + [
            Key(
                "keep_suppressions", .optional(.flag), \.keepsSuppressions,
                "Required if a deleted customer of this name has left its suppression list. True "
                    + "takes the list over, and false deletes it."
            )
        ],
        synonyms: ["domains": "from", "allow": "networks"])
}

extension Check {
    mutating func accounts(_ settings: Settings) {
        self.uniqueNames(settings.accounts.map(\.name), of: "account")
        let pools = settings.pools.map(\.name)
        let known = Set(pools + [""])
        for (index, account) in settings.accounts.enumerated() {
            if let (option, fault) = account.options.contradiction {
                self.fault("account[\(index)].\(option)", fault.what, fault.remedy)
            }
            let pool = account.options.pool
            guard !known.contains(pool) else { continue }
            self.fault(
                "account[\(index)].pool", "no [[pool]] is named \(pool)",
                nearest(pool, among: pools).map { "did you mean \"\($0)\"?" }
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
            for user in account.options.users {
                let owner = owners[user] ?? account.name
                owners[user] = owner
                guard owner != account.name else { continue }
                self.warn(
                    "\(path).users", "\(user) belongs to the earlier account \(owner)",
                    "remove the user from one of them")
            }
            self.localUsers(ofAccount: index, &localOwners)
            self.userLimit(below: account, path)
            self.hostBits(account.options.networks, "\(path).networks")
            for range in account.options.networks {
                let earlier = networks.first(NetworkPattern(range)) { [settings] in
                    account.options.networkWaysIn.allSatisfy(
                        settings.accounts[$0].options.networkWaysIn.contains)
                }
                guard let earlier else { continue }
                let name = self.settings.accounts[earlier].name
                self.warn(
                    "\(path).networks", "\(range) belongs to the earlier account \(name)",
                    "move this account up")
            }
            for range in account.options.networks {
                networks.add(NetworkPattern(range), rule: index)
            }
        }
    }

    /// Not a fault, since a command may have created the account. The status says if none has.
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
                        ?? "nothing, if a command has created it (posthouse account show \(name))")
            }
        }
    }

    /// - Parameter owners: the earlier accounts of each local user.
    private mutating func localUsers(ofAccount index: Int, _ owners: inout [String: [Int]]) {
        let account = self.settings.accounts[index]
        for user in account.options.localUsers {
            let earlier = owners[user]?.first { [settings] in
                $0 < index
                    && account.options.localWaysIn.allSatisfy(
                        settings.accounts[$0].options.localWaysIn.contains)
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
        guard let limit = self.settings.relay.maxMessagesPerUserPerHour,
            let rate = account.options.rate,
            !account.options.users.isEmpty
        else { return }
        let hourly = Int64(rate.count) * 3_600_000 / rate.per.inMilliseconds
        guard limit * account.options.users.count < hourly else { return }
        self.warn(
            "\(path).rate",
            "relay.max_messages_per_user_per_hour stops each user of \(account.name) at \(limit) "
                + "messages an hour, below this rate",
            "raise that limit, or remove its line: its default spares accounts with a rate")
    }
}
