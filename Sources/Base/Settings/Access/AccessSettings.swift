// AccessSettings.swift - the tables `[[access]]`: which mail is refused or held.

package import Primitives

extension Settings {
    package struct Access: SettingsTable {
        package enum Action: String, Hashable, Sendable, CaseIterable {
            case accept, refuse, hold
            /// The row of the rule's table states one of the other actions.
            case table
        }

        /// Rules of one node, and the lists that they form. Each list is walked for each recipient.
        package static let countMax = 200_000
        package static let listsMax = 100

        package var clients = PatternList<NetworkPattern>()
        package var users = PatternList<UserPattern>()
        package var from = PatternList<AddressPattern>()
        package var to = PatternList<AddressPattern>()
        /// At most one of the three is stated.
        package var clientsTable: String?
        package var fromTable: String?
        package var toTable: String?
        /// Empty: all.
        package var waysIn: [SubmissionMethod] = []
        /// Empty: all, and the other ways in.
        package var listeners: [Endpoint] = []
        /// Nil: any client.
        package var mayRelay: Bool?
        package var action = Action.accept
        package var reply: StatedReply?
        package var list = ""
        /// "file:line".
        package var place = ""
        package init() {}
    }
}

extension Catalogue {
    static let access = Section<Settings.Access>(
        name: "access", storage: .many(\.access),
        conditions: (accessLists + accessKeys).map(\.name).filter {
            !["do", "reply", "list"].contains($0)
        }, check: { $0.access(&$1) },
        text: "Accepts, rejects or holds mail, regardless of the submission method; see "
            + "Docs/Guides/Rules.md#access-rules. For each recipient, the first rule whose "
            + "conditions all match applies. An access rule never permits relaying.",
        keys: accessLists + accessKeys,
        synonyms: [
            "action": "do", "networks": "clients", "senders": "from", "recipients": "to",
            "text": "reply", "message": "reply", "reason": "reply", "code": "reply",
        ], tablesMax: Settings.Access.countMax)

    private static var accessLists: [Key<Settings.Access>] {
        let clients = Key.patterns(
            "clients", \Settings.Access.clients, example: "\"192.0.2.0/24\"",
            "Matches the client's IP address, which is 127.0.0.1 for sendmail. In all four "
                + "lists, an entry that begins with \"!\" is an exception.")
        let users = Key.patterns(
            "users", \Settings.Access.users, example: "\"jo\"",
            "Matches the authenticated user, the local user, or the name or id of the API key. "
                + "\"*\" matches any user or key. To accept an account's API key, or to except "
                + "it from a rule, write its id.")
        let from = Key.patterns(
            "from", \Settings.Access.from, example: "\"*@spam.example\"",
            "Matches the envelope sender before rewriting; see Docs/Guides/Rules.md#patterns.")
        let to = Key.patterns(
            "to", \Settings.Access.to, example: "\"*@example.org\"",
            "Matches the recipient before aliases are expanded.")
        let tables: [Key<Settings.Access>] = [
            .table(
                "clients_table", \Settings.Access.clientsTable,
                "Matches if this lookup table contains the client's address or network."),
            .table(
                "from_table", \Settings.Access.fromTable,
                "Matches if this lookup table contains the sender or the sender's domain."),
            .table(
                "to_table", \Settings.Access.toTable,
                "Matches if this lookup table contains the recipient or the recipient's domain."),
        ]
        return Array([clients, users, from, to, tables].joined())
    }

    private static var accessKeys: [Key<Settings.Access>] {
        [
            Key(
                "ways_in", .waysIn, \.waysIn,
                "Matches mail from these submission methods."
            ).shown(as: "[\"smtp\"]"),
            Key(
                "listeners", .list(of: .listen, name: "list of listeners"),
                \.listeners,
                "Matches mail that arrives at the listeners with these addresses. Without this "
                    + "key, a rule also matches mail from HTTP and sendmail."
            ).shown(as: "[\"0.0.0.0:25\"]"),
            Key(
                "may_relay", .flagOrAuto, \.mayRelay,
                "true matches only clients that may relay, false matches only other clients, and "
                    + "\"auto\" matches both."),
            Key(
                "do", .choice, \.action, required: "\"accept\"",
                "The action. \"accept\" skips the remaining rules of the list. \"refuse\" "
                    + "rejects the recipient. \"hold\" queues the whole message on hold. "
                    + "\"table\" takes the action from the matching row of the rule's lookup "
                    + "table."),
            Key(
                "reply", .optional(.reply), \.reply,
                "The text of the rejection, which follows 550 5.7.1 unless it begins with its "
                    + "own codes. With \"hold\", the queue shows this text as the reason."),
            Key(
                "list", .optional(.throttleName()), \.namedList,
                "Rules with the same list name are evaluated as a separate list. Mail must pass "
                    + "every list."),
        ]
    }
}

extension Settings.Access {
    fileprivate var namedList: String? {
        get { self.list.isEmpty ? nil : self.list }
        set { self.list = newValue ?? "" }
    }
}
