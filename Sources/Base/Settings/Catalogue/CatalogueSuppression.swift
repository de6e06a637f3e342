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
        text: "Addresses that get no mail; see Docs/Guides/Suppression.md. The "
            + "leader's values count.",
        keys: suppressionKeys(Settings.Suppression()).map(\.ofLeader))

    private static func suppressionKeys(
        _ initial: Settings.Suppression
    ) -> [Key<Settings.Suppression>] {
        [
            Key(
                "enabled", .flag, \.enabled, of: initial, effect: .reload,
                "Refuse recipients that are on the suppression list."),
            Key(
                "automatic", .flag, \.automatic, of: initial, effect: .reload,
                "Add an address when it has been refused twice as unknown or closed."),
            Key(
                "interval", .duration(.seconds(1) ... .seconds(30 * 86_400)), \.interval,
                of: initial, effect: .reload, "The least time between those two refusals."),
            Key(
                "expire_after", .duration(.zero ... .seconds(3650 * 86_400)), \.expireAfter,
                of: initial, effect: .reload,
                "Entries that refusals add from now on end after this time. 0s: only those for "
                    + "closed mailboxes and domains without mail end."),
        ]
    }
}
