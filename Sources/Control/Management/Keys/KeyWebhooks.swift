// KeyWebhooks.swift - finds the webhooks of a revoked key, and disables those of a stolen one.
//
// A webhook outlives the key that has created it, so a thief would still get every later recipient.
// A plain revocation is usually a rotation, so it only lists the key's webhooks.
//
// See       WebhookAuthors; Docs/Guides/APIKeys.md#a-stolen-api-key.

import API
import Cluster
import Directories
import HTTPServer
import NodeAPI
import Primitives
import QueueModel
import Tables
import Tenants

extension KeyService {
    /// Call after the revocation.
    func settleWebhooks(_ call: Call, of key: APIKey, isStolen: Bool) async throws
        -> [KeyWebhookDocument]
    {
        guard !key.isTest, Role(rawValue: key.role)?.has(.operateAccount) != false else {
            return []
        }
        let hooks = try await self.enabledWebhooks(of: key.account.nilIfEmpty)
        guard !hooks.isEmpty else { return [] }
        var authors = WebhookAuthors(
            of: hooks, suspect: key.id, since: key.createdAt, keys: self.keys.all)
        try await authors.read(from: self.node, isThorough: isStolen)
        let platform = key.role == Role.platform.rawValue ? key.name.lowercased() : nil
        return try await self.settle(hooks, by: authors, call, stolen: isStolen ? key.id : nil) {
            owner in
            if owner.isEmpty { return isStolen && key.role == Role.admin.rawValue }
            guard let platform else { return isStolen }
            let isOwn =
                owner == Platform.owner(platform)
                || self.accounts.platform(ofAccount: owner) == platform
            return isStolen && isOwn
        }
    }

    /// A thief can revoke the stolen key and create more keys until the cluster forgets it.
    ///
    /// - Returns: nil if the cluster still has the key, or if nothing stems from it.
    func disableWebhooks(_ call: Call, ofForgotten id: String) async throws -> RevokedKeyDocument? {
        guard KeyToken.isID(id), !call.hasTestKey, try await self.currentKey(id) == nil else {
            return nil
        }
        let keys = self.keys.all
        let created = keys.filter {
            $0.creatorID == id && (call.account == nil || call.account == $0.account)
        }
        let owners = Set(created.map(\.account))
        let hooks = try await self.enabledWebhooks(of: call.account)
        var authors = WebhookAuthors(
            of: hooks, suspect: id, since: WallTime(milliseconds: 0), keys: keys)
        try await authors.read(from: self.node, isThorough: true)
        var answer = RevokedKeyDocument()
        answer.webhooks = try await self.settle(hooks, by: authors, call, stolen: id) {
            owners.contains($0) || owners.contains("")
        }
        answer.versions = await self.versions(call, storedWith: id)
        if created.isEmpty, answer.webhooks.isEmpty, answer.versions.isEmpty { return nil }
        call.changedNothing()
        answer.key.id = id
        answer.key.state = APIKey.State.revoked.rawValue
        return answer
    }

    /// - Parameter account: nil for all webhooks.
    private func enabledWebhooks(of account: String?) async throws -> [AccountWebhook] {
        try await self.node.lastKnownRows(AccountWebhook.self)
            .all(prefix: account.map { RowKey($0) } ?? RowKey()).filter { $0.state == .enabled }
    }

    /// - Parameters:
    ///   - stolen: the stolen key's id, or nil to disable nothing.
    ///   - distrusts: whether this owner's webhooks of unknown origin count as the key's.
    private func settle(
        _ hooks: [AccountWebhook], by authors: WebhookAuthors, _ call: Call, stolen: String?,
        distrusts: (String) -> Bool
    ) async throws -> [KeyWebhookDocument] {
        var documents: [KeyWebhookDocument] = []
        for hook in hooks {
            let finding = authors.finding(for: hook)
            guard finding == .suspect || finding == .unknown && distrusts(hook.account) else {
                continue
            }
            if let stolen {
                try await self.webhooks.disable(
                    hook, "webhook disabled: a stolen key may have chosen its URL",
                    stolenKey: stolen, call)
            }
            var document = KeyWebhookDocument()
            document.id = hook.id
            document.account = hook.account
            document.url = hook.maskedURL
            document.isCertain = finding == .suspect
            document.isEnabled = stolen == nil
            documents.append(document)
        }
        return documents
    }
}
