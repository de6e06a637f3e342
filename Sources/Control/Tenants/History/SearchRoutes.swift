// SearchRoutes.swift - finds recipients by addresses and words, and by filters.

import API
package import HTTPServer
import History
import HummingbirdCore
import Networking
import Primitives
import QueueModel
import SMTP
import Settings

extension RouteList<HistoryService> {
    package static var search: Self {
        var routes = Self()
        routes.add(
            API.search,
            responding: { service, call, input in
                let page = try await service.search(call, input.query)
                guard call.wantsCSV else { return Response(json: page) }
                return Response(csv: page.rows.map(\.event), next: page.next)
            })
        return routes
    }
}

extension HistoryService {
    fileprivate func search(_ call: Call, _ query: SearchQuery) async throws -> SearchDocument {
        var filter = try await self.filter(query.filter, for: call)
        try query.narrow(&filter)
        filter.subjects = await call.subjectAccess
        if query.subject != nil, filter.subjects == .noMail {
            throw APIError.needsReadKept("a search by subject")
        }
        let (account, own) = try self.reader(call, asking: query.filter[.account])
        if let own { filter.confine(to: own) } else { filter.select(account, isConfined: false) }
        let until = try StatedTime.read(query.until, named: "until", at: SystemClock.wallTime())
        if let since = filter.since, let until, until < since {
            throw APIError.invalid("until is before since")
        }
        let cursor = try parseParameter("after", query.after, as: "a cursor from `next`") {
            SearchCursor(text: $0)
        }
        let wanted = MailSearch(
            try query.searchText(self.local), filter, until: until,
            limit: query.limit ?? SearchQuery.usualLimit, from: cursor)
        let search = try await self.run(wanted, for: call.account)
        let (cluster, gaps, oldest) = try await self.historyExtent(
            since: filter.since, of: account?.name ?? own?.owner)
        var answer = SearchDocument()
        answer.rows = await self.rows(call, search.rows, of: cluster, for: own)
        // Any account of a platform may record subjects.
        let areRecorded = call.wholePlatform != nil || self.recordsSubjects(of: account)
        answer.hasSubjects = filter.subjects != .noMail && areRecorded
        // That a word finds nothing also tells something of the subjects.
        let hasCompared = query.subject != nil || answer.hasSubjects && query.text != nil
        await call.auditSubjects(if: hasCompared || answer.rows.contains(where: \.event.hasContent))
        answer.isByStart = search.cursor.phase == .start
        if !search.isAtEnd {
            (answer.next, answer.reached) = (search.cursor.text, search.reached?.rfc3339)
        }
        answer.gaps = gaps.map { GapDocument($0, of: cluster) }
        answer.oldest = oldest?.rfc3339
        return answer
    }

    private func rows(
        _ call: Call, _ events: [Event], of cluster: ClusterID, for own: AccountScope?
    ) async -> [SearchDocument.Row] {
        // CSV has no column for what the queue says.
        let open = call.wantsCSV ? [] : events.filter { $0.kind.isPassing && $0.cluster == cluster }
        var queued: [QueueID: [TraceDocument.Waiting]] = [:]
        for event in open where queued[event.id] == nil {
            let same = open.filter { $0.id == event.id }
            queued[event.id] = await self.waiting(call, self.documents(of: same, for: own))
        }
        let subjects = await call.subjectAccess
        return events.flatMap { event in
            self.documents(of: [event], for: own, subjects: subjects).map { document in
                var row = SearchDocument.Row()
                row.event = document
                if event.kind.isPassing, event.cluster == cluster {
                    row.waiting = queued[event.id]?.first { $0.to == document.to }
                }
                return row
            }
        }
    }
}

extension SearchQuery {
    fileprivate func searchText(_ local: LocalAddresses?) throws(APIError) -> SearchText? {
        guard let text, !text.allSatisfy(\.isWhitespace) else { return nil }
        var pasted = TraceQuery()
        pasted.text = text
        let subject = try pasted.subject()
        guard !subject.contains(where: \.isWhitespace) else {
            return SearchText(subject, local: local)
        }
        let inner = subject.trimmingPrefix("*@").dropLast()
        // A star is legal in an address, but far more often it is meant as a wildcard.
        guard !inner.contains("*") || QueueFilter.address(subject, isSender: false) != nil else {
            throw .invalid("q takes a * only at its end; write @example.com for a domain")
        }
        return SearchText(subject, local: local)
    }

    fileprivate func narrow(_ filter: inout EventFilter) throws(APIError) {
        filter.takesAnySender = true
        filter.select(
            subject: try parseParameter("subject", self.subject, as: "words") { $0 } ?? "")
        filter.meta = try parseParameter("meta", self.meta, as: "NAME=VALUE") { $0 }
        let labels = EventKind.outcomes.map(\.label).joined(separator: ", ")
        filter.kinds =
            try parseParameter(
                "outcome", self.outcomes?.joined(separator: ","),
                as: "some of waiting, failed, \(labels)"
            ) { text in
                let passing = EventKind.outcomes.filter(\.isPassing).map(\.label)
                // A search shows these states too, but no event tells them apart.
                var text = text
                for state in ["waiting", "sending", "due", "scheduled"] {
                    text = text.replacing(state, with: passing.joined(separator: ","))
                }
                return EventsQuery.kinds(in: text)
                    .flatMap { $0.allSatisfy(EventKind.outcomes.contains) ? $0 : nil }
            } ?? []
        filter.since = try StatedTime.read(self.since, named: "since", at: SystemClock.wallTime())
    }
}
