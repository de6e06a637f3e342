// History.swift - the table `[history]` and the tables `[[webhook]]`.

package import Primitives

extension Settings {
    package struct History: SettingsTable {
        package var enabled = true
        package var scrubWithin = Duration.seconds(86_400)
        package var keep = Duration.seconds(7 * 86_400)
        package var bytes = 10_000_000_000
        package var subjects = false
        /// Zero: content is not kept.
        package var keepContent = Duration.zero
        package var contentBytes = 10_000_000_000
        package init() {}
    }

    package struct Webhook: SettingsTable {
        /// The limit holds for the operator, and for each account.
        package static let countMax = 16

        /// Never empty once the settings are checked.
        package var name = ""
        /// The table states no name, so `name` changes with the URL.
        package var isUnnamed = false
        /// If the account is empty, the webhook is the operator's.
        package var account = ""
        /// The table states that it has no account on purpose.
        package var isForAllMail = false
        package var url = WebURL()
        package var secretFile = ""
        /// One for each line of `secretFile`.
        package var secrets: [[UInt8]] = []
        /// Words for `EventKind.selected(by:)`, in lower case and with `_`. Empty: all.
        package var events: [String] = []
        package var tags: [String] = []
        package var lists: [String] = []
        package var streams: [String] = []
        package var domains: [String] = []
        package var format = WebhookFormat.posthouse
        /// Event ids.
        package var skip: [String] = []
        package var batch = 500
        package var timeout = Duration.seconds(15)
        /// "": the system's authorities.
        package var ca = ""
        package init() {}

        /// The table selects hard bounces only by the word `bounced`.
        package var impliesHardBounces: Bool {
            self.events.contains(EventKind.bounced.label)
                && !self.events.contains { EventKind.selected(by: $0) == [.returned] }
        }

        /// The table names no account, and does not ask for all mail either.
        package var lacksAccount: Bool { self.account.isEmpty && !self.isForAllMail }

        /// Unique among all owners' webhooks.
        package var qualifiedName: String { Self.qualified(self.name, of: self.account) }

        package static func qualified(_ name: String, of account: String) -> String {
            account.isEmpty ? name : "\(account)/\(name)"
        }
    }
}

/// An http or https URL without a fragment (RFC 9110 §4.2).
package struct WebURL: Hashable, Sendable, CustomStringConvertible {
    package var isSecure = true
    package var server = Endpoint(host: "", port: 443)
    /// With the query.
    package var path = "/"
    /// What stood before the `@`, with its % escapes. `description` leaves it out.
    package private(set) var userInfo: String?

    init() {}

    package init?(_ text: String, allowsUser: Bool = false) {
        self.isSecure = text.lowercased().hasPrefix("https://")
        guard self.isSecure || text.lowercased().hasPrefix("http://"), text.utf8.count <= 2000,
            text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "#") })
        else { return nil }
        let rest = text.dropFirst(self.isSecure ? 8 : 7)
        var authority = rest.prefix { $0 != "/" && $0 != "?" }
        if allowsUser, let at = authority.lastIndex(of: "@") {
            self.userInfo = String(authority[..<at])
            authority = authority[at...].dropFirst()
        }
        guard let server = Syntax.server(authority, defaultPort: self.isSecure ? 443 : 80),
            server.port > 0
        else { return nil }
        let path = rest[authority.endIndex...]
        self.server = server
        self.path = path.hasPrefix("/") ? String(path) : "/" + path
    }

    package var description: String { self.origin + self.path }
}

extension Catalogue {
    static let history = Section<Settings.History>(
        name: "history", storage: .one(\.history),
        text: "The history records what happened to each recipient; see "
            + "Docs/Guides/Troubleshooting.md#did-my-message-arrive.",
        keys: [
            Key("enabled", .flag, \.enabled, "Whether this node stores events.").needsRestart
                .perNode,
            Key(
                "keep", .duration("1s", to: "3650d"), \.keep,
                "How long events are retained."),
            Key(
                "scrub_within", .duration("2s", to: "1d"), \.scrubWithin,
                "Delivered and erased content is removed from the data directory within this "
                    + "time. Files with such content are rewritten twice per period; see "
                    + "Docs/Guides/PersonalData.md."
            ),
            Key(
                "size", .size(100_000...1_000_000_000_000), \.bytes,
                "The maximum disk space for events. At the limit, the oldest events are deleted "
                    + "early."
            ).perNode,
            Key(
                "subjects", .flag, \.subjects,
                "Whether the subjects of new messages are recorded. Viewing and searching "
                    + "subjects requires the permission to read content."
            ),
            Key(
                "keep_content", .duration("0s", to: "3650d"), \.keepContent,
                "How long a message's content is retained after the message has left the queue. "
                    + "0s disables retention, and deletes the content that is retained already."
            ),
            Key(
                "content_size", .size(10_000...100_000_000_000_000), \.contentBytes,
                "The maximum size of all retained content, counting one compressed copy. At the "
                    + "limit, the oldest content of the accounts that use the most space is "
                    + "deleted."
            ),
        ])

    static let webhook = Section<Settings.Webhook>(
        name: "webhook", storage: .many(\.webhooks), identity: ["name", "account"],
        check: { $0.webhooks(&$1) },
        text: "An HTTP endpoint that receives events; see Docs/Guides/Webhooks.md.",
        keys: webhookKeys + webhookSelectionKeys, synonyms: ["secret": "secret_file"])

    private static var webhookSelectionKeys: [Key<Settings.Webhook>] {
        func list(_ name: String, like example: String) -> Kind<[String]> {
            .list(of: .plain(name, like: "\"\(example)\""), name: "list of \(name)s")
        }
        return [
            Key(
                "account", .throttleName(), \.account,
                "The account whose events are sent. Once there is a customer, a new webhook needs "
                    + "either this key or all_mail."
            ).shown(as: "\"shop\""),
            Key(
                "all_mail", .flag, \.isForAllMail,
                "Whether the events of all mail are sent, including those of every customer."
            ).since(.v8),
            Key(
                "tags", list("tag", like: "order"), \.tags,
                "Selects mail with one of these tags, each NAME or NAME=VALUE."),
            Key(
                "lists", list("name", like: "news"), \.lists,
                "Selects mail for one of these mailing lists."),
            Key(
                "streams", list("stream", like: "bulk"), \.streams,
                "Selects mail in one of these streams: transactional, bulk or test."),
            Key(
                "domains", list("domain", like: "shop.example"), \.domains,
                "Selects mail whose envelope sender is in or below one of these domains."),
        ]
    }

    private static var webhookKeys: [Key<Settings.Webhook>] {
        let example = "\"https://app.example/hooks/mail\""
        let url = Kind<WebURL>.text(
            "URL", like: example, rule: "an http or https URL without spaces or #",
            { WebURL($0, allowsUser: true) })
        let format = Kind<WebhookFormat>.text(
            "format", like: "\"ses\"", rule: WebhookFormat.rule,
            { WebhookFormat(rawValue: $0.lowercased()) }, print: { $0.rawValue })
        let eventID = Kind<String>.plain("event id", like: "\"35C9Z5CRTZPD5.4.3-1.0.returned\"")
        let event = Kind<String>.text(
            "event", like: "\"delivered\"", rule: "one of \(EventKind.labels)",
            { word in
                let plain = String(word.lowercased().map { "- ".contains($0) ? "_" : $0 })
                return EventKind.selected(by: word) == nil ? nil : plain
            })
        let name = Kind<String>.text(
            "name", like: "\"shop\"",
            rule: "a name of at most 63 letters, digits, dots and hyphens",
            { text in
                let isPlain = text.allSatisfy {
                    $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
                }
                return isPlain && text.count <= 63 ? text : nil
            })
        return [
            Key(
                "url", url, \.url, required: example,
                "The URL to which events are posted. For Basic authentication, write "
                    + "USER:PASSWORD@ before the host."
            ).secret,
            Key(
                "secret_file", .file, \.secretFile, required: "\"/etc/posthouse/webhook.secret\"",
                "A file with the signing secret, which is whsec_ followed by 24 to 64 bytes in "
                    + "base64. If a second line has another secret, requests carry two "
                    + "signatures."),
            Key(
                "events", .list(of: event, limit: 100, name: "list of events"), \.events,
                "The event types to send. If empty, the format's default types are sent. "
                    + "`bounced` includes `returned`; `late_bounce` does not."
            ).since(.v8, "hard_bounce or late_bounce") { webhook, _ in
                webhook.events.contains { EventKind(label: $0) == nil }
            },
            Key(
                "format", format, \.format,
                "The request format: posthouse, ses or postmark."
            ),
            Key(
                "skip", .list(of: eventID, limit: 100, name: "list of event ids"), \.skip,
                "Individual events to skip because the endpoint rejects them."
            ),
            Key(
                "name", name, \.name,
                "The webhook's name in logs and metrics, unique within its account. A webhook "
                    + "with a new name starts without the waiting events. If empty, the name is "
                    + "derived from the URL."
            ).since(.v8, "that another owner's webhook has too") { webhook, settings in
                settings.webhooks.count { $0.name == webhook.name } > 1
            },
            Key(
                "batch", .integer(1...500), \.batch,
                "The maximum number of events per request."),
            Key(
                "timeout", .duration("100ms", to: "5m"), \.timeout,
                "The maximum time from connecting until the response header is complete."),
            Key(
                "ca", .file, \.ca,
                "The CA that verifies the endpoint's certificate. If empty, the system's CAs are "
                    + "used."),
        ]
    }
}

extension Check {
    mutating func webhooks(_ settings: inout Settings) {
        let count = Dictionary(grouping: settings.webhooks, by: \.account).values.map(\.count).max()
        if let count, count > Settings.Webhook.countMax {
            self.fault(
                "webhook",
                "\(count) webhooks of one owner, \(Settings.Webhook.countMax) are allowed",
                "leave some out")
        }
        if !settings.webhooks.isEmpty, !settings.history.enabled {
            self.fault(
                "history.enabled", "webhooks need the history", "enable it, or remove [[webhook]]")
        }
        var names: Set<String> = []
        for index in settings.webhooks.indices {
            let path = "webhook[\(index)]"
            self.webhook(&settings.webhooks[index], path)
            let name = settings.webhooks[index].qualifiedName
            if !names.insert(name).inserted {
                self.fault(
                    "\(path).url", "two webhooks are named \(name)", "give each a name of its own")
            }
        }
    }

    private mutating func webhook(_ webhook: inout Settings.Webhook, _ path: String) {
        if webhook.name.isEmpty {
            // The path may hold a token, so it is not shown.
            var hash = StableHash()
            hash.add(webhook.account + webhook.url.description)
            webhook.isUnnamed = true
            webhook.name = "\(webhook.url.server.host.prefix(50))-\(Base32.text(hash.value >> 34))"
        }
        if webhook.isForAllMail, !webhook.account.isEmpty {
            self.fault("\(path).all_mail", "account and all_mail both given", "remove one")
        }
        let kinds = webhook.events.flatMap { EventKind.selected(by: $0) ?? [] }
        if let objection = webhook.format.objection(to: kinds) {
            self.fault("\(path).events", objection, "leave it out")
        }
        if !webhook.ca.isEmpty { self.pem(webhook.ca, "\(path).ca", holds: "CERTIFICATE") }
        webhook.secrets = self.signingSecrets(in: webhook.secretFile, path)
    }

    /// Reads the `secret_file` of the table at `path`.
    mutating func signingSecrets(in file: String, _ path: String) -> [[UInt8]] {
        self.files.noteSecret(file)
        guard let text = self.text(file, "\(path).secret_file") else { return [] }
        let lines = SavedText.words(of: text)
        let secrets: [[UInt8]] = lines.compactMap { line in
            Base64.decode(line.dropFirst(line.hasPrefix("whsec_") ? 6 : 0).utf8)
        }
        if !(1...2).contains(lines.count) || secrets.count < lines.count
            || secrets.contains(where: { !(24...64).contains($0.count) })
        {
            self.fault(
                "\(path).secret_file",
                "\(file) must hold one or two secrets of 24 to 64 bytes in base64",
                "make one with: echo whsec_$(openssl rand -base64 32)")
        }
        return secrets
    }
}

extension Warnings {
    /// Not a fault, since only a node knows whether the webhook is older than the first customer.
    mutating func webhooks() {
        guard self.settings.declaresCustomers else { return }
        for (index, webhook) in self.settings.webhooks.enumerated() where webhook.lacksAccount {
            self.warn(
                "webhook[\(index)]",
                "the webhook \(webhook.name) has no account, so it gets all customers' events if "
                    + "it exists already, and is refused if it is new",
                "add account, or all_mail = true")
        }
    }
}
