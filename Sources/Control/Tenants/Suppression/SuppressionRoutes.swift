// SuppressionRoutes.swift - reads and changes suppression lists.

import API
import Directories
package import HTTPServer
import Logging
import MailQueue
import Networking
import Primitives
import SMTP
import Settings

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
            try await service.edit(call, input.body.removal(), named: "remove", input.body)
        }
        return routes
    }
}

extension SuppressionService {
    /// The list that a request is about. An operator who names a mail list and no account means
    /// the mail that has no account.
    private func list(_ call: Call, account: String?, mailList: String?, cause: String?)
        async throws -> SuppressionList
    {
        guard let name = try call.account(named: account?.lowercased()) else {
            if mailList != nil { return .account("", keyID: call.caller.keyID) }
            guard cause == nil else { throw APIError.invalid("cause needs an account or a list") }
            return .global
        }
        try await self.accounts.require(name)
        return .account(name, keyID: call.caller.keyID)
    }

    fileprivate func show(_ call: Call, _ query: SuppressionQuery) async throws
        -> SuppressionsDocument
    {
        let list = try await self.list(
            call, account: query.account, mailList: query.list, cause: query.cause)
        var filter = SuppressionFilter(address: query.address, after: query.after)
        filter.scope = try query.list.map(parseScope)
        filter.causes = try query.cause.map { [try parseCause($0)] } ?? []
        filter.since = query.sinceMilliseconds.map(WallTime.init(millisecondsAgo:))
        let page = try await self.page(
            of: list, filter, limit: query.limit ?? SuppressionQuery.usualLimit)
        var answer = SuppressionsDocument()
        answer.isEnabled = page.isEnabled
        answer.total = page.total
        answer.next = page.next
        answer.entries = page.entries.map { found in
            var entry = SuppressionsDocument.Entry()
            entry.address = found.address
            entry.reason = found.reason
            entry.since = found.since?.rfc3339 ?? ""
            entry.cause = found.cause.label
            entry.list = found.scope == .allMail ? nil : found.scope.text
            return entry
        }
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
        if case .account(let name, _) = list {
            details["account"] = "\(name)"
        } else if request.entries?.contains(where: { $0.list != nil || $0.cause != nil }) == true {
            throw APIError.invalid("an entry's list and cause need an account")
        }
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

extension SuppressionRequest {
    fileprivate func addition() throws(APIError) -> SuppressionEdit {
        let reason = try Self.checked(self.reason ?? "")
        switch (self.addresses, self.entries, self.sinceMilliseconds) {
        case (let addresses?, nil, nil):
            return .add(
                addresses.map { SuppressionEntry(address: $0, cause: .manual, reason: reason) })
        case (nil, let entries?, nil):
            return .addImported(
                try entries.map { entry throws(APIError) in
                    SuppressionEntry(
                        address: entry.address, cause: .imported,
                        reason: try Self.checked(entry.reason ?? reason),
                        since: try entry.since.map(Self.time))
                })
        case _: throw .invalid("add takes addresses or entries, and no since_ms")
        }
    }

    private static func checked(_ reason: String) throws(APIError) -> String {
        guard reason.utf8.count <= Suppression.reasonBytesMax else {
            throw .invalid("reason takes \(Suppression.reasonBytesMax) bytes at most")
        }
        return reason
    }

    private static func time(_ text: String) throws(APIError) -> WallTime {
        guard let time = try StatedTime.read(text, named: "since", at: SystemClock.wallTime()),
            (0..<253_402_300_800_000).contains(time.milliseconds)
        else {
            throw .invalid("since takes a time from 1970 to 9999, such as 2026-03-02T22:00:00Z")
        }
        return time
    }

    fileprivate func removal() throws(APIError) -> SuppressionEdit {
        switch (self.addresses, self.entries, self.sinceMilliseconds) {
        case _ where self.cause != nil: throw .invalid("remove takes no cause")
        case (nil, nil, _?) where self.list != nil: throw .invalid("since_ms takes no list")
        case (let addresses?, nil, nil): .remove(addresses)
        case (nil, nil, let age?): .removeSince(WallTime(millisecondsAgo: age))
        case _: throw .invalid("remove takes either addresses or since_ms")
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
        throw .invalid("list takes \(MailList.rule), or * for all lists")
    }
    return scope
}

private func parseCause(_ label: String) throws(APIError) -> SuppressionCause {
    let causes = SuppressionCause.allCases.filter { $0 != .operatorEntry }
    guard let cause = causes.first(where: { $0.label == label }) else {
        throw .invalid("cause takes one of \(causes.map(\.label).joined(separator: ", "))")
    }
    return cause
}
