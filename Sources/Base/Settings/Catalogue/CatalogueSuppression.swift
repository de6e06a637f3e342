// CatalogueSuppression.swift - the table `[suppression]`.

extension Settings {
    package struct Suppression: Hashable, Sendable {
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
        name: "suppression", isArray: false,
        text: "The list of addresses to which no mail is sent; see Docs/Guides/Suppression.md. "
            + "The leader's values apply.",
        keys: suppressionKeys(Settings.Suppression()).map(\.ofLeader))

    private static func suppressionKeys(
        _ initial: Settings.Suppression
    ) -> [Key<Settings.Suppression>] {
        [
            Key(
                "enabled", .flag, \.enabled, of: initial, effect: .reload,
                "Rejects recipients that are on the suppression list."),
            Key(
                "automatic", .flag, \.automatic, of: initial, effect: .reload,
                "Adds an address to the list after it has been rejected twice as unknown or "
                    + "closed."),
            Key(
                "interval", .duration(.seconds(1) ... .seconds(30 * 86_400)), \.interval,
                of: initial, effect: .reload,
                "The minimum time between the two rejections that add an address."),
            Key(
                "expire_after", .duration(.zero ... .seconds(3650 * 86_400)), \.expireAfter,
                of: initial, effect: .reload,
                "How long new automatic entries stay on the list. With 0s, entries expire only "
                    + "for closed mailboxes and for domains that do not accept mail."),
        ]
    }
}
