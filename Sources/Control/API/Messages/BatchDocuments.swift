// BatchDocuments.swift - `POST /v1/messages/batch`: separate messages, and a result for each.

/// A list of `InjectionRequest`, bare or as the member `messages`. The handler reads each by
/// itself, since a fault in one must not refuse the others.
package struct BatchRequest: Document {
    package static let messagesMax = 1000

    package var messages: [InjectionRequest] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("messages", &self.messages, "1 to 1,000 separate messages.")
    }
}

/// `posthouse.batch/1`.
package struct BatchDocument: Document {
    package var results: [Result] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        var accepted = self.results.count { $0.id != nil }
        var refused = self.results.count - accepted
        visitor.visitSchema("posthouse.batch/1")
        visitor.visit("accepted", &accepted, "How many are queued, by this request or earlier.")
        visitor.visit("refused", &refused)
        visitor.visit("results", &self.results, "One for each message, in the request's order.")
    }

    package struct Result: Document {
        package var status = 202
        package var id: String?
        package var isReplayed = false
        package var messages: [AcceptedDocument.Entry] = []
        package var error: String?
        package var reason: String?

        package init() {}

        package init(_ error: APIError) {
            (self.status, self.error) = (error.code.status, error.code.name)
            self.reason = error.reason
        }

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("status", &self.status, "The HTTP status that it would have got alone.")
            visitor.visit("id", &self.id, "The queue id, if it is accepted.")
            visitor.visit("replayed", &self.isReplayed, "An earlier request has queued it.")
            visitor.visit("messages", &self.messages, "One for each recipient, if it is accepted.")
            visitor.visit("error", &self.error, "An [error code](#errors), if it is refused.")
            visitor.visit("reason", &self.reason)
        }
    }
}
