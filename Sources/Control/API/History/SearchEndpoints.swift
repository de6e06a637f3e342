// SearchEndpoints.swift - `GET /v1/search`: recipients and their outcomes, the newest first.

import Primitives

extension API {
    package static let search = HTTPEndpoint(
        .get, "/v1/search", name: "searchMail", topic: "History", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .ownMail,
        summary: "Lists recipients with their outcomes, the newest first.",
        query: SearchQuery.self, headers: [MailCSV.accept], answer: SearchDocument.self,
        errors: [.noSuchAccount, .conflict, .noQuorum, .disk] + .ofReading,
        details: """
            A recipient must match all parameters; an empty one other than `from` counts as \
            absent. The node [searches](../Guides/Troubleshooting.md#search) for at most 2 s. So \
            an answer may be short or empty although older mail matches: repeat the request with \
            `next` as `after`, at any node, until `next` is null. `from` also finds the \
            address in the header's From field.
            """)
}

package struct SearchQuery: Document {
    package static var queryStyle: QueryStyle { .form(keepingEmpty: ["from"]) }
    package static let usualLimit = 50
    package static let limits = 1...200

    package var text: String?
    package var filter = FilterRequest()
    package var subject: String?
    package var meta: String?
    package var outcomes: [String]?
    package var since: String?
    package var until: String?
    package var limit: Int?
    package var after: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "q", &self.text,
            "A queue id, a Message-ID, or an address of a recipient or sender. If no mail has it: "
                + "the start of an address, or a word of an address, the subject, the tags or "
                + "`meta`. `jo*` is always a start, `<jo@a.b>` never, and `@example.com` is a "
                + "whole domain. Of several words, all must match.")
        visitor.visitIfPresent(
            "subject", &self.subject, "Words that the subject has. It needs `read_kept`.")
        visitor.visitIfPresent(
            "meta", &self.meta, "A member of `meta`: `NAME=VALUE`, or `NAME` for any value.")
        self.filter.visitConditions(of: .history, &visitor)
        visitor.visitIfPresent(
            "outcome", &self.outcomes,
            "Kinds of events; commas separate them too. `failed` is `returned` and `expired`; "
                + "`bounced` is `hard_bounce` and `late_bounce`; "
                + "`waiting` is all that has not ended."
        )
        visitor.visitIfPresent(
            "since", &self.since, "With an event from then on: an age such as `2h`, or a time.")
        visitor.visitIfPresent("until", &self.until, "With an event up to then; as `since`.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: Self.limits, "The most rows; \(Self.usualLimit) if left out.")
        visitor.visitIfPresent("after", &self.after, "`next` of the same search.")
    }
}

/// `posthouse.search/1`.
package struct SearchDocument: Document {
    package var rows: [Row] = []
    package var isByStart = false
    package var hasSubjects = false
    package var next: String?
    package var reached: String?
    package var gaps: [GapDocument] = []
    package var oldest: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.search/1")
        visitor.visit(
            "rows", &self.rows,
            "One for each recipient. A later bounce, complaint or unsubscription is one more.")
        visitor.visit("by_start", &self.isByStart, "`q` was taken as a part of a text.")
        visitor.visit(
            "subjects", &self.hasSubjects, "Subjects are being recorded, and you may read them.")
        visitor.visit("next", &self.next, "The cursor to go on with; null if all is searched.")
        visitor.visit("reached", &self.reached, "With `next`: the search has come back to then.")
        visitor.visit("gaps", &self.gaps)
        visitor.visit("oldest", &self.oldest, "When this node's history begins.")
    }

    package struct Row: Document {
        package var event = EventDocument()
        package var waiting: TraceDocument.Waiting?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("event", &self.event, "The event that gave the recipient its outcome.")
            visitor.visit("waiting", &self.waiting, "Null unless the recipient is in the queue.")
        }
    }
}
