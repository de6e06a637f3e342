// QueueEndpoints.swift - the endpoints that show and change queued mail, and standing rules.

package import Primitives

extension API {
    package static let listQueue = HTTPEndpoint(
        .get, "/v1/queue", name: "listQueue", topic: "Queue", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .ownMail,
        summary: "Lists queued mail, the oldest first.", query: ListRequest.self,
        headers: [MailCSV.accept], answer: QueueDocument.self,
        errors: [.noSuchAccount] + .ofReading,
        details: """
            The parameters are a filter. It selects the recipients that match all of them.
            """)

    package static let showMessage = HTTPEndpoint(
        .get, "/v1/queue/{id}", name: "showMessage", topic: "Queue", permission: .readAccount,
        isForAccounts: true, testKeys: .ownMail,
        summary: "Shows one queued message.", parameters: MessagePath.self,
        answer: MessageDocument.self,
        errors: [.noSuchMessage] + .ofReading,
        details: """
            A message that has left the queue gets 404; [its record](#get-v1messagesid) remains.
            """)

    package static let messageContent = HTTPEndpoint(
        .get, "/v1/queue/{id}/body", name: "getMessageContent", topic: "Queue",
        permission: .readContent, isForAccounts: true,
        testKeys: .testDataOnly(
            APIError(.forbidden, "a test key reads the content of test mail only")),
        summary: "Returns one queued message as it would be sent.",
        parameters: MessagePath.self, answer: MessageContent.self,
        errors: [.noSuchMessage, .bodyUnavailable] + .ofReading)

    package static let queueSummary = HTTPEndpoint(
        .get, "/v1/queue/summary", name: "summarizeQueue", topic: "Queue",
        permission: .readAccount, isForAccounts: true, spansAccounts: true, testKeys: .ownMail,
        summary: "Counts waiting recipients by provider and age.",
        answer: SummaryDocument.self, errors: .ofReading)

    package static func changeQueue(
        _ verb: QueueVerb
    ) -> HTTPEndpoint<Nothing, Nothing, ActionRequest, ActionDocument> {
        let summary =
            switch verb {
            case .retry: "Attempts deferred mail now."
            case .hold: "Keeps mail in the queue until it is released."
            case .release: "Lets held mail go."
            case .bounce: "Returns mail to its senders."
            case .drop: "Deletes mail, without a report."
            case .move: "Sends mail from another pool, or by another route."
            case .limit: "Slows mail down to a rate, for a time."
            case .rewrite: "Puts waiting mail through the current sender rewrites."
            }
        guard !verb.steers, verb != .rewrite else {
            let needs = verb == .move ? "either `to_pool` or `to_route`" : "`rate` and `for_ms`"
            return HTTPEndpoint(
                .post, "/v1/queue/\(verb.rawValue)", name: "\(verb.rawValue)Mail", topic: "Queue",
                permission: .operateCluster, summary: summary,
                request: ActionRequest.self, answer: ActionDocument.self,
                errors: [.noSuchAccount] + .ofChanging,
                details: verb == .rewrite
                    ? "See [the guide](../Guides/Queue.md#rewrite-waiting-mail)."
                    : """
                    The request needs \(needs). It sets a \
                    [standing rule](../Guides/Queue.md#moves-and-limits), which you can cancel.
                    """)
        }
        return HTTPEndpoint(
            .post, "/v1/queue/\(verb.rawValue)", name: "\(verb.rawValue)Mail", topic: "Queue",
            permission: .operateAccount, isForAccounts: true,
            testKeys: .dryRunOnly("a test key changes no queued mail"), summary: summary,
            request: ActionRequest.self, answer: ActionDocument.self,
            errors: [.noSuchAccount] + .ofChanging,
            details: """
                The [verb](../Guides/Queue.md) acts \
                on the recipients that match all members of the filter:

                    {"filter":{"from":"@spam.example"},"dry_run":true,"reason":"stolen password"}

                With `for_ms`, a request for `hold`, `bounce` or `drop` also sets a \
                [standing rule](../Guides/Queue.md#stop-mail-that-keeps-coming).
                """)
    }

    package static let listRules = HTTPEndpoint(
        .get, "/v1/rules", name: "listRules", topic: "Standing rules", permission: .readCluster,
        summary: "Lists the standing rules in force.",
        answer: RulesDocument.self, errors: .ofReading)

    package static let cancelRule = HTTPEndpoint(
        .post, "/v1/rules/cancel", name: "cancelRule", topic: "Standing rules",
        permission: .operateCluster, summary: "Ends a standing rule, and returns it.",
        request: CancelRuleRequest.self, answer: RulesDocument.self,
        errors: [.noSuchRule] + .ofChanging)
}

extension ErrorCode {
    package static let noSuchRule = Self("no_such_rule", 404, "No such rule is in force.")
}

/// The path of one message.
package struct MessagePath: Document {
    package var id = QueueID(session: SessionID(raw: 0), sequence: 0)

    package init() {}
    package init(_ id: QueueID) { self.id = id }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("id", &self.id, "A queue id.")
    }
}

/// A message's header and body.
package enum MessageContent: Content {
    package static var forms: [ContentForm] { [ContentForm("message/rfc822")] }
}
