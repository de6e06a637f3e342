// AliasSettings.swift - the tables `[[alias]]` and `[[copy]]`: their keys.
//
// See       AliasChecks; Docs/Guides/Aliases.md.

extension Settings {
    /// As it is written. `Settings.aliasTable` has the rules of all tables and their files.
    package struct Alias: SettingsTable {
        package var match: [AddressPattern] = []
        package var to: [AddressTemplate] = []
        package var discards = false
        /// Replaces the three above; "": none.
        package var file = ""
        /// Replaces the four above.
        package var table: String?
        /// Where the file's names apply; empty: at the host name and the default domain.
        package var domains: [String] = []
        package var keepsTag = false
        package var allowsOutside = false
        package var rewritesFrom = false
        package init() {}
    }

    package struct Copy: SettingsTable {
        package static let addressesMax = 10

        package var bcc: [AddressTemplate] = []
        /// At most one of the two is stated.
        package var from = PatternList<AddressPattern>()
        package var to = PatternList<AddressPattern>()
        /// The table's file and line.
        package var place = ""
        package init() {}
    }
}

extension Catalogue {
    static let alias = Section<Settings.Alias>(
        name: "alias", storage: .many(\.aliases), conditions: ["match", "file", "table"],
        check: { $0.aliases(&$1) },
        text: "Redirects a recipient's mail to other addresses, regardless of the submission "
            + "method; see Docs/Guides/Aliases.md. An alias changes only "
            + "the envelope, and never permits relaying. The first matching alias applies, and "
            + "its targets are expanded recursively.",
        keys: aliasKeys,
        synonyms: ["from": "match", "recipient": "match", "target": "to", "drop": "discard"])

    private static var aliasKeys: [Key<Settings.Alias>] {
        let example = "\"info@example.com\""
        return [
            Key(
                "match",
                .oneOrList(
                    of: .pattern(like: example), limit: listLimit,
                    name: "address pattern, or a list of them"),
                \.match,
                "The recipients to redirect; see Docs/Guides/Rules.md#patterns. \"*@*\" "
                    + "matches all recipients."
            ).shown(as: example),
            Key(
                "to", .targets(limit: PatternLimit.entries), \.to,
                "The target addresses. \"*\" stands for the original local part or domain, and "
                    + "$1 for the first group of a regular expression."
            ).shown(as: "[\"ann@example.com\"]"),
            Key(
                "discard", .flag, \.discards,
                "Accepts the mail and discards it. Use this key instead of `to`."),
            Key(
                "file", .file, \.file,
                "A file in the format of /etc/aliases, instead of `match` and `to`."),
            Key<Settings.Alias>.table(
                "table", \.table,
                "A lookup table in the format of Postfix's virtual table, instead of `match` and "
                    + "`to`."),
            Key(
                "domains", .list(of: .host, limit: 100, name: "list of domains"), \.domains,
                "The domains in which the file's unqualified names apply. If empty, they apply "
                    + "in node.hostname and relay.default_domain."),
            Key(
                "keep_tag", .flag, \.keepsTag,
                "Preserves the address extension. If info is an alias for ann, mail for "
                    + "info+news goes to ann+news."),
            Key(
                "allow_outside", .flag, \.allowsOutside,
                "Allows incoming mail to be forwarded to domains that are listed neither in "
                    + "relay.domains nor in a route. Otherwise, such mail is rejected unless "
                    + "the client may relay."),
            Key(
                "rewrite_from", .flag, \.rewritesFrom,
                "Replaces the From field for external targets if a filter reports that the "
                    + "message has passed DMARC, and forwarding would make DMARC fail."
            ),
        ]
    }

    static let copy = Section<Settings.Copy>(
        name: "copy", storage: .many(\.copies), conditions: ["from", "from_file", "to", "to_file"],
        check: { $0.copies(&$1.copies) },
        text: "Sends a blind copy to an archive. For each message, these tables apply: the first "
            + "that matches the sender, the first that matches each recipient, and all that have "
            + "neither `from` nor `to`.",
        keys: copyKeys, synonyms: ["match": "to", "archive": "bcc"])

    private static var copyKeys: [Key<Settings.Copy>] {
        let bcc = Key<Settings.Copy>(
            "bcc", .targets(limit: Settings.Copy.addressesMax), \.bcc,
            required: "[\"archive@example.com\"]",
            "The address that receives one copy of each message. The sender is not notified if "
                + "the copy cannot be delivered.")
        let example = "\"*@example.com\""
        let from = Key.patterns(
            "from", \Settings.Copy.from, example: example,
            "Matches the sender after [[rewrite]] has been applied.")
        let to = Key.patterns(
            "to", \Settings.Copy.to, example: example,
            "Matches the recipient before [[alias]] is applied.")
        return [bcc] + from + to
    }
}
