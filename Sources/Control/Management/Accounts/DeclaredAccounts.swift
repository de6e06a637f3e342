// DeclaredAccounts.swift - plans the rows of the `[[account]]` tables.
//
// A declaration decides all options of its account, and nothing else. A pause, the keys and the
// suppression list belong to the row, so no later run and no rollback changes them. An account
// whose declaration is removed is only disabled, because its mail and its data must stay. Its name
// cannot be declared again until an admin says whether the same sender has returned.
//
// See       Declarations; Docs/Internals/Access.md#declarations.

import API
import Cluster
package import Directories
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
package import Settings
import Tables

extension AccountService: DeclaredRows {
    package func plan(_ settings: Settings, into plan: inout DeclarationPlan) async throws {
        let rows = try await self.node.readRows(AccountRow.self)
        let withDomains = Set(settings.domains.compactMap(\.account))
        for declared in settings.accounts {
            let found = rows.versioned(RowKey(declared.name))
            do {
                let hasDomain = withDomains.contains(declared.name)
                try await self.plan(declared, over: found, hasDomain, settings, into: &plan)
            } catch let conflict as APIError {
                plan.conflicts.append("account \(declared.name): \(conflict.reason)")
            }
        }
        let names = Set(settings.accounts.map(\.name))
        let others = rows.all().filter { $0.life == .active && !names.contains($0.name) }
        plan.conflicts += others.filter { withDomains.contains($0.name) && !$0.isDeclared }
            .compactMap(AccountKind.objection)
        for var row in others where row.isDeclared {
            let condition = TableBatch.Condition.unchanged(rows.versioned(row.key))
            (row.isDeclared, row.isDisabled) = (false, true)
            plan.add("account \(row.name) disabled", put: row, if: condition)
        }
        let removed = self.accounts.settings.accounts.filter { !names.contains($0.name) }
        plan.warnings += removed.map {
            "the account \($0.name) is disabled, but keeps its mail and its data"
                + " (posthouse account update \($0.name) --enable)"
        }
    }

    package static func faults(in settings: Settings) -> [DeclarationFault] {
        DeclarationFault.all(in: settings.accounts, of: "account") { declared throws(APIError) in
            var row = AccountRow(name: declared.name, createdAt: SystemClock.wallTime())
            try Self.giveOptions(of: declared, isOwn: declared.options.isOwn, to: &row)
        }
    }

    private static func giveOptions(
        of declared: Settings.Account, isOwn: Bool, to row: inout AccountRow
    ) throws(APIError) {
        guard Self.isName(declared.name) else { throw .invalid("a name needs more than dots") }
        row.options = declared.options
        row.options.own = isOwn
        row.options = row.options.resolved
        if let (option, fault) = row.options.contradiction {
            throw .invalid("\(option): \(fault.what); \(fault.remedy)")
        }
        try row.allow(row.options.senders)
    }

    private func plan(
        _ declared: Settings.Account, over found: Versioned<AccountRow>?, _ hasDomain: Bool,
        _ settings: Settings, into plan: inout DeclarationPlan
    ) async throws {
        let name = declared.name
        let old = found?.row.life == .active ? found?.row : nil
        if let old, old.isDisabled { throw Self.removed(old) }
        let beginsAsOwn = declared.options.beginsAsOwn(hasDomain: hasDomain)
        var row = old ?? AccountRow(name: name, createdAt: SystemClock.wallTime())
        if old == nil, beginsAsOwn, let former = found?.row, former.keepsSuppressions,
            !former.isOwn
        {
            row = former.asOwnSuccessor
        }
        let keptKind = old?.isDeclared == true ? old?.isOwn : nil
        try Self.giveOptions(
            of: declared, isOwn: declared.options.own ?? keptKind ?? beginsAsOwn, to: &row)
        row.isDeclared = true
        if declared.options.own != nil {
            row.isOwnByDefault = false
        } else if old == nil, await self.node.peekLevel() >= FeatureLevel.statedKinds {
            row.isOwnByDefault = row.isOwn
        } else if old == nil, row.isOwn != declared.options.isOwn {
            // Release 0.7.0 would take this customer for an own account.
            throw APIError.invalid("state own = false or own = true, or run cluster finalize first")
        }
        try await self.refuseUnstatedKind(of: row, getsDomain: hasDomain)
        // Otherwise the platform's limits would change what the settings state.
        row.hasFixedLimits = !row.platform.isEmpty
        guard row != old else { return }
        if let old {
            try await self.check(row, replacing: old)
            if !old.isDeclared { plan.warnings.append(Self.warning(old, row)) }
        } else if let found, let cleared = try await self.clearing(found.row, declared, row) {
            return plan.add("list of account \(name) deleted", put: cleared, if: .unchanged(found))
        }
        if old == nil { try await self.refuseIfOwnMailIsQueued(for: row) }
        if !row.platform.isEmpty, !settings.declaresPlatform(row.platform) {
            _ = try await self.stored(platform: row.platform)
        }
        let verb = old == nil ? "created" : "changed"
        let batch = AccountKind.batch(storing: row, over: found)
        plan.changes.append(DeclarationPlan.Change("account \(name) \(verb)") { batch })
    }

    private func check(_ row: AccountRow, replacing old: AccountRow) async throws {
        guard old.platform.isEmpty || old.platform == row.platform else {
            throw APIError.invalid(
                "it belongs to the platform \(old.platform); state that platform, or move the "
                    + "account with posthouse account update while it is not declared")
        }
        guard row.isOwn != old.isOwn else { return }
        guard old.isDeclared else {
            let kind = old.isOwn ? "one of your own accounts" : "a customer's account"
            throw APIError.invalid(
                "it is \(kind); add own = \(old.isOwn), or use another name for another account")
        }
        try await self.refuseChangeOfKind(whileMailOf: old)
    }

    /// Returns the row that deletes a former customer's list, if that must happen first.
    private func clearing(_ former: AccountRow, _ declared: Settings.Account, _ new: AccountRow)
        async throws -> AccountRow?
    {
        guard former.life == .deleted else { throw APIError.invalid("it is still being deleted") }
        let hasList = await self.node.peek { queue, _ in queue.records.hasEntries(former.name) }
        guard former.keepsSuppressions || hasList && !former.isOwn && !new.isOwn,
            declared.keepsSuppressions != true
        else { return nil }
        guard declared.keepsSuppressions == false else {
            throw APIError.invalid(
                "a deleted account of this name has left its suppression list; add "
                    + "keep_suppressions = true for the same customer, or false to delete the list")
        }
        var row = former
        (row.life, row.dropsMail, row.keepsSuppressions) = (.dropping, false, false)
        return row
    }

    /// The difference of the settings shows only the stated options, and not those that are lost.
    private static func warning(_ old: AccountRow, _ new: AccountRow) -> String {
        let replaced = AccountOption.all.filter { $0.json(old.options) != $0.json(new.options) }
            .map { "\($0.name) = \($0.json(old.options).bytes.prefix(200).utf8Text)" }
        return "the account \(old.name) exists, and the settings now decide its options"
            + (replaced.isEmpty ? "" : "; it loses " + replaced.joined(separator: ", "))
    }
}

extension DeclarationPlan {
    fileprivate mutating func add(
        _ summary: String, put row: AccountRow, if condition: TableBatch.Condition
    ) {
        self.changes.append(
            Change(summary) {
                var batch = TableBatch()
                batch.put(row, if: condition)
                return batch
            })
    }
}

extension Settings {
    /// Returns the first domain, key or webhook of this account, such as `key[3]`.
    func declaration(ownedBy account: String) -> String? {
        self.domains.firstIndex { $0.account == account }.map { "domain[\($0)]" }
            ?? self.apiKeys.firstIndex { $0.account == account }.map { "key[\($0)]" }
            ?? self.webhooks.firstIndex { $0.account == account }.map { "webhook[\($0)]" }
    }

    /// A platform's first key creates the platform.
    fileprivate func declaresPlatform(_ name: String) -> Bool {
        self.apiKeys.contains { $0.role == Role.platform.rawValue && $0.name.lowercased() == name }
    }
}
