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
        text: "What the webhooks of accounts may reach; see Docs/Guides/Webhooks.md. Use the same "
            + "values on all nodes.",
        keys: accountWebhookKeys(Settings.AccountWebhooks()))

    private static func accountWebhookKeys(
        _ initial: Settings.AccountWebhooks
    ) -> [Key<Settings.AccountWebhooks>] {
        let ranges = Kind<[AddressRange]>.list(of: .range, limit: 1000, name: "list of ranges")
        return [
            Key(
                "allow", ranges, \.allow, of: initial, example: "[\"10.0.5.0/24\"]",
                effect: .reload,
                "Addresses that every account may reach although they are not public, also by "
                    + "plain http."),
            Key(
                "deny", ranges, \.deny, of: initial, example: "[\"203.0.113.0/24\"]",
                effect: .reload,
                "Addresses that no account may reach, such as your own public ones. It wins over "
                    + "`allow`."),
            Key(
                "plain_http", .flag, \.allowsPlainHTTP, of: initial, effect: .reload,
                "Allow http to public addresses too."),
            Key(
                "timeout", .duration(.milliseconds(100) ... .seconds(60)), \.timeout, of: initial,
                effect: .reload, "Time from connecting to the end of the answer's header."),
        ]
    }
}
