// AccountSuppressionRoutes.swift - `/v1/suppressions` for the list of one account.
//
// See       SuppressionRoutes, which has the endpoints; Operations' AccountSuppressions.

import API
import MailQueue
import Operations
import Primitives
import SMTP

extension Call<OperatorService> {
    /// The list that a request is about; nil for the operator's. An operator who names a mail list
    /// and no account means the mail that has no account.
    func suppressions(of account: String?, _ list: String?, _ cause: String?) async throws
        -> AccountSuppressions?
    {
        guard let name = try self.account(named: account?.lowercased()) else {
            if list != nil { return self.node.suppressions(of: "", by: self.caller.keyID) }
            guard cause == nil else { throw APIError.invalid("cause needs an account or a list") }
            return nil
        }
        try await self.node.requireAccount(name)
        return self.node.suppressions(of: name, by: self.caller.keyID)
    }
}

extension AccountSuppressions {
    func document(for query: SuppressionQuery) async throws -> SuppressionsDocument {
        var filter = Filter()
        (filter.address, filter.after) = (query.address, query.after)
        filter.scope = try query.list.map(Self.scope)
        filter.causes = try query.cause.map { [try Self.cause($0)] } ?? []
        filter.since = query.sinceMilliseconds.map(WallTime.init(millisecondsAgo:))
        let page = try await self.page(filter, limit: query.limit ?? SuppressionQuery.usualLimit)
        var answer = SuppressionsDocument()
        (answer.isEnabled, answer.total, answer.next) = (true, page.total, page.next)
        answer.entries = page.entries.map { found in
            var entry = SuppressionsDocument.Entry()
            (entry.address, entry.reason) = (found.address, found.reason)
            (entry.since, entry.cause) = (found.since?.rfc3339 ?? "", found.cause.label)
            entry.list = found.scope == .allMail ? nil : found.scope.text
            return entry
        }
        return answer
    }

    /// - Parameter request: what `edit` was made from.
    func perform(_ edit: SuppressionEdit, _ request: SuppressionRequest) async throws -> Int {
        let scope = try request.list.map(Self.scope) ?? .allMail
        let cause = try request.cause.map(Self.cause)
        switch edit {
        case .add(let addresses, let reason):
            return try await self.add(
                addresses.map {
                    Entry(address: $0, scope: scope, cause: cause ?? .manual, reason: reason)
                })
        case .addEntries(let entries):
            return try await self.add(
                try zip(entries, request.entries ?? []).map { entry, given in
                    Entry(
                        address: entry.address, scope: try given.list.map(Self.scope) ?? scope,
                        cause: try given.cause.map(Self.cause) ?? cause ?? .imported,
                        reason: entry.reason, since: entry.since)
                })
        case .remove(let addresses): return try await self.remove(addresses, from: scope)
        case .removeSince(let time): return try await self.removeAutomatic(since: time)
        }
    }

    private static func scope(_ list: String) throws(APIError) -> SuppressionScope {
        guard let scope = SuppressionScope(text: list), scope != .allMail else {
            throw .invalid("list takes \(MailList.rule), or * for all lists")
        }
        return scope
    }

    private static func cause(_ label: String) throws(APIError) -> SuppressionCause {
        let causes = SuppressionCause.allCases.filter { $0 != .operatorEntry }
        guard let cause = causes.first(where: { $0.label == label }) else {
            throw .invalid("cause takes one of \(causes.map(\.label).joined(separator: ", "))")
        }
        return cause
    }
}
