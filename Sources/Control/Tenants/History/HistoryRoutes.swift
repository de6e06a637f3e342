// HistoryRoutes.swift - reads the stream of events, and finds messages in the history.

package import API
import Cluster
import Directories
package import HTTPServer
package import History
import HummingbirdCore
import MailQueue
import Primitives
package import QueueModel
import Settings

extension RouteList<HistoryService> {
    package static var history: Self {
        var routes = Self()
        routes.add(
            API.events,
            responding: { service, call, input in
                let page = try await service.events(call, input.query)
                guard call.wantsCSV else { return Response(json: page) }
                return Response(csv: page.events, next: page.hasMore ? page.next : nil)
            })
        routes.add(API.messageRecord) { service, call, input in
            try await service.record(call, of: input.parameters.id)
        }
        routes.add(API.trace) { service, call, input in try await service.trace(call, input.query) }
        return routes
    }
}

extension HistoryService {
    /// The one account whose events are wanted, and the caller's scope unless an operator asks.
    func reader(_ call: Call, asking name: String?) throws -> (
        account: AccountID?, own: AccountScope?
    ) {
        guard let name = try call.account(named: name)?.lowercased() else { return (nil, nil) }
        try checkLength("account", name)
        guard call.isConfined else { return (self.accounts.id(named: name), nil) }
        let scope = try call.scope(in: self.accounts)
        guard case .account(let id) = scope.holder else { return (nil, scope) }
        return (id, scope)
    }

    func filter(_ request: FilterRequest, for call: Call) async throws(APIError) -> EventFilter {
        if let obstacle = request.obstacle(in: call.isConfined ? .account : .history) {
            throw .invalid(obstacle)
        }
        var wanted = QueueFilter()
        if let fault = wanted.read(request.conditions) { throw .invalid(fault) }
        var filter = EventFilter(wanted, local: self.local)
        if let provider = wanted.provider {
            filter.providerDomains = try await self.queue.domains(ofProvider: provider)
        }
        if wanted[.pool] != nil {
            filter.defaultPool = await self.node.peek { queue, _ in queue.roster.defaultPool }
        }
        return filter
    }

    /// With the subjects that the caller may read.
    package func documents(
        of events: [Event], for own: AccountScope?, _ call: Call
    ) async -> [EventDocument] {
        let documents = self.documents(of: events, for: own, subjects: await call.subjectAccess)
        await call.auditSubjects(if: documents.contains(where: \.hasContent))
        return documents
    }

    func documents(
        of events: [Event], for own: AccountScope?, subjects: SubjectAccess = .noMail
    ) -> [EventDocument] {
        events.compactMap { event in
            var document: EventDocument? =
                if let own { self.document(of: event, for: own) } else { EventDocument(event) }
            document?.subject = event.subject(for: subjects)
            document?.fromName = event.authorName(for: subjects)
            return document
        }
    }

    fileprivate func events(_ call: Call, _ query: EventsQuery) async throws -> EventsDocument {
        let (start, wait) = (try query.start(), try EventsQuery.waitTime(query.wait))
        var filter = try await self.filter(query.filter, for: call)
        try query.narrow(&filter)
        if filter.kinds.isEmpty { filter.kinds = EventKind.allCases.filter { !$0.isOptIn } }
        let (account, own) = try self.reader(call, asking: query.filter[.account])
        if let own { filter.confine(to: own) } else { filter.select(account, isConfined: false) }
        if query.wait != nil { try call.refuseIfCrowded() }
        var (cluster, page) = try await call.whileKeyLasts { [filter] in
            try await self.events(
                start, filter, limit: query.limit ?? EventsQuery.usualLimit, wait: wait)
        }
        let events = await self.documents(of: page.events, for: own, call)
        page.events = []
        var answer = EventsDocument(page, of: cluster)
        answer.events = events
        return answer
    }

    fileprivate func trace(_ call: Call, _ query: TraceQuery) async throws -> TraceDocument {
        let (account, own) = try self.reader(call, asking: query.account)
        let (cluster, trace) = try await self.trace(
            query.subject(), since: query.sinceMilliseconds.map(WallTime.init(millisecondsAgo:)),
            limit: query.limit ?? TraceQuery.usualLimit, account: account,
            scope: own, recipient: query.recipient)
        var answer = TraceDocument()
        for events in trace.messages {
            var message = TraceDocument.Message()
            message.events = await self.documents(of: events, for: own, call)
            if QueueID(text: try query.subject()) != nil {
                message.resentAs = try await self.resends(of: events)
            }
            message.id = message.events.first?.id
            message.messageID = message.events.first?.messageID
            message.from = message.events.first?.from
            if events.last?.cluster == cluster {
                message.waiting = await self.waiting(call, message.events)
            }
            answer.messages.append(message)
        }
        answer.gaps = trace.gaps.map { GapDocument($0, of: cluster) }
        answer.hasMore = trace.hasMore
        answer.oldest = trace.oldest?.rfc3339
        return answer
    }

    /// - Parameter events: those of one message. Nil if it has not been sent again.
    func resends(of events: [Event]) async throws(HistoryFailure) -> [String]? {
        let cluster = events.last?.cluster
        guard let original = events.first(where: { $0.cluster == cluster }) else { return nil }
        let ids = try await self.ask { store throws(HistoryFault) in
            try store.resends(of: original)
        }
        return ids.isEmpty ? nil : ids.map(\.text)
    }

    /// What the queue knows of the recipients that have not ended. Mail that is not attempted, as
    /// for a paused provider, has no events to tell it.
    func waiting(_ call: Call, _ events: [EventDocument]) async -> [TraceDocument.Waiting] {
        let open = Set(events.compactMap(\.to)).subtracting(
            events.filter(\.isFinal).compactMap(\.to))
        guard let id = events.first.flatMap({ QueueID(text: $0.id) }), !open.isEmpty else {
            return []
        }
        do {
            return try await self.queue.queuedMail(call, id).waiting.filter { open.contains($0.to) }
        } catch {
            return []  // it has left the queue meanwhile, or the node is starting
        }
    }
}

extension EventDocument {
    var hasContent: Bool { self.subject != nil || self.fromName != nil }
}

private func checkLength(_ name: String, _ text: String) throws(APIError) {
    guard text.utf8.count <= TraceQuery.textBytesMax else {
        throw .invalid("\(name) is longer than \(TraceQuery.textBytesMax) bytes")
    }
}

/// - Parameter form: what the parameter takes, for the error.
func parseParameter<Value>(
    _ name: String, _ text: String?, as form: String, _ read: (String) -> Value?
) throws(APIError) -> Value? {
    guard let text else { return nil }
    try checkLength(name, text)
    guard let value = read(text) else {
        throw .invalid("\(name) takes \(form), not \(text.debugDescription)")
    }
    return value
}

extension EventsQuery {
    fileprivate func start() throws(APIError) -> EventStart {
        try parseParameter("after", self.after, as: "a cursor from `next`, or now") { text in
            if ["now", "end"].contains(text.lowercased()) { return EventStart.now }
            return EventCursor(text: text).map { .after($0) }
        } ?? .oldest
    }

    static func waitTime(_ given: String?) throws(APIError) -> Duration {
        try parseParameter("wait", given, as: "a duration of at most 60s") { text in
            (Quantity.duration(text) ?? Quantity.duration(text + "s"))
                .flatMap { $0 <= Self.waitMax ? $0 : nil }
        } ?? .zero
    }

    fileprivate func narrow(_ filter: inout EventFilter) throws(APIError) {
        let kinds = self.kinds?.joined(separator: ",")
        filter.kinds =
            try parseParameter("event", kinds, as: "some of \(EventKind.labels)", Self.kinds) ?? []
        filter.since = self.sinceMilliseconds.map(WallTime.init(millisecondsAgo:))
    }

    static func kinds(in text: String) -> [EventKind]? {
        // A space separates words, except within the titles of the two bounces.
        let words = text.lowercased().replacing("hard bounce", with: "hard_bounce")
            .replacing("late bounce", with: "late_bounce").split { $0 == "," || $0 == " " }
        // Counts and rates call both of these events "failed".
        let kinds = words.compactMap { word -> [EventKind]? in
            word == "failed" ? [.returned, .expired] : EventKind.selected(by: word)
        }
        return kinds.count == words.count ? kinds.flatMap(\.self) : nil
    }
}

extension TraceQuery {
    /// The id or address in what somebody has pasted.
    func subject() throws(APIError) -> String {
        try checkLength("q", self.text)
        let bare = self.text.trimmingPrefix(while: \.isWhitespace).trimmingPrefix("id=")
        guard let end = bare.lastIndex(where: { !$0.isWhitespace }),
            !bare[...end].allSatisfy({ $0 == "<" || $0 == ">" })
        else {
            throw .invalid(
                "q takes a queue id, a Message-ID or an address, not \(self.text.debugDescription)")
        }
        // `Jo <jo@example.org>`, or a whole Message-ID field.
        if bare[end] == ">", let start = bare.lastIndex(of: "<"),
            bare[..<start].last.map({ $0 == " " || $0 == ":" }) == true,
            bare[start...].contains("@")
        {
            return String(bare[start...end])
        }
        return String(bare[...end])
    }
}
