// ProviderSettings.swift - the tables `[[provider]]` and `[[provider.on]]`: their values and keys.
//
// See       Docs/Guides/Throttling.md#throttling; ProviderChecks; the target Throttle, which has
//           the built-in providers.

import Primitives

extension Settings {
    /// Nil and empty values leave the built-in or default value in force.
    package struct Provider: SettingsTable {
        /// The name of the table whose rules apply at all providers.
        package static let allName = "*"
        /// Rules of one table.
        package static let rulesMax = 200
        package static let builtInNames = [
            "google", "outlook", "microsoft365", "yahoo", "yahoo-japan", "apple", "comcast", "gmx",
            "mail.com", "t-online", "orange", "laposte", "mail.ru", "yandex", "qq", "netease",
            "mimecast", "barracuda", "proofpoint", "kpn", "netvigator", "microsoft365-smtp",
        ]
        /// Other names by which people know the built-in providers.
        package static let aliases = MailCondition.providerAliases

        package var name = ""
        package var mx: [String] = []
        package var domains: [String] = []
        package var connections: Int?
        package var messagesPerConnection: Int?
        package var rate: Rate?
        /// Words of `Settings.hideableExtensions`.
        package var hiddenExtensions: [String] = []
        /// First match wins.
        package var rules: [ReplyRule] = []
        package init() {}
    }

    /// The rate of each provider that has none of its own.
    package var defaultRate: Rate? { self.providers.first { $0.name == Provider.allName }?.rate }

    package struct ReplyRule: SettingsTable {
        /// The labels of SMTP's `ReplyClass` and `ReplyScope`.
        package static let classes = [
            "unknown", "bad_mailbox", "inactive_mailbox", "mailbox_full", "bad_domain",
            "message_too_large", "spam_content", "policy_auth", "reputation_block", "rate_limited",
            "greylisted", "temporary", "relay_denied", "loop", "protocol", "tls_required",
        ]
        package static let scopes = [
            "recipient", "organisation", "message", "sender_domain", "source", "site",
        ]

        package var reply = ReplyPattern("")
        package var reaction = Reaction.nothing
        /// Nil: what the built-in rules say.
        package var replyClass: String?
        package var scope: String?
        package init() {}
    }

    package enum Reaction: Hashable, Sendable, CustomStringConvertible {
        case nothing, alert, slower, fewerConnections, fewerMessages
        case `defer`(Duration?)
        case pause(Duration)

        static let waits = Duration.seconds(1)...Duration.seconds(7 * 86_400)

        init?(_ text: String) {
            let words = text.lowercased().split { " -_".contains($0) }
            let wait = Rate.span(words.dropFirst().filter { $0 != "for" }.joined()[...])
            switch (words.first, wait) {
            case ("pause", let wait?) where Self.waits.contains(wait): self = .pause(wait)
            case ("defer", let wait?) where Self.waits.contains(wait): self = .defer(wait)
            case _:
                let plain: [Self] = [
                    .nothing, .alert, .slower, .fewerConnections, .fewerMessages, .defer(nil),
                ]
                let name = words.joined(separator: "-")
                guard let found = plain.first(where: { $0.description == name }) else { return nil }
                self = found
            }
        }

        package var description: String {
            switch self {
            case .nothing: "nothing"
            case .alert: "alert"
            case .slower: "slower"
            case .fewerConnections: "fewer-connections"
            case .fewerMessages: "fewer-messages"
            case .defer(let wait): wait.map { "defer \(Quantity.print($0))" } ?? "defer"
            case .pause(let wait): "pause \(Quantity.print(wait))"
            }
        }
    }
}

extension Catalogue {
    static let provider = Section<Settings.Provider>(
        name: "provider", storage: .many(\.providers), identity: ["name"],
        check: { $0.providers(&$1.providers) },
        text: "A provider is a group of recipient domains that share limits; see "
            + "Docs/Guides/Throttling.md#throttling. If the name is that of a built-in "
            + "provider, the table changes only the values that it specifies. Limits apply to "
            + "each address of a pool. Without a pool, each public address has its own limits, but "
            + "if you set `connections` or `rate`, the limits apply to the whole cluster.",
        keys: providerKeys,
        synonyms: [
            "hosts": "mx", "max_connections": "connections", "connection_limit": "connections",
            "max_message_rate": "rate", "rule": "on", "rules": "on",
        ], nested: Nesting(providerRule, \.rules, limit: (Settings.Provider.rulesMax, "rules")))

    static let providerRule = Section<Settings.ReplyRule>(
        name: "provider.on", storage: Storage(tables: { $0.providers.flatMap(\.rules) }),
        text: "A rule for handling a 4xx or 5xx reply from the preceding [[provider]]. The first "
            + "matching rule applies. The provider's own rules are tried first, then the rules "
            + "of the provider \"*\", and then the built-in rules. Test a reply with posthouse "
            + "provider test.",
        keys: providerRuleKeys,
        synonyms: ["action": "do", "match": "reply", "pattern": "reply", "regex": "reply"])

    private static var providerKeys: [Key<Settings.Provider>] {
        let patterns = Kind.domains(allowAll: false)
        return [
            Key(
                "name", .throttleName(allowAll: true), \.name, required: "\"yahoo\"",
                "The provider's name in commands, logs and metrics. The name \"*\" defines rules "
                    + "for all providers."),
            Key(
                "mx", patterns, \.mx,
                "A domain belongs to the provider if its most preferred MX host matches one of "
                    + "these patterns, such as \"*.yahoodns.net\". The patterns also match the "
                    + "host of a route."),
            Key(
                "domains", patterns, \.domains,
                "Domains that belong to the provider regardless of their MX hosts."),
            Key(
                "connections", .integerOrAuto(1...10_000), \.connections,
                "Maximum concurrent connections."),
            Key(
                "messages_per_connection", .integerOrAuto(1...100_000), \.messagesPerConnection,
                "Maximum messages per connection."),
            Key(
                "rate", .optional(.rate), \.rate,
                "The maximum message rate, such as \"600/m\". The units are s, m, h and d. The "
                    + "rate of the provider \"*\" applies to each provider that has no rate of "
                    + "its own."
            ),
            Key(
                "hide_extensions", .hiddenExtensions, \.hiddenExtensions,
                "EHLO keywords and AUTH mechanisms that are not used, even if the provider's "
                    + "hosts offer them. The list of the provider \"*\" applies to all next "
                    + "hops. STARTTLS is still used where TLS is required."
            ),
        ]
    }

    private static var providerRuleKeys: [Key<Settings.ReplyRule>] {
        let forms =
            "\"slower\", \"fewer-connections\", \"fewer-messages\", \"pause 2h\", \"defer\", "
            + "\"defer 15m\", \"alert\" or \"nothing\""
        let reaction = Kind<Settings.Reaction>.text(
            "reaction", like: "\(forms); times are 1s … 7d", rule: "a reaction",
            { Settings.Reaction($0) })
        return [
            Key(
                "reply", .replyPattern, \.reply, required: "\"[TSS04]\"",
                "The text to find in the reply, which may include the codes. Case and line "
                    + "breaks are ignored."),
            Key(
                "do", reaction, \.reaction, required: "\"pause 2h\"",
                "One of \(forms). \"alert\" raises an alert in addition to the built-in action. "
                    + "With \"nothing\", a 4xx reply defers the mail and a 5xx reply bounces "
                    + "it. The other actions defer the mail even after a 5xx reply."),
            Key(
                "class", .optional(.label("class", Settings.ReplyRule.classes)), \.replyClass,
                "The classification of the reply, such as \"rate_limited\". If empty, the "
                    + "built-in rules classify the reply."),
            Key(
                "scope", .optional(.label("scope", Settings.ReplyRule.scopes)), \.scope,
                "What the reply applies to: recipient, organisation, message, sender_domain, "
                    + "source or provider. If empty, the scope is derived from the reply and "
                    + "the action."),
        ]
    }
}

extension Kind where Value == String {
    /// The name of a provider, pool or account. It is converted to lower case.
    static func throttleName(allowAll: Bool = false) -> Kind {
        .text(
            "name", like: "\"main\"", rule: "a name (1 … 63 of a-z, 0-9, \"-\", \"_\", \".\")",
            { Syntax.isName($0) || allowAll && $0 == "*" ? $0.lowercased() : nil })
    }

    /// The scope "provider" is stored as "site"; see `StoredNames`.
    fileprivate static func label(_ name: String, _ labels: [String]) -> Kind {
        let choices: String = labels.map { StoredNames.current($0) }.joined(separator: ", ")
        let listed = Kind<String>.text(
            name, like: "\"\(labels[1])\"", rule: "a \(name)",
            { text in
                let label = text.lowercased().replacing("organization", with: "organisation")
                    .split { " -_".contains($0) }.joined(separator: "_")
                return labels.first { StoredNames.current($0) == label }
            }
        ).advising("choose from \(choices)")
        var kind = listed
        kind.parse = { node throws(ValueFault) in
            if case .text(let text) = node, labels.contains(text),
                let remedy = StoredNames.remedy(for: text)
            {
                throw ValueFault(what: "\"\(text)\" is not a \(name)", remedy: remedy)
            }
            return try listed.parse(node)
        }
        return kind
    }
}
