// AccountWebhooks.swift - the table `[account_webhooks]`.

package import Primitives

extension Settings {
    package struct AccountWebhooks: SettingsTable {
        package var allow: [AddressRange] = []
        package var deny: [AddressRange] = []
        package var allowsPlainHTTP = false
        package var timeout = Duration.seconds(15)
        package init() {}
    }
}

extension Catalogue {
    static let accountWebhooks = Section<Settings.AccountWebhooks>(
        name: "account_webhooks", storage: .one(\.accountWebhooks),
        text: "Restricts the addresses to which accounts' webhooks may connect; see "
            + "Docs/Guides/Webhooks.md.",
        keys: accountWebhookKeys)

    private static var accountWebhookKeys: [Key<Settings.AccountWebhooks>] {
        let ranges = Kind<[AddressRange]>.list(of: .range, limit: 1000, name: "list of ranges")
        return [
            Key(
                "allow", ranges, \.allow,
                "Non-public addresses to which any account's webhooks may connect, even over "
                    + "plain HTTP."),
            Key(
                "deny", ranges, \.deny,
                "Addresses to which no account's webhooks may connect, such as your own public "
                    + "addresses. This list takes precedence over `allow`."
            ).adding(to: \.deny),
            Key(
                "plain_http", .flag, \.allowsPlainHTTP,
                "Allows plain HTTP to public addresses too."),
            Key(
                "timeout", .duration("100ms", to: "1m"), \.timeout,
                "The maximum time from connecting until the response header is complete."),
        ]
    }
}
