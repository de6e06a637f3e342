// PlatformAccess.swift - the API keys and webhooks that a platform leaves behind in an account.
//
// They belong to the account, so they outlast its move. The former platform may still hold them,
// but the customer may depend on them too. The operator must therefore choose to keep or end them.
//
// Order     they end after the request is validated and before the move is committed, so a failed
//           request can be repeated. A second search after the move finds any that are newer.
// See       WebhookAuthors; Docs/Guides/Platforms.md#take-an-account-from-a-platform.

import API
import Cluster
import Directories
import HTTPServer
import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
import Tables
import Tenants

struct PlatformAccess {
    /// Until a key is revoked, it can create another, so the search is repeated.
    private static let searchesMax = 5

    private struct Found {
        var keys: [APIKey] = []
        var hooks: [AccountWebhook] = []
        /// Describes each key and webhook.
        var names: [String] = []
    }

    let service: AccountService
    let call: Call
    /// Nil if the caller has not chosen.
    let isKept: Bool?

    /// Call before the change is committed.
    func settle(_ account: AccountRow, formerPlatform: String) async throws {
        let isLeaving = !formerPlatform.isEmpty && formerPlatform != account.platform
        if self.isKept == false {
            return try await self.end(in: account.name, except: account.platform, isLeaving)
        }
        guard self.isKept == nil, isLeaving else { return }
        let names = try await self.find(in: account.name, except: account.platform, true).names
        guard !names.isEmpty else { return }
        throw APIError(
            .accessNeedsChoice,
            "a platform could still reach \(account.name) through "
                + names.joined(separator: ", ")
                + "; end them with keep_platform_access=false (--no-keep-platform-access), or "
                + "keep them with keep_platform_access=true (--keep-platform-access)")
    }

    /// - Parameter platform: the account's new platform, whose keys and webhooks remain.
    func end(in account: String, except platform: String, _ includesDoubtful: Bool) async throws {
        for _ in 0..<Self.searchesMax {
            let found = try await self.find(in: account, except: platform, includesDoubtful)
            guard !found.names.isEmpty else { return }
            for key in found.keys { try await self.revoke(key) }
            for hook in found.hooks {
                try await self.service.webhooks.disable(
                    hook, "webhook disabled: a former platform may have chosen its URL", self.call)
            }
        }
        throw APIError(.conflict, "\(account) keeps getting new keys or webhooks; try again")
    }

    private func revoke(_ key: APIKey) async throws {
        let facts: Logger.Metadata = [
            "id": "\(key.id)", "name": "\(key.name)", "role": "\(key.role)",
        ]
        let batch = TableBatch(put: key.revoked(at: SystemClock.wallTime()))
        try await self.call.audit("key revoked", facts) { row in
            _ = try await self.service.node.tables.commit(batch, audit: row)
        }
    }

    /// - Parameter includesDoubtful: also returns those whose origin is no longer recorded.
    private func find(in account: String, except platform: String, _ includesDoubtful: Bool)
        async throws -> Found
    {
        let node = self.service.node
        try await node.awaitCurrentState()
        let now = SystemClock.wallTime()
        let keys = self.service.keys.all(of: account).filter { $0.state(at: now) == .active }
        let hooks = try await node.lastKnownRows(AccountWebhook.self)
            .all(prefix: RowKey(account)).filter { $0.state == .enabled }
        var found = Found()
        guard !keys.isEmpty || !hooks.isEmpty else { return found }
        var authors = WebhookAuthors(
            of: hooks, platformsExcept: platform, keys: self.service.keys.all)
        try await authors.read(from: node, isThorough: true)
        func name(_ text: String, _ finding: WebhookAuthors.Finding) -> String? {
            if finding == .suspect { return "\(text))" }
            return finding == .unknown && includesDoubtful ? "\(text), origin unknown)" : nil
        }
        for key in keys {
            let text = "the key \(key.id) (\(key.name)"
            guard let shown = name(text, authors.finding(forKey: key.id)) else { continue }
            found.keys.append(key)
            found.names.append(shown)
        }
        for hook in hooks {
            let text = "the webhook \(hook.id) (\(hook.maskedURL)"
            guard let shown = name(text, authors.finding(for: hook)) else { continue }
            found.hooks.append(hook)
            found.names.append(shown)
        }
        return found
    }
}
