// DeclaredWebhooks.swift - adds the values of each `[[webhook]]` to its row.
//
// The URL and the secrets of a `[[webhook]]` are sealed in the settings, and need no second copy.
// So its row stores only what the settings cannot say, such as its state and its skipped events.
// `resolved` adds the declared values whenever the row is used. For example, a corrected URL
// applies as soon as the leader has the new settings, and the row keeps its position.
//
// See       WebhookDeclarations, which writes the rows; Docs/Internals/History.md#webhooks.

import API
import MailQueue
import Networking
import Primitives
import QueueModel
import Settings
import Tables

final class DeclaredWebhooks: Sendable {
    struct Entry: Sendable {
        let settings: Settings.Webhook
        /// Such as `webhook[3]`.
        let path: String
        let filter: WebhookFilter
        /// When this node has first seen the declaration.
        let declaredAt: WallTime

        /// The slot is above those of commands, and the same in every cluster.
        private var slot: Int {
            var hash = StableHash()
            hash.add("\(self.settings.account)/\(self.settings.name)")
            return Int(hash.value >> 4 | 1 << 60)
        }

        var key: RowKey { AccountWebhook.key(self.settings.account, slot: self.slot) }

        /// A webhook from before `FeatureLevel.allBounces` keeps exactly its events.
        func omitsHardBounces(of row: AccountWebhook) -> Bool {
            self.settings.impliesHardBounces && row.declaration?.hasAllBounces == false
        }

        var newRow: AccountWebhook {
            var row = AccountWebhook(
                account: self.settings.account, slot: self.slot,
                id: "wh_" + Base32.text(UInt64(self.slot)), createdAt: self.declaredAt,
                secret: Sealed(dataKey: 0, bytes: []))
            row.declaration = WebhookDeclaration(name: self.settings.name)
            return row
        }
    }

    /// The settings are nil until the node has loaded them.
    let settings: Settings?
    let entries: [Entry]
    /// By the qualified name. Never iterated.
    private let byName: [String: Entry]

    init(_ settings: Settings?, after earlier: DeclaredWebhooks? = nil) {
        var entries: [Entry] = []
        for (index, webhook) in (settings?.webhooks ?? []).enumerated() {
            // `WebhookDeclarations.faults` reports a faulty filter.
            guard let filter = try? Self.filter(of: webhook) else { continue }
            let time = earlier?.byName[webhook.qualifiedName]?.declaredAt ?? SystemClock.wallTime()
            entries.append(
                Entry(
                    settings: webhook, path: "webhook[\(index)]", filter: filter, declaredAt: time))
        }
        self.settings = settings
        self.entries = entries
        self.byName = Dictionary(entries.map { ($0.settings.qualifiedName, $0) }) { first, _ in
            first
        }
    }

    static func filter(of webhook: Settings.Webhook) throws(APIError) -> WebhookFilter {
        var change = WebhookChange()
        change.kinds = webhook.events
        change.tags = webhook.tags
        change.lists = webhook.lists
        change.streams = webhook.streams
        change.domains = webhook.domains
        var filter = WebhookFilter()
        try change.apply(to: &filter)
        return filter
    }

    func entry(of row: AccountWebhook) -> Entry? {
        row.declaration == nil ? nil : self.byName[row.qualifiedName]
    }

    /// Returns the row with its declared values. It is disabled if its declaration is gone.
    func resolved(_ row: AccountWebhook) -> AccountWebhook {
        var hook = row
        guard let entry = self.entry(of: row) else {
            if row.declaration != nil { hook.state = .disabled }
            return hook
        }
        hook.url = entry.settings.url.description
        hook.filter = entry.filter
        if entry.omitsHardBounces(of: row) {
            hook.filter.kinds.removeAll { $0 == EventKind.returned.label }
        }
        hook.format = entry.settings.format
        hook.batch = entry.settings.batch
        hook.skipped = entry.settings.skip.filter { !row.skipped.contains($0) } + row.skipped
        return hook
    }
}

extension AccountWebhook {
    /// The webhook's name in logs and metrics.
    var label: String { self.declaration?.name ?? self.id }

    /// The label with the account. It is also the name of its `WebhookPosition`.
    var qualifiedName: String { Settings.Webhook.qualified(self.label, of: self.account) }
}
