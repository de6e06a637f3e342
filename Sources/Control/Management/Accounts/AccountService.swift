// AccountService.swift - reads and changes the accounts.
//
// An account is a row of a replicated table. Any node can change the row, so two changes can
// overlap. `edit` therefore reads the current row, and replaces it only if its version is still the
// same. After a conflict, `edit` starts again, and it gives up after ten attempts.
//
// For example, an operator changes an account's rate while the account is being paused. If the
// pause commits first, the new rate is applied again to the paused row, so neither change is lost.
//
// A change and its audit entry are committed together. The service then waits for the peers to
// apply the change, because the caller's next request may reach another node. A platform can reach
// only its own accounts. The options of a declared account cannot be changed here.
//
// See       AccountRemoval, DeclaredAccounts; Docs/Internals/Access.md#accounts.

import API
package import Cluster
package import Directories
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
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

    package init(
        _ node: NodeAccess, accounts: ClusterAccounts, keys: APIKeyDirectory,
        queue: any TenantQueue, webhooks: WebhookService
    ) {
        self.node = node
        self.accounts = accounts
        self.keys = keys
        self.queue = queue
        self.webhooks = webhooks
    }

    var queueLimit: AccountLoad { self.accounts.settings.queueLimit }
    var poolNames: [String] { self.accounts.settings.pools.map(\.name) }
    var routedAccounts: [String] {
        self.accounts.settings.routes.flatMap(\.accounts).map { $0.lowercased() }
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
        let found = try await search.accounts(
            of: platform, at: self.node, adding: self.accounts.unstored)
        let start = search.offset ?? found.prefix { $0.name <= query.after ?? "" }.count
        let limit = query.limit ?? AccountsQuery.usualLimit
        let page = found.dropFirst(start).prefix(limit)
        var list = AccountsDocument()
        (list.accounts, list.total) = (await self.documents(of: Array(page)), found.count)
        if page.endIndex < found.count {
            list.next = search.offset == nil ? page.last?.name : "\(page.endIndex)"
        }
        if query.after == nil, search.state == nil, platform == nil {
            let names = self.accounts.settings.accounts.map(\.name)
            list.inSettings = Array(names.filter(search.finds).sorted().prefix(limit))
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
        var found = try await self.stored(name)?.row
        if found?.life ?? .deleted == .deleted {
            found = self.accounts.unstored.first { $0.name == name }
        }
        guard let row = found, row.isReached(by: platform) else {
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
        guard platform == nil, self.accounts.declaration(of: name) != nil else {
            return APIError(.noSuchAccount, "no account is named \(name.prefix(100))")
        }
        return APIError(.conflict, "the declared account \(name) is not stored yet; try again")
    }

    func documents(of rows: [AccountRow]) async -> [AccountDocument] {
        let (limit, now) = (self.queueLimit, SystemClock.wallTime())
        let found = await self.node.peek { queue, _ in
            var found: [(load: AccountLoad, results: AccountDocument.Results)] = []
            for row in rows {
                found.append(
                    (queue.usedQuota(of: row), .init(of: row, in: queue, at: now)))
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
        account.options = AccountOptions()
        if let platform = platform?.row {
            account = platform.fitted(account, inQueueOf: self.queueLimit)
            account.options.platform = platform.name
            account.isMadeByPlatform = true
        }
        try await self.apply(request.limits, to: &account, within: platform?.row)
        if account.isOwn, request.limits.options["own"] == nil {
            account.isOwnByDefault = await self.node.peekLevel() >= FeatureLevel.statedKinds
        }
        var former = try await self.current(account: name)
        let taken = APIError(.accountExists, "the name \(name) is taken")
        if let declaration = self.accounts.declaration(of: name) {
            throw platform == nil ? declaration : taken
        }
        if let found = former, found.row.life != .active {
            guard platform == nil || !found.row.keepsSuppressions else { throw taken }
            former = try await self.clearName(
                of: found, keepsSuppressions: request.keepsSuppressions)
        }
        if let row = former?.row, row.life != .deleted {
            throw Self.refusal(ofNameOf: row, isByOperator: platform == nil)
        }
        try await OwnerGuard(self.node).check(account, over: nil, under: self.accounts.settings)
        try await self.refuseIfOwnMailIsQueued(for: account)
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

    private static func refusal(ofNameOf row: AccountRow, isByOperator: Bool) -> APIError {
        guard row.life == .active else {
            return APIError(.conflict, "the account \(row.name) is still being deleted; try again")
        }
        if row.isDeclared, isByOperator {
            return APIError(.conflict, "the account \(row.name) is being disabled; try again")
        }
        if row.isDisabled, isByOperator { return Self.removed(row) }
        return APIError(.accountExists, "the account \(row.name) exists")
    }

    /// Only the operator knows whether the name goes to the same sender again.
    static func removed(_ row: AccountRow) -> APIError {
        APIError(
            .accountExists,
            "a removed account of this name still has its keys, webhooks and data; for the same "
                + "sender, first run posthouse account update \(row.name) --enable, and for "
                + "another, posthouse account delete \(row.name)")
    }

    /// Queued mail has the id of the former kind, and would escape the account's pause and limits.
    func refuseChangeOfKind(whileMailOf old: AccountRow) async throws(APIError) {
        guard await self.node.peek({ queue, _ in queue.load(of: old).messages > 0 }) else { return }
        throw APIError(
            .mailQueued,
            "own can change only while \(old.name) has no queued mail; see posthouse queue list "
                + "--account \(old.name)")
    }

    /// - Parameter getsDomain: the same change declares a domain for the account.
    func refuseUnstatedKind(of account: AccountRow, getsDomain: Bool = false) async throws {
        guard let objection = AccountKind.objection(toDomainOf: account) else { return }
        let domains = try await self.node.readRows(SigningDomain.self).all(prefix: account.key)
        let hasDomain = domains.contains {
            // The settings that are being checked decide about a declared account's declared rows.
            account.isDeclared ? $0.provenance == .command : !$0.isDisabled
        }
        guard getsDomain || hasDomain else { return }
        throw APIError.invalid(objection)
    }

    /// The customer could cancel that mail, and its deletion would drop it.
    func refuseIfOwnMailIsQueued(for account: AccountRow) async throws(APIError) {
        guard !account.isOwn,
            await self.node.peek({ queue, _ in queue.hasOwnMail(named: account.name) })
        else { return }
        throw APIError(
            .conflict,
            "mail of a former account \(account.name) is queued; wait until it has left, or run: "
                + "posthouse queue drop --account \(account.name)")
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
            let old = account
            try await self.apply(request, to: &account, within: platform)
            if account.options != old.options { try self.refuseIfDeclared(old, by: platform) }
            if old.isDeclared { account = old }
            if request.enables == true { account.isDisabled = false }
            if request.options["own"] != nil, !old.isDeclared { account.isOwnByDefault = false }
            if account.options != old.options { try await self.refuseUnstatedKind(of: account) }
            if account.isOwn != old.isOwn { try await self.refuseChangeOfKind(whileMailOf: old) }
            try await access.settle(account, formerPlatform: old.platform)
        }
        if access.isKept == false {
            try await access.end(in: changed.name, except: changed.options.platform, false)
            await self.node.waitUntilPeersApply()
        }
        return changed
    }

    /// A platform does not learn the operator's paths.
    func refuseIfDeclared(_ account: AccountRow, by platform: Platform?) throws(APIError) {
        let declaration = self.accounts.declaration(of: account.name)
        guard account.isDeclared || declaration != nil else { return }
        if let declaration, platform == nil { throw declaration }
        throw APIError(.fromFile, "the account \(account.name) is declared in the settings")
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
            if platform != nil, account.pause?.stream != nil {
                // The pause stays the brake's, so that the platform cannot end it.
                account.pause?.stream = nil
                return
            }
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
            try await OwnerGuard(self.node).check(
                account, over: found.row, under: self.accounts.settings)
            batch.append(AccountKind.batch(storing: account, over: found))
            guard try await self.node.tables.commitUnlessConflict(batch, audit: audit) else {
                continue
            }
            await self.node.waitUntilPeersApply()
            return await self.documents(of: [account])[0]
        }
        throw APIError(.conflict, "the account \(name) keeps changing; try again")
    }

    func apply(_ request: AccountRequest, to options: inout AccountOptions) throws(APIError) {
        let formerPool = options.pool
        if request.usesDefaultQuota == true { (options.messagesMax, options.bytesMax) = (nil, nil) }
        if request.usesDefaultHistory == true {
            (options.keepsSubjects, options.keepContent, options.keepContentBytes) = (nil, nil, nil)
        }
        for option in AccountOption.all {
            guard let json = request.options[option.name] else { continue }
            do {
                try option.set(json, in: &options)
            } catch {
                throw .invalid("\(option.name): \(error.what.prefix(300)); \(error.remedy)")
            }
        }
        options = options.resolved
        if let (option, fault) = options.contradiction {
            throw .invalid("\(option): \(fault.what); \(fault.remedy)")
        }
        guard request.options["pool"] == nil || (self.poolNames + [""]).contains(options.pool)
        else {
            throw .invalid("pool: no [[pool]] is named \(options.pool)")
        }
        if options.pool != formerPool,
            let fault = self.accounts.settings.fault(ofDedicating: [options.pool], to: "an account")
        {
            throw .invalid("pool: \(fault)")
        }
    }
}

extension AccountDocument {
    fileprivate init(_ row: AccountRow, _ load: AccountLoad, queueLimit: AccountLoad) {
        self.init()
        (self.name, self.created) = (row.name, row.createdAt.rfc3339)
        self.state = row.shownState
        (self.queuedMessages, self.queuedBytes) = (load.messages, load.bytes)
        (self.isDeclared, self.hasFixedLimits) = (row.isDeclared, row.hasFixedLimits)
        self.options = row.options
        if !row.isOwn {
            let quota = AccountQuota.of(row, inQueueOf: queueLimit)
            self.options.messagesMax = Int(clamping: quota.messages)
            self.options.bytesMax = Int(clamping: quota.bytes)
        }
        self.pause = row.pause.map {
            var pause = Pause()
            (pause.reason, pause.by, pause.time) = ($0.reason, $0.by, $0.at.rfc3339)
            pause.stream = $0.stream?.rawValue
            pause.dailyAllowance = $0.allowance?.recipients
            return pause
        }
    }
}
