// SuppressionRoutes.swift - reads and changes suppression lists.

import API
import Logging
import MailQueue
import Networking
import Operations
import Primitives
import Settings

extension RouteList<OperatorService> {
    mutating func addSuppressions() {
        self.add(API.listSuppressions) { call, input in
            let query = input.query
            guard let own = try await call.suppressions(of: query.account, query.list, query.cause)
            else { return try await call.suppressions(query) }
            return try await own.document(for: query)
        }
        self.add(API.addSuppressions) { call, input in
            try await call.edit(input.body.addition(), named: "add", input.body)
        }
        self.add(API.removeSuppressions) { call, input in
            try await call.edit(input.body.removal(), named: "remove", input.body)
        }
    }
}

extension Call<OperatorService> {
    fileprivate func suppressions(_ query: SuppressionQuery) async throws -> SuppressionsDocument {
        let limit = query.limit ?? SuppressionQuery.usualLimit
        let page = try await self.node.suppressions(
            only: query.address, after: query.after ?? "",
            since: query.sinceMilliseconds.map(WallTime.init(millisecondsAgo:)), limit: limit + 1)
        var answer = SuppressionsDocument()
        (answer.isEnabled, answer.total) = (page.isOn, page.total)
        answer.entries = page.entries.prefix(limit).map { found in
            var entry = SuppressionsDocument.Entry()
            (entry.address, entry.reason) = (found.address, found.reason)
            entry.since = page.since(found).rfc3339
            entry.cause = found.isAutomatic ? "bounce" : "operator"
            return entry
        }
        answer.next = page.entries.count > limit ? answer.entries.last?.address : page.searchedTo
        return answer
    }

    fileprivate func edit(
        _ edit: SuppressionEdit, named verb: String, _ request: SuppressionRequest
    ) async throws -> SuppressedDocument {
        let count = request.addresses?.count ?? request.entries?.count ?? 1
        guard (1...SuppressionRequest.entriesMax).contains(count) else {
            throw APIError.invalid("a request takes 1 … \(SuppressionRequest.entriesMax) addresses")
        }
        // An import must not copy millions of addresses into the log.
        let line = request.entries == nil ? request.line : "\(count) entries"
        var answer = SuppressedDocument()
        var details: Logger.Metadata = ["action": "\(verb)", "request": "\(line)"]
        guard self.caller.key?.isTest != true else {
            throw APIError(.forbidden, "a test key cannot change the suppression list")
        }
        let own = try await self.suppressions(of: request.account, request.list, request.cause)
        if let own {
            answer.changed = try await own.perform(edit, request)
            details["account"] = "\(own.account)"
        } else if request.entries?.contains(where: { $0.list != nil || $0.cause != nil }) == true {
            throw APIError.invalid("an entry's list and cause need an account")
        } else {
            answer.changed = try await self.node.edit(edit)
        }
        details["changed"] = "\(answer.changed)"
        await self.audit(
            own == nil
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
        case (let addresses?, nil, nil): return .add(addresses, reason: reason)
        case (nil, let entries?, nil):
            return .addEntries(
                try entries.map { entry throws(APIError) in
                    SuppressionEdit.Entry(
                        address: entry.address, reason: try Self.checked(entry.reason ?? reason),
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
}
