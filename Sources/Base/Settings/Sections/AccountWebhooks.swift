// AccountWebhooks.swift - the table `[account_webhooks]`.

package import Primitives

extension Settings {
    package struct AccountWebhooks: Hashable, Sendable {
        package var allow: [AddressRange] = []
        package var deny: [AddressRange] = []
        package var allowsPlainHTTP = false
        package var timeout = Duration.seconds(15)
        package init() {}
    }
}

extension Catalogue {
    static let accountWebhooks = Section<Settings.AccountWebhooks>(
        name: "account_webhooks", isArray: false,
        text: "Restricts the addresses to which accounts' webhooks may connect; see "
            + "Docs/Guides/Webhooks.md. Use the same values on all nodes.",
        keys: accountWebhookKeys(Settings.AccountWebhooks()))

    private static func accountWebhookKeys(
        _ initial: Settings.AccountWebhooks
    ) -> [Key<Settings.AccountWebhooks>] {
        let ranges = Kind<[AddressRange]>.list(of: .range, limit: 1000, name: "list of ranges")
        return [
            Key(
                "allow", ranges, \.allow, of: initial, example: "[\"10.0.5.0/24\"]",
                effect: .reload,
                "Non-public addresses to which any account's webhooks may connect, even over "
                    + "plain HTTP."),
            Key(
                "deny", ranges, \.deny, of: initial, example: "[\"203.0.113.0/24\"]",
                effect: .reload,
                "Addresses to which no account's webhooks may connect, such as your own public "
                    + "addresses. This list takes precedence over `allow`."),
            Key(
                "plain_http", .flag, \.allowsPlainHTTP, of: initial, effect: .reload,
                "Allows plain HTTP to public addresses too."),
            Key(
                "timeout", .duration(.milliseconds(100) ... .seconds(60)), \.timeout, of: initial,
                effect: .reload,
                "The maximum time from connecting until the response header is complete."),
        ]
    }
}
