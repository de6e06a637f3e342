// WebhookDeclarations.swift - creates and removes the row of each `[[webhook]]`.
//
// A new row begins at the first of these places that exists:
//
// 1. The position of its predecessor. A `[[webhook]]` without a name is named after its URL, so a
//    corrected URL removes one name and adds another. If several such names disappear at once, the
//    earliest position counts, so events may repeat but are not lost.
// 2. The `WebhookPosition` of its name, which an upgrade or an earlier removal has left.
// 3. The time of its declaration.
//
// All of these belong to one owner, so a webhook that gets another `account` begins anew.
//
// Once there is a customer, a table without `account` and `all_mail` gets no new row. Its URL may
// be one customer's, who must not see the others' mail.
//
// A disabled row outlives its declaration, so that a rollback cannot enable a thief's webhook.
//
// See       DeclaredWebhooks; Docs/Internals/History.md#webhooks.

import API
import Cluster
package import Directories
import MailQueue
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
package import Settings
import Tables

package struct WebhookDeclarations: DeclaredRows {
    private typealias Entry = DeclaredWebhooks.Entry

    private let service: WebhookService

    package init(_ service: WebhookService) { self.service = service }

    package func plan(_ settings: Settings, into plan: inout DeclarationPlan) async throws {
        let declared = DeclaredWebhooks(settings, after: self.service.declared)
        let (rows, version) = await self.service.node.peek {
            ($0.records.tables.rows(AccountWebhook.self, at: $1), $0.records.settingsVersion)
        }
        let removed = rows.all().filter { $0.declaration != nil && declared.entry(of: $0) == nil }
        let accounts = Set(settings.accounts.map(\.name))
        let hasCustomers = self.service.accounts.hasCustomers || settings.declaresCustomers
        plan.conflicts += Self.faults(in: settings).map(\.reason)
        for entry in declared.entries {
            let account = entry.settings.account
            let subject = "the webhook \(entry.settings.qualifiedName)"
            guard account.isEmpty || self.service.accounts.row(account) != nil else {
                if !accounts.contains(account) {
                    plan.conflicts.append("\(subject): no account is named \(account); create it")
                }
                continue
            }
            let found = rows.versioned(entry.key)
            let predecessors = removed.filter {
                entry.settings.isUnnamed && $0.declaration?.isUnnamed == true
                    && $0.account == account
            }
            var row = found?.row ?? entry.newRow
            let mayLeak = hasCustomers && entry.settings.lacksAccount
            if mayLeak, found == nil, await !self.continues(row, after: predecessors, settings) {
                plan.conflicts.append(
                    "\(subject) would get the events of all customers; add account, or all_mail = "
                        + "true, or use posthouse webhook create --all-mail")
                continue
            }
            if found == nil, predecessors.contains(where: { $0.state == .disabled }) {
                row.state = .disabled
            }
            if found == nil, await self.service.node.peekLevel() >= FeatureLevel.allBounces {
                let hasAll = await self.getsAllBounces(row, after: predecessors, settings)
                row.declaration?.hasAllBounces = hasAll
            }
            if entry.omitsHardBounces(of: row) {
                plan.warnings.append(
                    "\(subject) gets no hard bounces, because it is older than the present "
                        + "meaning of bounced; add returned to its events, or write late_bounce")
            }
            Self.note(entry.settings, of: version, in: &row)
            guard row != found?.row else { continue }
            if mayLeak { plan.warnings.append("\(subject) gets the events of all customers") }
            plan.warnings += Self.warnings(about: declared.resolved(row), among: rows)
            plan.changes.append(
                found.map { Self.update($0, to: row) }
                    ?? self.creation(of: row, entry, after: predecessors, in: version))
        }
        // The removals come last, since a new row may need the position of its predecessor.
        plan.changes += removed.compactMap { rows.versioned($0.key).flatMap(self.removal) }
    }

    package static func faults(in settings: Settings) -> [DeclarationFault] {
        let policy = WebhookAddressPolicy(settings: settings.accountWebhooks)
        return DeclarationFault.all(in: settings.webhooks, of: "webhook") { hook throws(APIError) in
            let subject = "the webhook \(hook.qualifiedName)"
            do throws(APIError) {
                _ = try DeclaredWebhooks.filter(of: hook)
            } catch {
                throw .invalid("\(subject): \(error.reason)")
            }
            if !hook.account.isEmpty, let why = policy.objection(to: hook.url) {
                throw .invalid("\(subject): \(why); see account_webhooks.allow")
            }
        }
    }

    /// Whether an upgraded cluster has had this webhook before. Its settings had no `all_mail`.
    private func continues(
        _ row: AccountWebhook, after predecessors: [AccountWebhook], _ settings: Settings
    ) async -> Bool {
        let saved = await self.service.position(of: row)
        return settings.isUpgraded && (saved != nil || !predecessors.isEmpty)
    }

    /// A new row that continues an earlier webhook selects what that webhook has selected.
    private func getsAllBounces(
        _ row: AccountWebhook, after predecessors: [AccountWebhook], _ settings: Settings
    ) async -> Bool {
        guard predecessors.isEmpty else {
            return predecessors.contains { $0.declaration?.hasAllBounces == true }
        }
        return await !self.continues(row, after: [], settings)
    }

    /// Records in the row if this version of the settings changes the URL or a secret.
    private static func note(
        _ webhook: Settings.Webhook, of version: UInt64, in row: inout AccountWebhook
    ) {
        let parts = webhook.secrets + [Array(webhook.url.description.utf8)]
        let fingerprint = SHA256.digest(Array(parts.joined())).a
        row.url = webhook.url.origin
        row.declaration?.isUnnamed = webhook.isUnnamed
        guard row.declaration?.fingerprint != fingerprint else { return }
        row.declaration?.fingerprint = fingerprint
        row.declaration?.lastVersion = version
    }

    private static func warnings(
        about hook: AccountWebhook, among rows: ResidentRows<AccountWebhook>
    )
        -> [String]
    {
        guard hook.isEnabled else {
            return [
                "the webhook \(hook.label) stays disabled until you run posthouse webhook update "
                    + "\(hook.id) --enable"
            ]
        }
        return rows.all(prefix: RowKey(hook.account))
            .filter { $0.declaration == nil && hook.duplicates($0) }
            .map { "the webhooks \(hook.label) and \($0.id) post the same events to the same URL" }
    }

    private static func update(_ found: Versioned<AccountWebhook>, to row: AccountWebhook)
        -> DeclarationPlan.Change
    {
        DeclarationPlan.Change("webhook \(row.qualifiedName) changed") {
            TableBatch(replacing: found, with: row)
        }
    }

    private func creation(
        of new: AccountWebhook, _ entry: Entry, after predecessors: [AccountWebhook],
        in version: UInt64
    ) -> DeclarationPlan.Change {
        DeclarationPlan.Change("webhook \(new.qualifiedName) created") { [service] in
            let saved = await service.position(of: new)
            var start = try await service.progress(of: predecessors).map(\.position).min() ?? saved
            if start == nil, new.isOperators { start = await service.firstPosition(of: entry) }
            var row = new
            if let start { row.replay(after: start) }
            // Any earlier version may have chosen the URL of a webhook that has existed before.
            row.declaration?.firstVersion = saved == nil ? version : 0
            var batch = try await service.batch(forRowsOf: row.account)
            batch.put(row, if: .absent)
            batch.deletePosition(ofWebhook: row.qualifiedName)
            return batch
        }
    }

    private func removal(of found: Versioned<AccountWebhook>) -> DeclarationPlan.Change? {
        let row = found.row
        guard row.state != .disabled else {
            // It is no predecessor of the webhooks that later versions declare.
            var kept = row
            kept.declaration?.isUnnamed = false
            return kept == row ? nil : Self.update(found, to: kept)
        }
        return DeclarationPlan.Change("webhook \(row.qualifiedName) removed") { [service] in
            let position = try await service.progress(of: [row])[0].position
            var batch = TableBatch()
            batch.delete(AccountWebhook.self, row.key, if: .version(found.version))
            batch.move(WebhookPosition(name: row.qualifiedName, position: position))
            return batch
        }
    }
}

extension WebhookService {
    /// Returns the position that an upgrade or a removal has left for a webhook without a row.
    fileprivate func position(of hook: AccountWebhook) async -> EventPosition? {
        await self.node.peek { queue, _ in queue.records.position(ofWebhook: hook.qualifiedName) }
    }
}
