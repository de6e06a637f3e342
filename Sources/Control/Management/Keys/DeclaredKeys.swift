// DeclaredKeys.swift - makes the rows of API keys match the tables `[[key]]`.
//
// A row belongs to a token, and a declaration to an account and a name. For example, the key `app`
// of the account `shop` is declared with the token A:
//
// 1. The file gets the token B. One batch stores B and revokes A.
// 2. A rollback brings A back. A stays revoked, and the declaration goes on applying to B.
// 3. The declaration is removed, which disables B. Declaring B again restores it.
//
// A cluster that is rebuilt from the settings would accept their revoked tokens. Such a token is
// therefore a conflict, which the status reports, and which a node's files cannot add. A command
// only gets a warning here, so that step 2 works; EndedAccess refuses an operator's file.
//
// See       Declarations; Docs/Guides/APIKeys.md#declare-an-api-key.

import API
package import Cluster
package import Directories
import MailQueue
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import SMTP
package import Settings
import Tables
import Tenants

package struct DeclaredKeys: DeclaredRows {
    private let node: NodeAccess

    package init(_ node: NodeAccess) { self.node = node }

    package func plan(_ settings: Settings, into plan: inout DeclarationPlan) async throws {
        let rows = await self.node.peek { $0.records.tables.rows(APIKey.self, at: $1) }
        let caller = plan.author.flatMap { rows[RowKey($0.keyID)] }
        if let caller, let former = plan.author?.formerSettings {
            try Self.checkNetworks(of: settings.apiKeys, since: former.apiKeys, grantedBy: caller)
        }
        var steps = KeySteps(settings.apiKeys, rows, creator: await self.creator())
        steps.dropLockouts(caller: caller)
        plan.conflicts += steps.conflicts
        plan.warnings += steps.warnings
        if plan.author == nil {
            plan.conflicts += steps.revoked
        } else {
            plan.warnings += steps.revoked
        }
        let owners = DeclaredOwners(self.node, settings)
        for step in steps.steps {
            guard try await owners.hasRow(step.account, for: step.subject, &plan) else { continue }
            plan.changes.append(
                DeclarationPlan.Change("\(step.subject) \(step.verb)") {
                    var batch = try await owners.batch(forRowsOf: step.account)
                    for key in step.keys {
                        batch.put(key, if: .unchanged(rows.versioned(key.key)))
                        if !key.isWithdrawn { batch.putPlatform(of: key) }
                    }
                    return batch
                })
        }
    }

    package static func faults(in settings: Settings) -> [DeclarationFault] {
        DeclarationFault.all(in: settings.apiKeys, of: "key") { key throws(APIError) in
            try key.check()
        }
    }

    /// A new key stems from the API key that has stored the version, so `key revoke` finds it.
    private func creator() async -> String {
        guard let version = await self.node.managedSettings(), !version.summary.hasPrefix("files"),
            APIKey.id(inAuthor: version.by) != nil
        else { return "the settings" }
        return "the settings of \(version.by)"
    }

    /// As with `key create`, a caller that is limited to networks grants only parts of them.
    private static func checkNetworks(
        of keys: [Settings.APIKey], since former: [Settings.APIKey], grantedBy caller: APIKey
    ) throws(APIError) {
        guard !caller.networks.isEmpty else { return }
        let known = Set(former.map(\.withoutPath))
        for key in keys where !known.contains(key.withoutPath) {
            let isWithin = key.networks.allSatisfy { network in
                caller.networks.contains { $0.includes(network) }
            }
            guard key.networks.isEmpty || !isWithin else { continue }
            throw APIError(
                .forbidden,
                "\(KeyName(key)) needs networks within those of the key that you use")
        }
    }
}

/// A declaration keeps this name when its token changes.
private struct KeyName: Hashable, CustomStringConvertible {
    let account: String?
    let name: String

    var description: String { "key \(self.name)" + (self.account.map { " of \($0)" } ?? "") }
}

extension KeyName {
    init(_ key: Settings.APIKey) { self.init(account: key.account, name: key.name) }

    init(_ row: APIKey) { self.init(account: row.account.nilIfEmpty, name: row.name) }
}

/// Compares the declarations with the rows.
private struct KeySteps {
    /// These rows are stored together.
    struct Step {
        let subject: String
        let verb: String
        let keys: [APIKey]
        /// This account must exist. Ending a key needs none.
        var account: String?
    }

    private(set) var steps: [Step] = []
    private(set) var conflicts: [String] = []
    private(set) var warnings: [String] = []
    /// One sentence for each declaration whose token is revoked.
    private(set) var revoked: [String] = []
    private let rows: ResidentRows<APIKey>
    private let creator: String
    private let now = SystemClock.wallTime()
    /// The keys that were declared and are not revoked, but whose tokens the settings lack.
    private var formerKeys: [KeyName: [APIKey]] = [:]

    init(_ keys: [Settings.APIKey], _ rows: ResidentRows<APIKey>, creator: String) {
        self.rows = rows
        self.creator = creator
        let tokens = keys.map { HashedToken(hashing: $0.token) }
        let ids = Set(tokens.map { $0?.id })
        let former = rows.all().filter {
            $0.provenance != .command && $0.revokedAt == nil && !ids.contains($0.id)
        }
        self.formerKeys = Dictionary(grouping: former, by: KeyName.init)
        for case (let key, let token?) in zip(keys, tokens) {
            do {
                try self.declare(key, token)
            } catch {
                self.conflicts.append("\(KeyName(key)): \(error.reason)")
            }
        }
        for var row in former where !row.isWithdrawn && self.formerKeys[KeyName(row)] != nil {
            row.provenance = .undeclared
            self.steps.append(Step(subject: "\(KeyName(row))", verb: "disabled", keys: [row]))
        }
    }

    private mutating func declare(_ key: Settings.APIKey, _ token: HashedToken) throws(APIError) {
        let name = KeyName(key)
        var predecessors = self.formerKeys.removeValue(forKey: name) ?? []
        var found = self.rows[RowKey(token.id)]
        try key.check()
        guard found?.hash ?? token.hash == token.hash else {
            throw .invalid("the id \(token.id) belongs to another secret; generate a new token")
        }
        if var revoked = found, revoked.revokedAt != nil {
            if revoked.provenance == .command {
                revoked.provenance = .declared
                self.steps.append(Step(subject: "\(name)", verb: "stays revoked", keys: [revoked]))
            }
            found = predecessors.first { !$0.isWithdrawn }
            predecessors = []
            let successor = found.map { ", so its successor \($0.id) stays" } ?? ""
            self.revoked.append(
                "\(name): the token \(token.id) is revoked\(successor); replace the token or "
                    + "remove the [[key]], because a rebuilt cluster would accept that token")
            guard found != nil else { return }
        }
        var row = APIKey(
            id: found?.id ?? token.id, name: key.name, role: key.role,
            hash: found?.hash ?? token.hash, secret: nil, createdAt: found?.createdAt ?? self.now,
            createdBy: found?.createdBy ?? self.creator, lifetime: nil,
            account: key.account ?? "", isTest: key.isTest,
            stream: key.stream.flatMap { StreamMark(label: $0.rawValue) }, networks: key.networks)
        row.provenance = .declared
        guard row != found || !predecessors.isEmpty else { return }
        if found?.secret != nil, key.account != nil {
            self.warnings.append("\(name) will no longer work with SCRAM or the SES API")
        }
        self.warnings += predecessors.map { "\(name): the new token revokes \($0.id) for good" }
        self.steps.append(
            Step(
                subject: "\(name)", verb: "declared as \(row.id)",
                keys: [row] + predecessors.map { $0.revoked(at: self.now) }, account: key.account))
    }

    /// Turns the steps that would lock out the caller, or all admins, into conflicts.
    mutating func dropLockouts(caller: APIKey?) {
        let keys = self.steps.flatMap(\.keys)
        if let caller, let own = keys.first(where: { $0.id == caller.id }),
            own.isWithdrawn || own.role != caller.role || own.networks != caller.networks
        {
            self.conflicts.append(
                "\(KeyName(caller)) is the key that you use; to remove, replace or restrict it, "
                    + "use another key")
        }
        let changed = Set(keys.map(\.id))
        let admins = Set(self.rows.all().filter { $0.isAdmin(at: self.now) }.map(\.id))
        guard !admins.isEmpty, admins.isSubset(of: changed),
            !keys.contains(where: { $0.isAdmin(at: self.now) })
        else { return }
        self.conflicts.append(
            "the settings would remove the last admin key; first add another, or revoke it with "
                + "posthouse key revoke")
        self.steps.removeAll { $0.keys.contains { admins.contains($0.id) } }
    }
}

extension Settings.APIKey {
    /// Makes the checks of `key create`.
    fileprivate func check() throws(APIError) {
        var request = KeyRequest()
        request.name = self.name
        request.role = self.role
        request.account = self.account
        request.isTest = self.isTest
        _ = try request.check()
        guard self.networks.count <= QueueModel.APIKey.networksMax else {
            throw .invalid("networks takes 1 to \(QueueModel.APIKey.networksMax) networks")
        }
    }

    fileprivate var withoutPath: Self {
        var key = self
        key.tokenFile = ""
        return key
    }
}
