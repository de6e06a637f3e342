// HistoryEndpoints.swift - the endpoints that read the history, and their queries.

import Primitives

extension API {
    package static let events = HTTPEndpoint(
        .get, "/v1/events", name: "listEvents", topic: "History", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .ownMail,
        summary: "Returns [events](Events.md) in the order in which they happened.",
        query: EventsQuery.self, headers: [MailCSV.accept], answer: EventsDocument.self,
        errors: [.noSuchAccount, .conflict, .noQuorum, .disk, .busy] + .ofReading,
        details: """
            Store `next` together with your data, and pass it as `after` in the next request, to \
            any node. You then get each event exactly once. An empty parameter other than `from` \
            counts as absent.

            | answer | cause |
            |---|---|
            | 409 | The cursor is from another cluster, from before a recovery, or from the \
            future. Or `history.enabled` is false. |
            | 503 `catching_up` | The node is behind the cursor, or is fetching events from the \
            others. |
            | 503 `disk` | The node cannot read its history; see its log. |
            | 503 `no_quorum` | You have waited at a node that has no leader. Ask another node. |
            """)

    package static let trace = HTTPEndpoint(
        .get, "/v1/trace", name: "traceMessages", topic: "History", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .ownMail,
        summary: "Finds messages in the history.", query: TraceQuery.self,
        answer: TraceDocument.self,
        errors: [.noSuchAccount, .conflict, .noQuorum, .disk] + .ofReading,
        details: "An empty parameter counts as absent.")
}

package struct EventsQuery: Document {
    package static var queryStyle: QueryStyle { .form(keepingEmpty: ["from"]) }
    package static let usualLimit = 500
    package static let waitMax = Duration.seconds(60)

    package var after: String?
    package var wait: String?
    package var limit: Int?
    package var filter = FilterRequest()
    package var kinds: [String]?
    package var sinceMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "after", &self.after,
            "A cursor; `now` or `end` for new events only. Left out: from the oldest event.")
        visitor.visitIfPresent("wait", &self.wait, "How long to wait for an event, at most `60s`.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...5000, "The most events; \(Self.usualLimit) if left out.")
        self.filter.visitConditions(of: .history, &visitor)
        visitor.visitIfPresent(
            "event", &self.kinds,
            "Kinds; commas separate them too. Some, such as `refused`, come only if named. "
                + "`bounced` is `hard_bounce` and `late_bounce`.")
        visitor.visitAge("since_ms", &self.sinceMilliseconds, "The greatest age.")
    }
}

package struct TraceQuery: Document {
    package static var queryStyle: QueryStyle { .form(keepingEmpty: []) }
    package static let usualLimit = 100
    package static let textBytesMax = 1000

    package var text = ""
    package var account: String?
    package var recipient: Int?
    package var limit: Int?
    package var sinceMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("q", &self.text, "A queue id, a Message-ID or an address.")
        visitor.visitIfPresent("account", &self.account, "Only this account's mail.")
        visitor.visitIfPresent(
            "recipient", &self.recipient, in: 0...65535,
            "Only the events that have this `recipient`.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...1000, "The most messages; \(Self.usualLimit) if left out."
        )
        visitor.visitAge(
            "since_ms", &self.sinceMilliseconds, "Only messages with an event of at most this age.")
    }
}
