// AccountService.swift - reads and changes the managed accounts.
//
// A managed account is created through the API, and is a row of a replicated table. Any node can
// change the row, so two changes can overlap. `edit` therefore reads the current row, and replaces
// it only if its version is still the same. After a conflict, `edit` starts again, and it gives up
// after ten attempts.
//
// For example, an operator changes an account's rate while the account is being paused. If the
// pause commits first, the new rate is applied again to the paused row, so neither change is lost.
//
// A change and its audit entry are committed together. The service then waits for the peers to
// apply the change, because the caller's next request may reach another node. A platform can reach
// only its own accounts. An `[[account]]` of the settings cannot be changed here.
//
// See       AccountRemoval; Docs/Internals/Access.md#accounts.

import API
package import Cluster
package import Directories
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
package import Settings
import Synchronization
import Tables
package import Tenants

package final class AccountService: Sendable {
    private static let reasonBytesMax = 500
    /// A change is attempted this many times while others change the same account.
    static let attemptsMax = 10

    let node: NodeAccess
    let accounts: ClusterAccounts
    let keys: APIKeyDirectory
    let queue: any TenantQueue  // `any`: Operations is beside this target
    let webhooks: WebhookService
    /// The accounts that a task of this node is removing.
    let removals = Mutex<Set<String>>([])
    /// A platform makes one account at a time at this node.
    let creations = KeyedLock()
    private let settings: Mutex<Settings>

    package init(
        _ node: NodeAccess, _ settings: Settings, accounts: ClusterAccounts, keys: APIKeyDirectory,
        queue: any TenantQueue, webhooks: WebhookService
    ) {
        self.node = node
        self.accounts = accounts
        self.keys = keys
        self.queue = queue
        self.webhooks = webhooks
        self.settings = Mutex(settings)
    }

    package func use(_ settings: Settings) {
        self.settings.withLock { $0 = settings }
    }

    var queueLimit: AccountLoad { self.settings.withLock { $0.queueLimit } }
    var poolNames: [String] { self.settings.withLock { $0.pools.map(\.name) } }
    var routedAccounts: [String] {
        self.settings.withLock { $0.routes }.flatMap(\.accounts).map { $0.lowercased() }
    }

    /// In a path, a name of dots alone would mean a folder.
    static func isName(_ name: String) -> Bool {
        Settings.isName(name) && name.contains { $0 != "." }
    }

    // MARK: Reading.

    func listAccounts(
        _ query: AccountsQuery, of platform: String?
    ) async throws -> AccountsDocument {
        let search = try AccountSearch(query)
        let found = try await search.accounts(of: platform, at: self.node)
        let start = search.offset ?? found.prefix { $0.name <= query.after ?? "" }.count
        let limit = query.limit ?? AccountsQuery.usualLimit
        let page = found.dropFirst(start).prefix(limit)
        var list = AccountsDocument()
        (list.accounts, list.total) = (await self.documents(of: Array(page)), found.count)
        if page.endIndex < found.count {
            list.next = search.offset == nil ? page.last?.name : "\(page.endIndex)"
        }
        if query.after == nil, search.state == nil, platform == nil {
            list.inSettings = Array(
                self.accounts.configuredNames.filter(search.finds).sorted().prefix(limit))
        }
        return list
    }

    func showAccount(
        _ given: String, of platform: String? = nil
    ) async throws -> AccountDocument {
        let name = given.lowercased()
        if self.accounts.row(name) == nil, self.node.isClustered {
            _ = await self.node.tryReadBarrier()
        }
        guard let row = try await self.stored(name)?.row, row.life != .deleted,
            row.isReached(by: platform)
        else {
            throw self.absence(of: name, for: platform)
        }
        return await self.documents(of: [row])[0]
    }

    func stored(_ name: String) async throws(NodeError) -> Versioned<AccountRow>? {
        try await self.node.tables.row(AccountRow.self, RowKey(name))
    }

    /// The row as the whole cluster has it now.
    func current(account name: String) async throws(NodeError) -> Versioned<AccountRow>? {
        try await self.node.awaitCurrentState()
        return try await self.stored(name)
    }

    func absence(of name: String, for platform: String? = nil) -> APIError {
        platform == nil && self.accounts.configuredNames.contains(name)
            ? APIError(.fromFile, "\(name) is an [[account]] of the settings; change it there")
            : APIError(.noSuchAccount, "no account is named \(name.prefix(100))")
    }

    func documents(of rows: [AccountRow]) async -> [AccountDocument] {
        let (limit, now) = (self.queueLimit, SystemClock.wallTime())
        let found = await self.node.peek { queue, _ in
            var found: [(load: AccountLoad, results: AccountDocument.Results)] = []
            for row in rows {
                found.append(
                    (queue.usedQuota(ofAccount: row.name), .init(of: row, in: queue, at: now)))
            }
            return found
        }
        return zip(rows, found).map {
            var document = AccountDocument($0, $1.load, queueLimit: limit)
            document.results = $1.results
            return document
        }
    }

    // MARK: Changes.

    /// - Throws: `PlatformChanged`, if `platform` is outdated.
    func createAccount(
        _ request: NewAccountRequest, within platform: Versioned<Platform>?, audit: AuditRow
    ) async throws -> AccountDocument {
        let name = request.name.lowercased()
        guard Self.isName(name) else {
            throw APIError.invalid("name takes 1 to 63 of a-z, 0-9, \"-\", \"_\" and \".\"")
        }
        var account = AccountRow(name: name, createdAt: SystemClock.wallTime())
        if let platform = platform?.row {
            account = platform.fitted(account, inQueueOf: self.queueLimit)
            account.platform = platform.name
            account.isMadeByPlatform = true
        }
        try await self.apply(request.limits, to: &account, within: platform?.row)
        try await self.allow(request.limits.senders, for: &account)
        guard !self.accounts.configuredNames.contains(name) else { throw self.absence(of: name) }
        var former = try await self.current(account: name)
        if request.limits.complaints == nil { account.options.complaintsStopAll = true }
        if let found = former, found.row.life != .active {
            guard platform == nil || !found.row.keepsSuppressions else {
                throw APIError(.accountExists, "the name \(name) is taken")
            }
            former = try await self.clearName(
                of: found, keepsSuppressions: request.keepsSuppressions)
        }
        if let life = former?.row.life, life != .deleted {
            throw APIError(
                .accountExists,
                "the account \(name) " + (life == .active ? "exists" : "is still being deleted"))
        }
        if await self.node.peek({ queue, _ in queue.hasSender(named: name) }),
            try await self.hasMail(ofAccount: name)
        {
            throw APIError(
                .conflict,
                "mail of a former [[account]] \(name) is queued; wait until it has left, or run: "
                    + "posthouse queue drop --account \(name)")
        }
        var batch = TableBatch()
        batch.put(account, if: .unchanged(former))
        if let platform { batch.append(try await self.takePlace(for: name, in: platform)) }
        let result = try await self.node.tables.change(batch, audit: audit)
        if case .conflict(1) = result { throw PlatformChanged() }
        if case .conflict = result { throw APIError(.accountExists, "the account \(name) exists") }
        guard case .applied = result else { throw NodeError(result) }
        await self.node.waitUntilPeersApply()
        return await self.documents(of: [account])[0]
    }

    /// Does nothing if an earlier run of `posthouse dev` has made it.
    package func createDevAccount() async throws {
        guard try await self.current(account: Settings.devAccount) == nil else { return }
        var request = NewAccountRequest()
        request.name = Settings.devAccount
        let audit = self.node.auditRow(
            action: "createAccount", summary: "account created", facts: ["account": request.name])
        _ = try await self.createAccount(request, within: nil, audit: audit)
    }

    func updateAccount(
        _ name: String, _ request: AccountRequest, of platform: String?,
        access: PlatformAccess, audit: AuditRow
    ) async throws -> AccountDocument {
        let changed = try await self.edit(name, of: platform, audit) { account, platform in
            let former = account.platform
            try await self.apply(request, to: &account, within: platform)
            try await self.allow(request.senders, for: &account)
            try await access.settle(account, formerPlatform: former)
        }
        if access.isKept == false {
            try await access.end(in: changed.name, except: changed.platform ?? "", false)
            await self.node.waitUntilPeersApply()
        }
        return changed
    }

    /// A later pause replaces the reason of an earlier one.
    ///
    /// - Parameter by: an operator, or the part of the cluster that decides it.
    func pauseAccount(
        _ name: String, reason: String, by: String, of platform: String?, audit: AuditRow
    ) async throws -> AccountDocument {
        guard reason.utf8.count <= Self.reasonBytesMax,
            !reason.hasControlCharacter
        else { throw APIError.invalid("reason takes one line of at most 500 bytes") }
        let pause = AccountRow.Pause(
            reason: reason, by: String(String.UnicodeScalarView(by.unicodeScalars.prefix(200))),
            at: SystemClock.wallTime())
        return try await self.edit(name, of: platform, audit) { account, platform in
            try platform?.refuseForeignPause(of: account)
            account.pause = pause
            account.pause?.isByPlatform = platform != nil
        }
    }

    func resumeAccount(
        _ name: String, of platform: String?, audit: AuditRow
    ) async throws -> AccountDocument {
        try await self.edit(name, of: platform, audit) { account, platform in
            try platform?.refuseForeignPause(of: account)
            account.pause = nil
        }
    }

    /// - Parameter platform: the requesting platform, or nil for an operator.
    func edit(
        _ given: String, of platform: String?, _ audit: AuditRow,
        _ change: (inout AccountRow, Platform?) async throws -> Void
    ) async throws -> AccountDocument {
        let name = given.lowercased()
        for _ in 0..<Self.attemptsMax {
            guard let found = try await self.current(account: name), found.row.life == .active,
                found.row.isReached(by: platform)
            else { throw self.absence(of: name, for: platform) }
            var (account, batch) = (found.row, TableBatch())
            var limits: Platform?
            if let platform {
                let stored = try await self.stored(platform: platform)
                batch.require(stored)
                limits = stored.row
            }
            try await change(&account, limits)
            batch.put(account, if: .version(found.version))
            guard try await self.node.tables.commitUnlessConflict(batch, audit: audit) else {
                continue
            }
            await self.node.waitUntilPeersApply()
            return await self.documents(of: [account])[0]
        }
        throw APIError(.conflict, "the account \(name) keeps changing; try again")
    }

    func apply(_ request: AccountRequest, to account: inout AccountRow) throws(APIError) {
        if let text = request.rate {
            let rate = Settings.Rate(text)
            guard rate != nil || text.isEmpty else {
                throw .invalid("rate takes a number for each s, m, h or d, such as 50000/h")
            }
            account.rate = rate.map { AccountRate(count: $0.count, per: $0.per) }
        }
        if let pool = request.pool?.lowercased() {
            guard pool.isEmpty || self.poolNames.contains(pool) else {
                throw .invalid("pool: no [[pool]] is named \(pool.prefix(100))")
            }
            account.pool = pool
        }
        if let text = request.priority {
            guard let priority = Priority.allCases.first(where: { $0.label == text }) else {
                throw .invalid("priority takes high, normal or low")
            }
            account.priority = priority
        }
        if request.usesDefaultQuota == true { (account.messagesMax, account.bytesMax) = (nil, nil) }
        if let most = request.messagesMax { account.messagesMax = UInt64(most) }
        if let most = request.bytesMax { account.bytesMax = UInt64(most) }
        if let choice = request.suppressesBadMailboxes { account.suppressesBadMailboxes = choice }
        if let choice = request.replacesSender { account.replacesSender = choice }
        if let choice = request.forwardsBounces { account.forwardsBounces = choice }
        if let grant = request.handlesPersonalData { account.handlesPersonalData = grant }
        try account.options.apply(request)
    }
}

extension Priority {
    var label: String {
        switch self {
        case .low: "low"
        case .normal: "normal"
        case .high: "high"
        }
    }
}

extension AccountDocument {
    fileprivate init(_ row: AccountRow, _ load: AccountLoad, queueLimit: AccountLoad) {
        self.init()
        (self.name, self.created) = (row.name, row.createdAt.rfc3339)
        self.state =
            switch row.life {
            case .active: row.pause == nil ? "active" : "paused"
            case .dropping: "deleting"
            case .deleted: "deleted"
            }
        (self.rate, self.pool) = (row.rate?.text, row.pool.nilIfEmpty)
        self.priority = row.priority.label
        (self.queuedMessages, self.queuedBytes) = (load.messages, load.bytes)
        let quota = AccountQuota.of(row, inQueueOf: queueLimit)
        (self.messagesMax, self.bytesMax) = (quota.messages, quota.bytes)
        self.suppressesBadMailboxes = row.suppressesBadMailboxes
        (self.replacesSender, self.forwardsBounces) = (row.replacesSender, row.forwardsBounces)
        self.hasFixedLimits = row.hasFixedLimits
        self.senders = row.senders.entries
        self.handlesPersonalData = row.handlesPersonalData
        row.options.describe(in: &self)
        self.platform = row.platform.nilIfEmpty
        self.pause = row.pause.map {
            var pause = Pause()
            (pause.reason, pause.by, pause.time) = ($0.reason, $0.by, $0.at.rfc3339)
            return pause
        }
    }
}
