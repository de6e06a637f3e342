// KeyCommand.swift - posthouse key: keys with roles, for people and programs.

import API
package import ArgumentParser
import CommandIO
import OpenSSL
import Primitives

package struct KeyCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "key", abstract: "Manage API keys for people and programs.",
        subcommands: [
            KeyCreate.self, KeyGenerate.self, KeyList.self, KeyUpdate.self, KeyRevoke.self,
        ])
    package init() {}
}

extension Role: ExpressibleByArgument {}

struct KeyCreate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create an API key, and print its token once.",
        discussion: """
            The role determines what the API key may do:

              metrics   Read metrics.
              read      Also view the status, queue and history, but no message content.
              operate   Also send mail, and read and change queued mail.
              admin     Also manage nodes, settings, users, keys and backups.
              support   Find, read and resend mail; remove suppressions caused by bounces.
              send      Send mail for one account. Requires --account.
              manage    Send for one account, and manage that account. Requires --account.
              platform  Create accounts, and act as a manage key for each of them.

            A manage key has access to its account's domains, keys, suppressions, webhooks, events \
            and queued mail. Platform keys with the same name belong to the same platform.
            """)
    @OptionGroup var server: AdminOptions
    @Argument(help: "The name of the key's owner, as shown in events and the audit log.")
    var name: String
    @Option(help: "The role, which determines the API key's permissions.") var role: Role
    @Option(help: "The account of a send, manage or support key.") var account: String?
    @Flag(help: "Create a test key, whose mail generates events but is not delivered.")
    var test = false
    @Option(help: "The stream for messages that do not specify one: transactional or bulk.")
    var stream: String?
    @Option(
        help: "Accept the API key only from this network, such as 192.0.2.0/24. Can be repeated.")
    var network: [String] = []
    @Option(help: "How long the API key is valid, such as 90d.") var expires = "never"

    func validate() throws {
        guard self.expires == "never" || DurationArgument(argument: self.expires) != nil else {
            throw ValidationError("--expires takes a duration such as 12h or 90d, or never")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = KeyRequest()
        (request.name, request.role) = (self.name, self.role.rawValue)
        (request.account, request.isTest) = (self.account, self.test ? true : nil)
        request.stream = self.stream
        request.networks = self.network.asNetworks
        request.lifetimeMilliseconds =
            DurationArgument(argument: self.expires)?.duration.inMilliseconds
        let answer = try api.callAndShow(API.createKey, body: request) {
            Human.safe($0.token) + "\n"
        }
        guard api.output == .table else { return }
        let key = answer.key
        api.terminal.tell(
            Human.safe(
                "This is the token of the key \(key.id) (\(key.name), role \(key.role)"
                    + "\(key.expires.map { ", until \($0)" } ?? "")). It is not shown again."))
        switch self.role {
        case .metrics: break
        case .support: api.terminal.tell("Its owner signs in to the console with it.")
        case .platform:
            api.terminal.tell(
                "It reaches the accounts of all platform keys with this name. "
                    + "posthouse platform update sets their limits.")
        case _ where key.account != nil:
            api.terminal.tell(
                "Send it to api.listen as Authorization: Bearer TOKEN. Its form is phk_ID_SECRET: "
                    + "SMTP takes ID as the user and SECRET as the password, and Amazon's SDKs "
                    + "take them as the access key.")
        case _:
            api.terminal.tell(
                "Its owner runs: posthouse login https://NODE:8680 (posthouse ca show prints the "
                    + "fingerprint that it asks about)")
        }
    }
}

struct KeyGenerate: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "generate", abstract: "Print a new token for the token_file of a [[key]].",
        discussion: "The command needs no node. The token works once the settings declare it.")
    @Option(name: [.short, .customLong("output")], help: "The output format: table or json.")
    var output = OutputFormat.table

    func perform(_ terminal: Terminal) {
        let token = KeyToken.random()
        let json: JSON = [
            "schema": "posthouse.token/1", "id": .text(token.id), "token": .text(token.text),
        ]
        terminal.write(
            (self.output == .table ? token.text : String(decoding: json.bytes, as: UTF8.self))
                + "\n")
    }
}

struct KeyList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the API keys, without their secrets.")
    @OptionGroup var server: AdminOptions
    @Flag(help: "Include keys that were revoked in the last 30 days.") var all = false
    @Option(help: "List only this account's API keys.") var account: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var list = KeysDocument()
        list.keys = try api.client.keys(of: self.account).filter {
            self.all || $0.revoked == nil
        }
        api.show(document: list) { list in
            let titles = [
                "ID", "NAME", "ROLE", "STATE", "EXPIRES", "CREATED", "USED", "BY", "ACCOUNT",
            ]
            let hasNetworks = list.keys.contains { !$0.networks.isEmpty }
            let rows = list.keys.map { key in
                var cells: [String?] = [
                    key.id, key.name, key.role, key.state, key.expires ?? "never", key.created,
                    key.lastUsed, key.createdBy, key.accountCell,
                ]
                if hasNetworks {
                    cells.append(key.networks.isEmpty ? nil : key.networks.joined(separator: ","))
                }
                return cells
            }
            return Human.table(titles + (hasNetworks ? ["NETWORKS"] : []), rows: rows)
        }
    }
}

struct KeyUpdate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "update", abstract: "Change the networks from which an API key is accepted.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The API key's id, its token, or its name if the name is unique.")
    var key: String
    @Option(
        help: "Accept the API key only from this network, such as 192.0.2.0/24. Can be repeated.")
    var network: [String] = []
    @Flag(help: "Accept the API key from all networks.") var allNetworks = false

    func validate() throws {
        guard self.network.isEmpty == self.allNetworks else {
            throw ValidationError("Give either --network or --all-networks")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var path = KeyPath()
        path.id = try api.client.keyID(named: self.key)
        var change = KeyChange()
        change.networks = self.network.asNetworks
        if self.allNetworks { change.permitsAllNetworks = true }
        let answer = try api.callAndShow(API.updateKey, path, body: change) {
            let networks = $0.key.networks.joined(separator: ", ")
            let place = networks.isEmpty ? "from all networks" : "only from \(networks)"
            return Human.safe("\($0.key.id) (\($0.key.name)) works \(place)", limit: 2000) + "\n"
        }
        for node in answer.unconfirmed {
            api.terminal.tell(
                "\(Human.safe(node)) has not confirmed; if it runs, it uses the old networks until "
                    + "it reaches the cluster")
        }
    }
}

extension [String] {
    /// Returns the networks in the values of `--network`, or nil without that option.
    fileprivate var asNetworks: [String]? {
        self.isEmpty ? nil : self.flatMap { $0.split(separator: ",").map { String($0) } }
    }
}

struct KeyRevoke: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke", abstract: "Revoke an API key permanently on all nodes.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The API key's id, its token, or its name if the name is unique.")
    var key: String
    @Flag(help: "Do not ask for confirmation on a terminal.") var yes = false
    @Flag(
        inversion: .prefixedNo,
        help: """
            Treat the API key as stolen: hold its queued mail, and disable the webhooks that it \
            has created or redirected. By default, the command asks if it runs on a terminal.
            """)
    var hold: Bool?
    @Flag(
        help: """
            Also revoke all API keys that were created or declared with this key, directly or \
            indirectly, and disable the webhooks of all these keys.
            """)
    var createdKeys = false

    /// A key can create another key until its own revocation, so the search is repeated.
    private static let searchesMax = 10

    func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        var path = KeyPath()
        path.id = try client.keyID(named: self.key)
        // The list is read first, because a caller that revokes its own key loses access. A failed
        // listing prevents the revocation only with --created-keys, which depends on the list.
        let keys = self.createdKeys ? try client.keys() : (try? client.keys()) ?? []
        let created = keys.created(with: path.id)
        if self.createdKeys, let own = try client.call(API.showCaller).value.keyID,
            own == path.id || created.contains(where: { $0.id == own })
        {
            throw CommandFailure(
                .usage, "--created-keys would revoke the key that you are using; use another key")
        }
        if api.terminal.isInteractive, !self.yes {
            let more = self.createdKeys ? " and the keys created with it (\(created.count))" : ""
            try api.terminal.confirm("Revoke the key \(path.id)\(more)? This cannot be undone.")
        }
        var mail = KeyMail(keyID: path.id, client: client, terminal: api.terminal)
        let holds = self.hold ?? (api.terminal.isInteractive && !self.yes && mail.offerHold())
        // The first hold stops the mail before a caller that revokes its own key loses access.
        if holds { mail.holdBeforeRevocation() }
        var webhooks = KeyWebhooks(path: path, isStolen: holds || self.createdKeys, api: api)
        // The cluster forgets an ended key, but the keys that were created with it still name it.
        if self.createdKeys, !created.isEmpty, !keys.contains(where: { $0.id == path.id }) {
            api.terminal.tell(
                "\(path.id) itself is not revoked now: it has already ended, or it belongs to no "
                    + "account that your key manages")
        } else {
            try self.revoke(with: &webhooks, api)
        }
        var revoked: [String] = []
        if self.createdKeys {
            revoked = try self.revokeKeys(createdWith: path.id, api)
            // Until now, those keys could create webhooks and enable them.
            if !created.isEmpty || !revoked.isEmpty { webhooks.disableAgain(alsoOf: revoked) }
        } else {
            api.terminal.tell(remaining: created, createdWith: path.id)
        }
        api.terminal.tell(declared: keys.filter { $0.id == path.id || revoked.contains($0.id) })
        api.terminal.tell(untraceable: keys.untraceable(to: path.id))
        if holds { try mail.holdAfterRevocation() }
        for id in revoked {
            let other = KeyMail(keyID: id, client: client, terminal: api.terminal)
            guard self.hold != false else { break }
            api.terminal.tell("The mail of \(id):")
            if holds || api.terminal.isInteractive && !self.yes && other.offerHold() {
                try other.holdAfterRevocation()
            } else {
                api.terminal.tell("Not held. Next: posthouse queue list --user \(id)")
            }
        }
        try webhooks.finish()
    }

    private func revoke(with webhooks: inout KeyWebhooks, _ api: APISession) throws(CommandFailure)
    {
        let answer = try webhooks.revokeKey()
        for node in answer.unconfirmed {
            api.terminal.tell(
                "\(Human.safe(node)) has not confirmed; if it runs, it may accept the key until it "
                    + "reaches the cluster")
        }
        if answer.wasLastAdmin {
            api.terminal.tell(
                "No admin key is left. Root on a node can make one: "
                    + "posthouse key create NAME --role admin")
        }
    }

    /// Returns the ids of the keys that it has revoked.
    private func revokeKeys(createdWith id: String, _ api: APISession) throws(CommandFailure)
        -> [String]
    {
        let client = try api.client
        var revoked: [String] = []
        for _ in 0..<Self.searchesMax {
            let keys = try client.keys().created(with: id)
            if keys.isEmpty { return revoked }
            for key in keys {
                var path = KeyPath()
                path.id = key.id
                _ = try client.call(API.revokeKey, path)
                api.terminal.tell(Human.safe("also revoked \(key.id) (\(key.name))"))
                revoked.append(key.id)
            }
        }
        throw CommandFailure(.tryAgain, "further keys are still being created; repeat the command")
    }
}

extension AdminClient {
    /// Returns the id of the key with this id, token or name.
    fileprivate func keyID(named key: String) throws(CommandFailure) -> String {
        if let token = KeyToken(key) { return token.id }
        if KeyToken.isID(key) { return key }
        let ids = try self.keys().filter { $0.name == key && $0.revoked == nil }.map(\.id)
        guard let id = ids.first else {
            throw CommandFailure(
                .noSuchThing, "no key in use has this id or name; see posthouse key list --all")
        }
        guard ids.count == 1 else {
            let shown = Human.safe(ids.joined(separator: ", "), limit: 200)
            throw CommandFailure(.usage, "\(ids.count) keys have this name; give one id: \(shown)")
        }
        return Human.safe(id)
    }

    /// By name, and then by age.
    fileprivate func keys(of account: String? = nil) throws(CommandFailure) -> [KeyDocument] {
        var (keys, query) = ([KeyDocument](), KeysQuery())
        query.account = account
        try self.forEachPage(API.listKeys, query: query) { page in
            keys += page.keys
        }
        return keys.sorted { ($0.name, $0.created, $0.id) < ($1.name, $1.created, $1.id) }
    }
}

extension KeyCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Create an API key for Prometheus.", "key create prometheus --role metrics"),
        CommandExample(
            "Give a colleague read-only access.", "key create anna --role read --expires 90d"),
        CommandExample(
            "Allow an application to send mail.", "key create shop --role send --account shop"),
        CommandExample("Print a token for a key in the settings.", "key generate"),
        CommandExample("List the API keys.", "key list"),
        CommandExample("Limit an API key to a network.", "key update shop --network 192.0.2.0/24"),
        CommandExample("Revoke an API key.", "key revoke anna"),
        CommandExample(
            "Revoke a stolen API key, hold its mail, and disable its webhooks.",
            "key revoke shop --hold"),
    ]
}

extension KeysQuery: PagedQuery {}
extension KeysDocument: PagedDocument {}

extension KeyDocument {
    fileprivate var accountCell: String {
        let notes = [self.isTest ? "test" : nil, self.stream].compactMap { $0 }
        return (self.account ?? "-") + (notes.isEmpty ? "" : " (\(notes.joined(separator: ", ")))")
    }
}
