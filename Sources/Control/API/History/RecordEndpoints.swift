// RecordEndpoints.swift - `GET /v1/messages/{id}`: what is known of one message.

package import Primitives

extension API {
    package static let messageRecord = HTTPEndpoint(
        .get, "/v1/messages/{id}", name: "getMessage", topic: "History", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .ownMail,
        summary: "Shows one message, with each recipient's status and events.",
        parameters: MessagePath.self, answer: RecordDocument.self,
        errors: [.noSuchMessage, .noQuorum, .disk] + .ofReading,
        details: """
            The message may be queued, may have left the queue, or may have been refused. Any node \
            knows it as soon as its sender has the id.
            """)
}

/// `posthouse.record/1`.
package struct RecordDocument: Document {
    package var id = ""
    package var messageID: String?
    package var from: String?
    package var headerFrom: String?
    package var fromName: String?
    package var resendOf: String?
    package var resentAs: [String]?
    package var subject: String?
    package var acceptedAt: String?
    package var size: Int?
    package var account: String?
    package var list: String?
    package var tags: TagValues?
    package var meta = JSON.null
    package var recipients: [Recipient] = []
    package var hasMore = false
    package var gaps: [GapDocument] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.record/1")
        visitor.visit("id", &self.id)
        visitor.visit("message_id", &self.messageID)
        visitor.visit("from", &self.from, "The envelope's sender.")
        visitor.visit("header_from", &self.headerFrom, "The address in the From field.")
        visitor.visitIfPresent("from_name", &self.fromName, "The name in it; shown like `subject`.")
        visitor.visitIfPresent("resend_of", &self.resendOf, "The message that it sends again.")
        visitor.visitIfPresent("resent_as", &self.resentAs, "The ids of its last 100 resends.")
        visitor.visitIfPresent(
            "subject", &self.subject, "If it is [recorded](Events.md#subjects) and you may read it."
        )
        visitor.visit("accepted_at", &self.acceptedAt, "Null if it was refused.")
        visitor.visit("size", &self.size)
        visitor.visit("account", &self.account)
        visitor.visit("list", &self.list)
        visitor.visit("tags", &self.tags)
        visitor.visit("meta", &self.meta)
        visitor.visit("recipients", &self.recipients)
        visitor.visit("more", &self.hasMore, "Older events are left out, beyond about 32 MB.")
        visitor.visit("gaps", &self.gaps)
    }

    package struct Recipient: Document {
        package var to: String?
        package var status = "waiting"
        package var waiting: TraceDocument.Waiting?
        package var events: [EventDocument] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("to", &self.to)
            visitor.visit(
                "status", &self.status,
                "`waiting`, or the [kind](Events.md#kinds) of its final event or of a later one.")
            visitor.visit("waiting", &self.waiting, "Null unless it is in the queue.")
            visitor.visit("events", &self.events, "The oldest first.")
        }
    }
}
