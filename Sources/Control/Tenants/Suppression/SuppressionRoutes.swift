// SuppressionRoutes.swift - reads and changes suppression lists.

import API
import Cluster
import Directories
package import HTTPServer
import Logging
import MailQueue
import Networking
import Primitives
import QueueModel
import SMTP
import Settings
import Tables

extension RouteList<SuppressionService> {
    package static var suppressions: Self {
        var routes = Self()
        routes.add(API.listSuppressions) { service, call, input in
            try await service.show(call, input.query)
        }
        routes.add(API.addSuppressions) { service, call, input in
            try await service.edit(call, input.body.addition(), named: "add", input.body)
        }
        routes.add(API.removeSuppressions) { service, call, input in
            if input.body.importID != nil { return try await service.undo(call, input.body) }
            return try await service.edit(call, input.body.removal(), named: "remove", input.body)
        }
        return routes
    }
}

extension SuppressionService {
    /// The list that a request is about. An operator who names a mail list and no account means
    /// the mail that has no account.
    private func list(_ call: Call, account: String?, mailList: String? = nil, cause: String? = nil)
        async throws -> SuppressionList
    {
        guard let name = try call.account(named: account?.lowercased()) else {
            if mailList != nil { return .account("", keyID: call.caller.keyID) }
            guard cause == nil else { throw APIError.invalid("cause needs an account or a list") }
            return .global
        }
        let row = try await self.node.tables.row(AccountRow.self, RowKey(name))?.row
        // The entries of an `[[account]]` outlast it, and other mail may still inherit them.
        let isLeftOver = await self.node.peek { queue, _ in
            row == nil && !name.isEmpty
                && queue.records.tables.count(of: AccountSuppression.table, owner: name) > 0
        }
        if row?.keepsSuppressions != true, !isLeftOver { try await self.accounts.require(name) }
        return .account(name, keyID: call.caller.keyID)
    }

    fileprivate func show(_ call: Call, _ query: SuppressionQuery) async throws
        -> SuppressionsDocument
    {
        var filter = SuppressionFilter(address: query.address, after: query.after)
        filter.scope = try query.list.map(parseScope)
        filter.causes = try query.cause.map { [try parseCause($0)] } ?? []
        filter.since = query.sinceMilliseconds.map(WallTime.init(millisecondsAgo:))
        let limit = query.limit ?? SuppressionQuery.usualLimit
        // An export is imported into one list, so it must not mix several.
        let scope = query.isExport == true ? nil : call.listedAccounts
        guard let scope else { return try await self.show(call, query, filter, limit: limit) }
        let search = try AccountListsSearch(scope, filter)
        var answer = SuppressionsDocument()
        if call.wholePlatform != nil {
            answer.isEnabled = true
        } else if search.isUnderWay {
            let first = try await self.show(call, query, SuppressionFilter(), limit: 1)
            answer.isEnabled = first.isEnabled
            answer.total = first.total
        } else {
            answer = try await self.show(call, query, filter, limit: limit)
        }
        guard answer.next == nil else { return answer }
        let page = try await search.page(limit: max(0, limit - answer.entries.count), in: self)
        answer.accountEntries = page.entries.map { .init($0.entry, account: $0.account) }
        answer.next = page.next
        return answer
    }

    /// A page of one list.
    private func show(
        _ call: Call, _ query: SuppressionQuery, _ filter: SuppressionFilter, limit: Int
    ) async throws -> SuppressionsDocument {
        guard call.wholePlatform == nil else {
            throw APIError.invalid("a platform has no list of its own; name one account")
        }
        let list = try await self.list(call, account: query.account, mailList: query.list)
        let page =
            list == .global
            ? try await self.pageWithoutAccount(filter, limit: limit)
            : try await self.page(of: list, filter, limit: limit)
        var answer = SuppressionsDocument()
        answer.isEnabled = page.isEnabled
        answer.total = page.total
        answer.next = page.next
        answer.entries = page.entries.map { .init($0, account: nil) }
        guard query.isExport == true else { return answer }
        try await self.addKeys(to: &answer, of: list, call)
        if page.next == nil, await self.inherits(list.accountName) { answer.inherits = true }
        return answer
    }

    /// With the key, a list of likely addresses tells whom the erased entries stand for.
    private func addKeys(
        to page: inout SuppressionsDocument, of list: SuppressionList, _ call: Call
    ) async throws(APIError) {
        let keys = await self.node.addressKeys(of: list.accountName)
        guard !keys.isEmpty else { return }
        guard await call.has(.erase), !call.hasTestKey else {
            throw APIError(
                .forbidden,
                "this list has erased addresses, so its export needs the permission erase and no "
                    + "test key; `suppress list -o csv` shows it")
        }
        for (index, entry) in page.entries.enumerated() where AddressKey.isPseudonym(entry.address)
        {
            let names = keys.compactMap { $0.exported(entry.address) }
            page.entries[index].address = names.first ?? entry.address
        }
    }

    fileprivate func undo(_ call: Call, _ request: SuppressionRequest) async throws
        -> SuppressedDocument
    {
        guard await call.has(.operateAccount) else {
            throw APIError(.forbidden, "this key's role cannot undo an import")
        }
        var plain = SuppressionRequest()
        (plain.account, plain.importID) = (request.account, request.importID)
        plain.after = request.after
        guard request == plain else {
            throw APIError.invalid("import takes only account and after")
        }
        let list = try await self.list(call, account: request.account)
        var answer = SuppressedDocument()
        (answer.changed, answer.next) = try await self.undoImport(
            request.batch(), in: list, after: request.after ?? "")
        var details: Logger.Metadata = [
            "import": "\(request.importID ?? "")", "changed": "\(answer.changed)",
        ]
        if list != .global { details["account"] = "\(list.accountName)" }
        await call.audit("import of suppressions undone", details)
        return answer
    }

    fileprivate func edit(
        _ call: Call, _ edit: SuppressionEdit, named verb: String, _ request: SuppressionRequest
    ) async throws -> SuppressedDocument {
        let count = request.addresses?.count ?? request.entries?.count ?? 1
        guard (1...SuppressionRequest.entriesMax).contains(count) else {
            throw APIError.invalid("a request takes 1 … \(SuppressionRequest.entriesMax) addresses")
        }
        // An import must not copy millions of addresses into the log.
        let line = request.entries == nil ? request.line : "\(count) entries"
        var answer = SuppressedDocument()
        var details: Logger.Metadata = ["action": "\(verb)", "request": "\(line)"]
        let list = try await self.list(
            call, account: request.account, mailList: request.list, cause: request.cause)
        if case .account(let name, _) = list { details["account"] = "\(name)" }
        if let id = request.importID { details["import"] = "\(id)" }
        if await call.has(.operateAccount) {
            answer.changed = try await self.edit(list, request.withScopesAndCauses(edit))
        } else {
            answer.changed = try await self.liftBounces(list, request.withScopesAndCauses(edit))
        }
        details["changed"] = "\(answer.changed)"
        await call.audit(
            list == .global
                ? "suppression list changed by an operator"
                : "an account's suppression list changed",
            details)
        return answer
    }
}

extension SuppressionsDocument.Entry {
    fileprivate init(_ found: SuppressionEntry, account: String?) {
        self.init()
        self.address = found.address
        self.account = account
        self.reason = found.reason
        self.since = found.since?.rfc3339 ?? ""
        self.cause = found.cause.label
        self.list = found.scope == .allMail ? nil : found.scope.text
        // In whole seconds, since each conversion from queue time differs a little.
        self.expires = found.expires.map {
            WallTime(milliseconds: ($0.milliseconds + 500) / 1000 * 1000).rfc3339
        }
        self.isAutomatic = found.isAutomatic
        self.fromHash = found.author?.text
        self.importID = found.batch == 0 ? nil : String(found.batch, radix: 16)
    }
}

extension SuppressionRequest {
    fileprivate func addition() throws(APIError) -> SuppressionEdit {
        let reason = try Self.checked(self.reason ?? "")
        let batch = try self.batch()
        switch (self.addresses, self.entries, self.sinceMilliseconds) {
        case (let addresses?, nil, nil):
            return .add(
                addresses.map {
                    SuppressionEntry(address: $0, cause: .manual, reason: reason, batch: batch)
                })
        case (nil, let entries?, nil):
            return .addImported(
                try entries.map { entry throws(APIError) in
                    SuppressionEntry(
                        address: entry.address, cause: .imported,
                        reason: try Self.checked(entry.reason ?? reason),
                        since: try Self.time(entry.since, named: "since"),
                        isAutomatic: entry.isAutomatic == true,
                        expires: try Self.time(entry.expires, named: "expires"), batch: batch)
                })
        case _: throw .invalid("add takes addresses or entries, and no since_ms")
        }
    }

    /// 0 without an import.
    fileprivate func batch() throws(APIError) -> UInt64 {
        guard let importID else { return 0 }
        guard let batch = UInt64(importID, radix: 16), batch != 0 else {
            throw .invalid("import takes up to 16 hexadecimal digits, not all of them 0")
        }
        return batch
    }

    private static func checked(_ reason: String) throws(APIError) -> String {
        guard reason.utf8.count <= Suppression.reasonBytesMax else {
            throw .invalid("reason takes \(Suppression.reasonBytesMax) bytes at most")
        }
        return reason
    }

    private static func time(_ text: String?, named name: String) throws(APIError) -> WallTime? {
        guard let text else { return nil }
        guard let time = try StatedTime.read(text, named: name, at: SystemClock.wallTime()),
            (0..<253_402_300_800_000).contains(time.milliseconds)
        else {
            throw .invalid("\(name) takes a time from 1970 to 9999, such as 2026-03-02T22:00:00Z")
        }
        return time
    }

    fileprivate func removal() throws(APIError) -> SuppressionEdit {
        switch (self.addresses, self.entries, self.sinceMilliseconds) {
        case _ where self.cause != nil: throw .invalid("remove takes no cause")
        case (nil, nil, _?) where self.list != nil: throw .invalid("since_ms takes no list")
        case (let addresses?, nil, nil): .remove(addresses)
        case (nil, nil, let age?): .removeSince(WallTime(millisecondsAgo: age))
        case _: throw .invalid("remove takes either addresses, since_ms or import")
        }
    }

    /// Completes an edit that was made from this request with what only accounts' lists have.
    fileprivate func withScopesAndCauses(_ edit: SuppressionEdit) throws -> SuppressionEdit {
        let scope = try self.list.map(parseScope) ?? .allMail
        let cause = try self.cause.map(parseCause)
        func completed(_ entries: [SuppressionEntry]) throws -> [SuppressionEntry] {
            try entries.indices.map { index in
                let given = self.entries?[index]
                var entry = entries[index]
                entry.scope = try given?.list.map(parseScope) ?? scope
                entry.cause = try given?.cause.map(parseCause) ?? cause ?? entry.cause
                entry.author = try given?.fromHash.map(parseAuthor)
                guard entry.author == nil || entry.scope == .allLists && entry.cause == .complaint
                else {
                    throw APIError.invalid("from_hash needs the list * and the cause complaint")
                }
                // A reader's later complaints rely on this entry, so the entry must not end.
                guard entry.author == nil || entry.expires == nil else {
                    throw APIError.invalid("an entry with from_hash cannot expire")
                }
                return entry
            }
        }
        switch edit {
        case .add(let entries): return .add(try completed(entries))
        case .addImported(let entries): return .addImported(try completed(entries))
        case .remove(let addresses, _): return .remove(addresses, scope: scope)
        case .replace, .removeSince: return edit
        }
    }
}

private func parseScope(_ list: String) throws(APIError) -> SuppressionScope {
    guard let scope = SuppressionScope(text: list), scope != .allMail else {
        throw .invalid("list takes \(MailList.rule); or a List-Id in <>; or * or **")
    }
    return scope
}

private func parseAuthor(_ text: String) throws(APIError) -> AuthorHash {
    guard let author = AuthorHash(text: text) else {
        throw .invalid("from_hash takes h and 12 hexadecimal digits, as an export has them")
    }
    return author
}

private func parseCause(_ label: String) throws(APIError) -> SuppressionCause {
    let causes = SuppressionCause.allCases.filter { $0 != .operatorEntry }
    guard let cause = causes.first(where: { $0.label == label }) else {
        throw .invalid("cause takes one of \(causes.map(\.label).joined(separator: ", "))")
    }
    return cause
}
