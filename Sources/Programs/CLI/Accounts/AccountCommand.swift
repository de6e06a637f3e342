// AccountCommand.swift - posthouse account: accounts of customers and applications.

package import API
package import ArgumentParser
package import CommandIO
import Primitives
import Settings

package struct AccountCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "account", abstract: "Manage the accounts of customers and applications.",
        subcommands: [
            AccountCreate.self, AccountList.self, AccountShow.self, AccountUpdate.self,
            AccountPause.self, AccountResume.self, AccountDelete.self,
        ])
    package init() {}
}

struct AccountArgument: ParsableArguments {
    @Argument(help: "The account's name.") var name: String

    var path: AccountPath {
        var path = AccountPath()
        path.name = self.name
        return path
    }

    func validate() throws {
        guard Settings.isName(self.name) else {
            throw ValidationError("an account's name has 1 to 63 of a-z, 0-9, -, _ and .")
        }
    }
}

/// Reads a size such as 500MB, or a plain number of bytes.
func byteCount(_ text: String) -> Int? { Quantity.bytes(text) ?? Int(text) }

struct AccountLimitOptions: ParsableArguments {
    @Flag(
        inversion: .prefixedNo,
        help: """
            Mark the account as one of your own, which uses your DKIM keys and your bounce list. \
            That is the default with --users, --networks, --local-users or --from. The kind can \
            change later, while the account has no queued mail.
            """)
    var own: Bool?
    @Option(help: "The account's SMTP users, separated by commas. Use '' for none.")
    var users: String?
    @Option(help: "The networks of the account's clients, separated by commas. Use '' for none.")
    var networks: String?
    @Option(help: "The account's local users, separated by commas. Use '' for none.")
    var localUsers: String?
    @Option(help: "The submission methods of those clients: smtp, http or sendmail.")
    var waysIn: String?
    @Option(help: "An own account's sender domains, separated by commas. Use '' for no limit.")
    var from: String?
    @Option(help: "The stream of messages that state none: transactional or bulk.")
    var stream: String?
    @Option(help: "The recipient rate limit across all nodes, such as 50000/h, or none.")
    var rate: String?
    @Option(help: "The IP pool for the account's mail. Use '' for the default pool.")
    var pool: String?
    @Option(help: "The delivery priority: high, normal or low.") var priority: String?
    @Option(
        help: """
            The maximum number of queued messages. For a customer, the default is a tenth of the \
            queue's limit.
            """)
    var maxQueuedMessages: Int?
    @Option(help: "The maximum size of the account's queued mail, such as 10GB.")
    var maxQueuedBytes: String?
    @Flag(inversion: .prefixedNo, help: "Suppress addresses that do not exist. Enabled by default.")
    var suppressBadMailboxes: Bool?
    @Flag(
        inversion: .prefixedNo, help: "Use the return addresses of [feedback]. Enabled by default.")
    var replaceSender: Bool?
    @Flag(inversion: .prefixedNo, help: "Forward late bounces to the sender. Enabled by default.")
    var forwardBounces: Bool?
    @Flag(inversion: .prefixedNo, help: "Let the account show and erase addresses in its own data.")
    var personalData: Bool?
    @Option(help: "How bounces and delays are reported: mail, or events to send no mail.")
    var reports: String?
    @Option(help: "How SMTP handles a suppressed recipient: refuse or skip.")
    var suppressed: String?
    @Option(
        help: """
            Which mail a complaint can stop: bulk, or all for all mail that is not marked as \
            transactional.
            """)
    var complaints: String?
    @Flag(
        inversion: .prefixedNo,
        help: "Record the subjects of the account's mail. Defaults to history.subjects.")
    var subjects: Bool?
    @Option(help: "How long to retain message content, such as 7d, or none.")
    var keepContent: String?
    @Option(help: "The maximum size of retained content, such as 1GB.")
    var keepContentBytes: String?
    @Option(help: "The platform that owns the account. Use '' for none.") var platform: String?
    @Option(
        help: """
            The addresses in the platform's domains that the account may send from, separated by \
            commas. Use '' for none.
            """)
    var senders: String?

    func validate() throws {
        if let text = self.maxQueuedBytes, byteCount(text) == nil {
            throw ValidationError("--max-queued-bytes takes a size such as 500MB")
        }
        if let text = self.keepContentBytes, byteCount(text) == nil {
            throw ValidationError("--keep-content-bytes takes a size such as 500MB")
        }
    }

    var request: AccountRequest {
        let texts = [
            "rate": self.rate == "none" ? "" : self.rate, "pool": self.pool,
            "priority": self.priority, "stream": self.stream, "reports": self.reports,
            "suppressed": self.suppressed, "complaints": self.complaints,
            "keep_content": self.keepContent, "platform": self.platform,
        ]
        let flags = [
            "own": self.own, "suppress_bad_mailboxes": self.suppressBadMailboxes,
            "replace_sender": self.replaceSender, "forward_bounces": self.forwardBounces,
            "subjects": self.subjects, "personal_data": self.personalData,
        ]
        let numbers = [
            "max_queued_messages": self.maxQueuedMessages,
            "max_queued_bytes": self.maxQueuedBytes.flatMap(byteCount),
            "keep_content_bytes": self.keepContentBytes.flatMap(byteCount),
        ]
        let lists = [
            "users": self.users, "networks": self.networks, "local_users": self.localUsers,
            "ways_in": self.waysIn, "from": self.from, "senders": self.senders,
        ]
        var request = AccountRequest()
        for (name, text) in texts { request.options[name] = text.map(JSON.text) }
        for (name, flag) in flags { request.options[name] = flag.map(JSON.flag) }
        for (name, number) in numbers { request.options[name] = number.map { .integer(Int64($0)) } }
        for (name, list) in lists {
            let items = list?.split { $0 == "," || $0.isWhitespace }
            request.options[name] = items.map { .list($0.map { .text(String($0)) }) }
        }
        return request
    }
}

struct AccountCreate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create an account.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var account: AccountArgument
    @OptionGroup var limits: AccountLimitOptions
    @Flag(
        inversion: .prefixedNo,
        help: """
            Take over the suppression list that a deleted account of this name has left. If there \
            is such a list, one of the two forms is required.
            """)
    var keepSuppressions: Bool?

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = NewAccountRequest()
        request.keepsSuppressions = self.keepSuppressions
        (request.name, request.limits) = (self.account.name, self.limits.request)
        let answer = try api.callAndShow(API.createAccount, body: request) { $0.description }
        guard api.output == .table, !answer.options.isOwn else { return }
        let name = Human.safe(answer.name)
        let key = "posthouse key create \(name) --account \(name) --role send"
        guard answer.options.senders.isEmpty else { return api.terminal.tell("Next: \(key)") }
        api.terminal.tell("Next: posthouse domain add DOMAIN --account \(name)")
        api.terminal.tell("      \(key)")
    }
}

struct AccountList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the accounts.")
    @OptionGroup var server: AdminOptions
    @Option(help: "Search for this text in account names and domains.") var search: String?
    @Option(
        help: "Filter by state: active, paused, disabled, or reported (near an automatic pause).")
    var state: String?
    @Option(help: "The sort order: name, worst or queued.") var sort: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = AccountsQuery()
        (query.search, query.state, query.sort) = (self.search, self.state, self.sort)
        let list = try api.client.accounts(query)
        api.show(document: list) { list in
            let titles = ["NAME", "STATE", "RATE", "POOL", "PRIORITY"]
            let numbers = ["QUEUED", "QUOTA", "BOUNCE RATE", "SPAM", "REFUSED"]
            var table = TextTable(titles).adding(.right, numbers)
            table.rows = list.accounts.map { account -> [String] in
                let options = account.options
                let texts = [
                    account.name, account.stateText, options.rate?.text ?? "-",
                    options.pool.isEmpty ? "-" : options.pool, options.priority.label,
                ]
                let quota = options.messagesMax.map { Human.count($0) } ?? "-"
                return texts.safeToPrint + [Human.count(account.queuedMessages), quota]
                    + account.results.cells
            }
            return table.text
        }
    }
}

extension AdminClient {
    /// Reads all pages.
    package func accounts(_ query: AccountsQuery = AccountsQuery()) throws(CommandFailure)
        -> AccountsDocument
    {
        var list = AccountsDocument()
        // Never iterated. An account whose rank changes may be on two pages.
        var seen = Set<String>()
        try self.forEachPage(API.listAccounts, query: query) { page in
            list.accounts += page.accounts.filter { seen.insert($0.name).inserted }
            list.inSettings += page.inSettings
        }
        list.total = list.accounts.count
        return list
    }
}

struct AccountShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show an account's limits, delivery results and state.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var account: AccountArgument

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.showAccount, self.account.path) { $0.description }
    }
}

struct AccountUpdate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "update",
        abstract: "Change an account's limits. The change also applies to queued mail.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var account: AccountArgument
    @OptionGroup var limits: AccountLimitOptions
    @Flag(help: "Reset the account's queue quota to the default.") var defaultQuota = false
    @Flag(help: "Use the cluster's settings for retaining subjects and content.")
    var defaultHistory = false
    @Flag(help: "Enable an account whose declaration was removed. Commands then manage it.")
    var enable = false
    @Flag(
        inversion: .prefixedNo,
        help: """
            With --platform: keep or end the API keys and webhooks that a former platform has set \
            up in the account. If there are any, one of the two forms is required.
            """)
    var keepPlatformAccess: Bool?

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = self.limits.request
        if self.defaultQuota { request.usesDefaultQuota = true }
        if self.enable { request.enables = true }
        if self.defaultHistory { request.usesDefaultHistory = true }
        guard request != AccountRequest() else {
            throw CommandFailure(.usage, "name what is to change, such as --rate 50000/h")
        }
        var query = AccountUpdateQuery()
        query.keepsPlatformAccess = self.keepPlatformAccess
        let limits = self.limits
        let setsClients = limits.users != nil || limits.networks != nil || limits.localUsers != nil
        let old = setsClients ? try api.client.call(API.showAccount, self.account.path).value : nil
        let new = try api.callAndShow(
            API.updateAccount, self.account.path, query: query, body: request
        ) { $0.description }
        let released = Set(old?.clients ?? []).subtracting(new.clients).sorted()
        guard !released.isEmpty else { return }
        api.terminal.tell(
            "warning: unless another account matches them, these clients are now unrestricted: "
                + Human.safe(released.joined(separator: ", ")))
    }
}

struct AccountPause: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "pause", abstract: "Hold an account's queued and new mail.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var account: AccountArgument
    @Option(help: "The reason for the pause, which is visible to the account.") var reason: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = PauseRequest()
        request.reason = self.reason
        try api.callAndShow(API.pauseAccount, self.account.path, body: request) { $0.description }
    }
}

struct AccountResume: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume a paused account. Mail that is held for other reasons stays held.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var account: AccountArgument

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.resumeAccount, self.account.path) { $0.description }
    }
}

struct AccountDelete: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete an account with its API keys, domains, webhooks and suppressions.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var account: AccountArgument
    @Flag(help: "Also delete the account's queued mail, which otherwise prevents the deletion.")
    var dropMail = false
    @Flag(
        inversion: .prefixedNo,
        help: """
            Keep the account's suppression list and unsubscribe links, for a sender that continues \
            in another account or without one. If the list has other entries than bounces, one of \
            the two forms is required.
            """)
    var keepSuppressions: Bool?
    @Flag(help: "Do not ask for confirmation.") var yes = false

    func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        if !self.yes {
            let account = try client.call(API.showAccount, self.account.path).value
            guard api.terminal.isInteractive else {
                throw CommandFailure(.usage, "this cannot be undone; add --yes to delete it")
            }
            let mail = self.dropMail ? " and up to \(account.queuedMessages) queued messages" : ""
            try api.terminal.confirm(
                "Delete \(self.account.name) with its keys and data\(mail)? This cannot be undone.")
        }
        var query = AccountDeletionQuery()
        query.dropsMail = self.dropMail
        query.keepsSuppressions = self.keepSuppressions
        try api.callAndShow(API.deleteAccount, self.account.path, query: query) {
            Human.safe("deleted \($0.name)")
                + ($0.state == "deleted" ? "\n" : "; the cluster is removing its mail and data\n")
        }
    }
}

extension AccountDocument {
    /// Such as `active`, or `paused:bulk`. It is one word, so that scripts can split the list.
    fileprivate var stateText: String {
        guard self.state == "paused", let stream = self.pause?.stream else { return self.state }
        return "paused:\(stream)"
    }

    fileprivate var description: String {
        let options = self.options
        let messages = options.messagesMax.map { " of \(Human.count($0))" } ?? ""
        let bytes = options.bytesMax.map { " of \(Human.bytes(UInt64($0)))" } ?? ""
        var lines = [
            "Account   \(self.name)", "State     \(self.stateText)", "Created   \(self.created)",
            "Kind      \(options.isOwn ? "your own" : "a customer")"
                + (self.isDeclared ? ", declared in the settings" : ""),
            "Rate      \(options.rate?.text ?? "no limit")",
            "Pool      \(options.pool.isEmpty ? "the default" : options.pool)",
            "Priority  \(options.priority.label)",
            "Queued    \(Human.count(self.queuedMessages))\(messages) messages, "
                + "\(Human.bytes(self.queuedBytes))\(bytes)",
        ]
        // The lines above have these, and the others are shown if they differ from the default.
        let shown: Set = [
            "own", "rate", "pool", "priority", "max_queued_messages", "max_queued_bytes",
        ]
        for option in AccountOption.all where !shown.contains(option.name) {
            let value = option.json(options)
            guard value != option.json(AccountOptions()) else { continue }
            lines.append(
                "Option    \(option.name) = \(String(decoding: value.bytes, as: UTF8.self))")
        }
        lines += self.results.lines
        if let pause = self.pause {
            let reason = pause.reason.isEmpty ? "" : ": \(pause.reason)"
            lines.insert("Paused    \(pause.time) by \(pause.by ?? "-")\(reason)", at: 2)
            if let stream = pause.stream, let allowance = pause.dailyAllowance {
                lines.insert(
                    "          only \(stream) mail is held; other mail is limited to "
                        + "\(Human.count(allowance)) recipients a day", at: 3)
            }
        }
        return Human.lines(lines)
    }
}

extension AccountDocument.Results {
    fileprivate var cells: [String] {
        [self.badMailboxes, self.complaints, self.spamRefusals].map {
            $0.rate.map { Human.percent($0) } ?? "-"
        }
    }

    fileprivate var lines: [String] {
        var lines = [
            "Results   \(self.isReported ? "REPORTED: a share is too high" : "not reported")"
                + (self.resumed.map { "; counted since \($0)" } ?? ""),
            "          hard bounce rate: \(self.badMailboxes.text ?? "no mail")",
            "          complaints: "
                + (self.complaints.text ?? "unknown; no mail to brake.reporting_providers"),
        ]
        if self.spamRefusals.count > 0, let text = self.spamRefusals.text {
            lines.append("          refusals for spam: \(text)")
            lines.append(
                "          \(Human.count(self.confirmedSpamRefusals)) of them while other mail "
                    + "passed; only those can cause a pause")
        }
        if self.doubtful > 0 {
            let count = Human.count(self.doubtful)
            lines.insert(
                "          \(count) of them may be a provider's outage; those cause no pause", at: 2
            )
        }
        return lines
    }
}

extension AccountDocument.Results.Share {
    fileprivate var text: String? {
        self.rate.map {
            "\(Human.count(self.count)) of \(Human.count(self.recipients)) (\(Human.percent($0))) "
                + (self.days <= 1 ? "today" : "in \(self.days) days")
                + (self.stream.map { ", in \($0) mail" } ?? "")
                + (self.isEnough ? "" : "; too little mail to judge")
        }
    }
}

extension AccountCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Add a customer.", "account create shop --rate 50000/h"),
        CommandExample("List the accounts.", "account list"),
        CommandExample(
            "Find the accounts that are close to an automatic pause.",
            "account list --state reported --sort worst"),
        CommandExample("Show how much mail an account has queued.", "account show shop"),
        CommandExample(
            "Raise an account's quota.", "account update shop --max-queued-messages 500000"),
        CommandExample(
            "Hold an account's mail.", "account pause shop --reason 'Too many complaints'"),
        CommandExample("Resume delivery for an account.", "account resume shop"),
        CommandExample("Delete an account and its queued mail.", "account delete shop --drop-mail"),
    ]
}

extension AccountsQuery: PagedQuery {}
extension AccountsDocument: PagedDocument {}

extension AccountDocument {
    fileprivate var clients: [String] {
        self.options.users + self.options.localUsers + self.options.networks.map(\.description)
    }
}
