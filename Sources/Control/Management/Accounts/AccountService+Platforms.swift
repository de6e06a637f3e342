// AccountService+Platforms.swift - holds platforms to their limits, and changes those.
//
// Order     a platform's batch requires its row to be unchanged. So once new limits are committed,
//           no account gets more, and `updatePlatform` finds all that have more.
// See       Docs/Internals/Access.md#platforms.

import API
import Cluster
import Directories
import MailQueue
import Networking
import Primitives
import QueueModel
import SMTP
import Settings
import Tables
import Tenants

/// A platform's row has changed since it was read.
struct PlatformChanged: Error {}

extension AccountService {
    private static let platformMembers = Set(
        AccountOption.all.filter(\.setter.includesPlatforms).map(\.name) + ["default_quota"])
    private static let batchAccounts = 250

    // MARK: Their accounts.

    /// - Parameter platform: the one that asks; nil for an operator.
    func createAccount(
        _ request: NewAccountRequest, of platform: String?, audit: AuditRow
    ) async throws -> AccountDocument {
        guard let platform else {
            return try await self.createAccount(request, within: nil, audit: audit)
        }
        await self.creations.begin(platform)
        defer { Task { await self.creations.end(platform) } }
        for _ in 0..<Self.attemptsMax {
            do {
                let stored = try await self.current(platform: platform)
                return try await self.createAccount(request, within: stored, audit: audit)
            } catch is PlatformChanged {
                continue
            }
        }
        throw APIError(.busy, "the platform makes many accounts at once; try again")
    }

    /// The change that counts a new account against `max_accounts`.
    func takePlace(for name: String, in platform: Versioned<Platform>) async throws -> TableBatch {
        var row = platform.row
        guard
            try await self.allAccounts().count(where: { $0.platform == row.name }) < row.accountsMax
        else {
            throw APIError(.forbidden, "the operator allows \(row.accountsMax) accounts at most")
        }
        // The name would bring a route with it, or the readers of a former account.
        let inherited = try await self.node.tables.page(
            AccountSuppression.self, prefix: RowKey(name), limit: 1)
        let hasMove = try await self.node.read { $0.records.standingRules(at: $1) }.contains {
            $0.rule.verb == .move && $0.rule.filter.account?.lowercased() == name
        }
        guard inherited.rows.isEmpty, !hasMove, !self.routedAccounts.contains(name),
            self.accounts.settings.declaration(ownedBy: name) == nil
        else {
            throw APIError(.accountExists, "the name \(name) is taken")
        }
        row.accountsMade &+= 1
        return TableBatch(replacing: platform, with: row)
    }

    /// - Parameter platform: the one that asks; nil for an operator.
    func apply(
        _ request: AccountRequest, to account: inout AccountRow, within platform: Platform?
    ) async throws {
        let old = account
        if let platform {
            try self.apply(request, to: &account, byPlatform: platform)
        } else {
            try self.apply(request, to: &account.options)
            try await self.assign(&account, to: request.platform, old: old)
        }
        if let senders = request.options["senders"]?.asList {
            try account.allow(senders.compactMap(\.asText))
            try await self.checkDomains(ofSendersOf: account)
        }
    }

    private func apply(
        _ request: AccountRequest, to account: inout AccountRow, byPlatform platform: Platform
    ) throws {
        let old = account
        if case .object(let members) = request.json,
            let member = members.first(where: { !Self.platformMembers.contains($0.name) })
        {
            throw APIError(.forbidden, "\(member.name) is for the operator to set")
        }
        // First, so that the answer does not tell which pools exist.
        if let pool = request.options["pool"]?.asText?.lowercased(), pool != old.pool,
            !platform.pools.contains(pool)
        {
            throw Self.excess(of: "pool")
        }
        try self.apply(request, to: &account.options)
        guard let changed = account.firstLimit(differingFrom: old) else { return }
        guard !old.hasFixedLimits else {
            throw APIError(.forbidden, "\(changed): the operator has set this account's limits")
        }
        let fitted = platform.fitted(account, inQueueOf: self.queueLimit)
        if let limit = account.firstLimit(differingFrom: fitted) { throw Self.excess(of: limit) }
    }

    private func checkDomains(ofSendersOf account: AccountRow) async throws {
        let domains = VerifiedDomains(try await self.node.readRows(SigningDomain.self))
        let owner = Platform.owner(account.platform)
        for domain in account.options.senders.map({ Recipient(address: $0).domain })
        where domains.standing(of: domain, for: owner) == .unclaimed {
            throw APIError.invalid(
                "senders: the platform has not added \(domain) or a parent domain; "
                    + "run posthouse domain add DOMAIN --account \(owner)")
        }
    }

    private static func excess(of limit: String) -> APIError {
        APIError(.forbidden, "\(limit) is beyond the platform's limits; see GET /v1/platforms")
    }

    /// Limits that an operator has set are fixed, until the same platform is stated without any.
    private func assign(
        _ account: inout AccountRow, to name: String?, old: AccountRow
    ) async throws {
        let isMoved = account.platform != old.platform
        if isMoved { account.options.senders = [] }
        let base = isMoved ? AccountRow(name: old.name, createdAt: old.createdAt) : old
        let isFixed =
            account.firstLimit(differingFrom: base) != nil || name == nil && old.hasFixedLimits
        account.hasFixedLimits = isFixed && !account.platform.isEmpty
        guard let name, !name.isEmpty else { return }
        let platform = try await self.current(platform: name).row
        if !isFixed { account = platform.fitted(account, inQueueOf: self.queueLimit) }
    }

    private func allAccounts() async throws(NodeError) -> [AccountRow] {
        let rows = try await self.node.lastKnownRows(AccountRow.self)
        return rows.all().filter { $0.life != .deleted }
    }

    // MARK: Their limits.

    func stored(platform name: String) async throws -> Versioned<Platform> {
        guard Self.isName(name),
            let found = try await self.node.tables.row(Platform.self, RowKey(name))
        else {
            throw APIError(
                .noSuchPlatform,
                "no platform is named \(name.prefix(100)); its first key makes it: "
                    + "posthouse key create NAME --role platform")
        }
        return found
    }

    private func current(platform name: String) async throws -> Versioned<Platform> {
        try await self.node.awaitCurrentState()
        return try await self.stored(platform: name)
    }

    /// - Parameter name: nil for all.
    func platforms(named name: String?) async throws -> [PlatformDocument] {
        let rows = try await self.node.lastKnownRows(Platform.self)
        var counts: [String: Int] = [:]
        for account in try await self.allAccounts() { counts[account.platform, default: 0] += 1 }
        return rows.all().filter { name == nil || $0.name == name }.map { row in
            var document = PlatformDocument()
            document.name = row.name
            document.accounts = counts[row.name] ?? 0
            document.accountsMax = row.accountsMax
            document.pools = row.pools
            document.rate = row.rate?.text
            document.priority = row.priority.label
            document.messagesMax = row.messagesMax
            document.bytesMax = row.bytesMax
            document.handlesPersonalData = row.handlesPersonalData
            return document
        }
    }

    /// After a failure, some accounts may not be cut down yet. Repeating it completes that.
    func updatePlatform(_ name: String, _ request: PlatformRequest, audit: AuditRow) async throws {
        for _ in 0..<Self.attemptsMax {
            let found = try await self.current(platform: name)
            let platform = try self.changed(found.row, by: request)
            let batch = TableBatch(replacing: found, with: platform)
            guard try await self.node.tables.commitUnlessConflict(batch, audit: audit) else {
                continue
            }
            try await self.fitAccounts(to: platform)
            await self.node.waitUntilPeersApply()
            return
        }
        throw APIError(.conflict, "the platform \(name) keeps changing; try again")
    }

    private func fitAccounts(to platform: Platform) async throws(NodeError) {
        try await self.node.tables.update(AccountRow.self, pageRows: Self.batchAccounts) {
            found, batch in
            guard found.row.platform == platform.name, found.row.life == .active,
                !found.row.hasFixedLimits
            else { return }
            let fitted = platform.fitted(found.row, inQueueOf: self.queueLimit)
            if fitted != found.row { batch.put(fitted, if: .version(found.version)) }
        }
    }

    private func changed(_ old: Platform, by request: PlatformRequest) throws(APIError) -> Platform
    {
        // They are read as an account's are.
        var (platform, limits) = (old, AccountRequest())
        var largest = AccountOptions()
        limits.options["rate"] = request.rate.map(JSON.text)
        limits.options["priority"] = request.priority.map(JSON.text)
        try self.apply(limits, to: &largest)
        if request.rate != nil { platform.rate = largest.rate }
        if request.priority != nil { platform.priority = largest.priority }
        if let grant = request.handlesPersonalData { platform.handlesPersonalData = grant }
        if let most = request.accountsMax { platform.accountsMax = most }
        if let most = request.messagesMax { platform.messagesMax = UInt64(most) }
        if let most = request.bytesMax { platform.bytesMax = UInt64(most) }
        guard let pools = request.pools?.map({ $0.lowercased() }) else { return platform }
        guard (1...Platform.poolsMax).contains(pools.count) else {
            throw .invalid("pools takes 1 … \(Platform.poolsMax) names")
        }
        if let unknown = pools.first(where: { !$0.isEmpty && !self.poolNames.contains($0) }) {
            throw .invalid("pools: no [[pool]] is named \(unknown.prefix(100))")
        }
        let added = pools.filter { !platform.pools.contains($0) }
        if let fault = self.accounts.settings.fault(ofDedicating: added, to: "a platform") {
            throw .invalid("pools: \(fault)")
        }
        platform.pools = pools
        return platform
    }
}

extension Platform {
    func refuseForeignPause(of account: AccountRow) throws(APIError) {
        guard account.pause?.isByPlatform == false else { return }
        throw APIError(.forbidden, "\(account.name) has a pause that only the operator can end")
    }
}

extension AccountRow {
    /// Replaces the account's addresses at its platform's domains.
    mutating func allow(_ texts: [String]) throws(APIError) {
        guard texts.isEmpty || !self.platform.isEmpty else {
            throw .invalid("senders is only for an account that belongs to a platform")
        }
        let excess = APIError.invalid(
            "senders takes at most \(AllowedSenders.entriesMax) entries, with "
                + "\(AllowedSenders.bytesMax) bytes in total")
        guard texts.count <= AllowedSenders.entriesMax else { throw excess }
        var entries: [String] = []
        for text in texts {
            guard text.utf8.count <= AllowedSenders.bytesMax else { throw excess }
            guard let entry = AllowedSenders.entry(text) else {
                throw .invalid(
                    "senders takes NAME@DOMAIN, PREFIX*@DOMAIN or *@DOMAIN, not "
                        + String(text.prefix(100)).debugDescription)
            }
            if !entries.contains(entry) { entries.append(entry) }
        }
        self.options.senders = entries
        if !entries.isEmpty { self.hasHadSenders = true }
        guard self.senders.text.utf8.count <= AllowedSenders.bytesMax else { throw excess }
    }

    /// Its name in a request.
    fileprivate func firstLimit(differingFrom other: Self) -> String? {
        let limits: Set = ["rate", "pool", "priority", "max_queued_messages", "max_queued_bytes"]
        return AccountOption.all.first {
            limits.contains($0.name) && $0.json(self.options) != $0.json(other.options)
        }?.name
    }
}
