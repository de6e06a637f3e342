// EndedAccess.swift - keeps a change of the settings from restoring access as a side effect.
//
// Access that somebody has ended could return in three ways:
//
// 1. A rollback brings back a removed key, user or network. `restored` names each, and the rollback
//    needs the caller's consent.
// 2. An operator's file still has a revoked token. This cluster refuses the token, but a cluster
//    that is rebuilt from the file would accept it. So `config apply` fails.
// 3. A user leaves the users file, and uncovers an older user of that name in the cluster's table.
//    That older user is removed too. A refusal would delay the removal, which may be urgent.
//
// See       StatedAccess; Docs/Internals/Secrets.md#versions.

import API
import Cluster
import Directories
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles
import Tables

struct EndedAccess {
    /// An answer has at most this many sentences about restored access, and counts the rest.
    private static let sentencesMax = 1000
    private static let removalsPerBatch = 1000

    let node: NodeAccess
    /// The newest version, and the candidate for the next one.
    let old: SettingsBundle
    let new: SettingsBundle

    // MARK: Rollbacks.

    /// - Parameter verdicts: those of the nodes on the candidate.
    /// - Returns: one sentence for each key, user or network that would get access again.
    func restored(_ verdicts: [NodeVerdict]) async throws -> [String] {
        let (access, added) = try await BlockingWork.run { [old, new] in
            Result { () throws(SettingsFaults) -> (StatedAccess, [String]) in
                let access = try StatedAccess(new, beside: old)
                // A version that cannot be read must stay replaceable, and lets nobody in.
                let before = try? StatedAccess(old, beside: new)
                let none = try StatedAccess(.withoutSettings, beside: new)
                return (access, access.added(since: before ?? none))
            }
        }.mapError { APIError(.badSettings, $0.description) }.get()
        var all = Self.restoredKeys(of: access, try await self.node.readRows(APIKey.self).all())
        all += try await self.restoredAccounts(of: access)
        all += added
        // The end of an adoption gives each node its own listeners back, which no version has.
        if self.old.adoptedHashes != self.new.adoptedHashes {
            all += verdicts.flatMap { node in node.opensRelaying.map { "on \(node.name), \($0)" } }
        }
        all += try await self.restoredUsers()
        let rest = all.count - Self.sentencesMax
        return all.prefix(Self.sentencesMax) + (rest > 0 ? ["and \(rest) more"] : [])
    }

    private static func restoredKeys(of access: StatedAccess, _ rows: [APIKey]) -> [String] {
        let byID = Dictionary(uniqueKeysWithValues: rows.map { ($0.id, $0) })
        let working = rows.filter { $0.provenance == .declared && !$0.isWithdrawn }
        let byName = Dictionary(grouping: working) { [$0.account, $0.name] }
        return access.keys.flatMap { key, token -> [String] in
            var found = byID[token.id]
            if found?.revokedAt != nil {
                // The declaration of a revoked token applies to its successor.
                found = byName[[key.account ?? "", key.name]]?.first
                guard found != nil else { return [] }
            }
            let name = "the key \(Self.name(of: key)) (\(found?.id ?? token.id))"
            guard let row = found, !row.isWithdrawn else {
                return ["\(name) works again, with the role \(key.role)"]
            }
            return Self.gains(of: key, over: row).map { "\(name) \($0)" }
        }
    }

    private static func gains(of key: Settings.APIKey, over row: APIKey) -> [String] {
        var gains: [String] = []
        if let role = Role(rawValue: key.role), Role(rawValue: row.role)?.includes(role) != true {
            gains.append("gets the role \(key.role)")
        }
        if row.isTest, !key.isTest { gains.append("sends real mail") }
        guard !row.networks.isEmpty else { return gains }
        guard !key.networks.isEmpty else { return gains + ["works from all networks"] }
        let added = key.networks.filter { network in
            !row.networks.contains { $0.includes(network) }
        }
        return gains + added.map { "works from \($0)" }
    }

    /// Nothing is said about a disabled account, because no version may declare it again.
    private func restoredAccounts(of access: StatedAccess) async throws -> [String] {
        func clients(_ options: AccountOptions) -> [String] {
            options.users + options.localUsers + options.networks.map(\.description)
        }
        let rows = try await self.node.readRows(AccountRow.self)
        return access.accounts.flatMap { account -> [String] in
            let row = rows[RowKey(account.name)].flatMap { $0.life == .active ? $0 : nil }
            let known = Set(clients(row?.options ?? AccountOptions()))
            let added = clients(account.options).filter { !known.contains($0) }
            return (row == nil ? ["the account \(account.name) is created again"] : [])
                + added.map { "\($0) may send for the account \(account.name)" }
        }
    }

    private func restoredUsers() async throws -> [String] {
        let returning = try await self.users { before, after in
            after.names.filter { before.hash(of: $0) != after.hash(of: $0) }
        }
        return returning.map { "the user \($0) may sign in with an earlier password" }
            + (try await self.uncoveredUsers()).map {
                "the user \($0.row.name) may sign in with the password that the cluster keeps"
            }
    }

    // MARK: Revoked tokens.

    /// Commands such as `config set` send no token file, so a revoked token never stops them.
    func refuseRevokedTokens(sentIn request: SettingsBundle) async throws {
        let rows = try await self.node.readRows(APIKey.self)
        let faults = self.new.keys(sentIn: request).filter {
            rows[RowKey($0.tokenID)]?.revokedAt != nil
        }.map { "key \(Self.name(of: $0.key)): the token \($0.tokenID) is revoked" }
        guard !faults.isEmpty else { return }
        let remedy =
            "A cluster that is rebuilt from this file would accept a revoked token again. Remove "
            + "the [[key]], or give it a new token from posthouse key generate. Until then, "
            + "posthouse config set and config edit still work. Nothing was stored."
        throw APIError(.badSettings, (faults + [remedy]).joined(separator: "\n"))
    }

    private static func name(of key: Settings.APIKey) -> String {
        key.name + (key.account.map { " of \($0)" } ?? "")
    }

    // MARK: Users.

    /// The cluster's users that the users file hides now, and would no longer hide.
    func uncoveredUsers() async throws -> [Versioned<ClusterUser>] {
        let rows = try await self.node.readRows(ClusterUser.self)
        guard !rows.first(1).isEmpty else { return [] }
        let leaving = try await self.users { before, after in
            before.names.filter { after.hash(of: $0) == nil }
        }
        return leaving.compactMap { rows.versioned(RowKey($0)) }
    }

    /// Chooses names from the two users files. An adopted user's line has no effect.
    private func users(_ choose: @escaping @Sendable (UserFile, UserFile) -> [String]) async throws
        -> [String]
    {
        let adopted = try await self.node.readRows(AdoptedObject.self)
        let names = await BlockingWork.run { [old, new] in choose(old.usersFile, new.usersFile) }
        return names.map(ClusterUsers.canonical).filter {
            adopted[AdoptedObject.key(.user, $0)] == nil
        }
    }

    /// Call before the version is stored. Until then the users are hidden, so a crash in between
    /// changes nobody's access.
    static func remove(_ users: [Versioned<ClusterUser>], on node: NodeAccess) async throws {
        for some in users.slices(of: Self.removalsPerBatch) {
            var batch = TableBatch()
            for user in some {
                batch.delete(ClusterUser.self, user.row.key, if: .version(user.version))
            }
            let audit = node.auditRow(
                action: "removeUser", summary: "users removed with their lines in the users file",
                facts: ["users": SettingsStatus.list(some.map(\.row.name))])
            _ = try await node.tables.commit(batch, audit: audit)
        }
    }
}
