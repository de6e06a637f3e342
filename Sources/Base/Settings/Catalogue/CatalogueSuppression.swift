// CatalogueSuppression.swift - the table `[suppression]`.

extension Settings {
    package struct Suppression: SettingsTable {
        package var enabled = false
        package var automatic = true
        package var interval = Duration.seconds(86_400)
        /// Zero: never.
        package var expireAfter = Duration.zero
        package init() {}
    }
}

extension Catalogue {
    static let suppression = Section<Settings.Suppression>(
        name: "suppression", storage: .one(\.suppression),
        text: "The list of addresses to which no mail is sent; see Docs/Guides/Suppression.md.",
        keys: suppressionKeys)

    private static var suppressionKeys: [Key<Settings.Suppression>] {
        [
            Key(
                "enabled", .flag, \.enabled,
                "Rejects recipients that are on the suppression list."),
            Key(
                "automatic", .flag, \.automatic,
                "Adds an address to the list after it has been rejected twice as unknown or "
                    + "closed."),
            Key(
                "interval", .duration("1s", to: "30d"), \.interval,
                "The minimum time between the two rejections that add an address."),
            Key(
                "expire_after", .duration("0s", to: "3650d"), \.expireAfter,
                "How long new automatic entries stay on the list. With 0s, entries expire only "
                    + "for closed mailboxes and for domains that do not accept mail."
            ),
        ]
    }
}
