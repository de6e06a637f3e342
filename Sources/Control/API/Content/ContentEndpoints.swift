// ContentEndpoints.swift - the endpoints that list, read and resend messages with their content.

extension API {
    private static let ofContent: [ErrorCode] = [.noContent, .bodyUnavailable] + .ofReading
    private static let testMailOnly = TestKeyAccess.testDataOnly(
        APIError(.forbidden, "a test key reads the content of test mail only"))

    package static let listKept = HTTPEndpoint(
        .get, "/v1/messages", name: "listKeptMessages", topic: "Content", permission: .readContent,
        isForAccounts: true, spansAccounts: true, testKeys: Self.testMailOnly,
        summary: "Lists the messages whose content is kept, the newest first.",
        query: KeptQuery.self, answer: KeptListDocument.self,
        errors: [.noSuchAccount] + .ofReading,
        details: """
            A message is listed once it has left the queue. In `posthouse dev`, the request first \
            waits for mail that is due. One request looks at 10,000 \
            messages at most, so a page may be short and still have a `next`. To find one message \
            among many, use [the search](#get-v1search).
            """)

    package static let clearKept = HTTPEndpoint(
        .delete, "/v1/messages", name: "clearKeptMessages", topic: "Content",
        permission: .administer, summary: "Deletes the kept content of all or some messages.",
        query: ClearQuery.self, answer: ClearedDocument.self, errors: .ofChanging,
        details: """
            The request deletes the messages that match all its parameters. An empty parameter is \
            an error. Queued mail and the history are not changed, but \
            [`posthouse dev`](../Guides/MailCatcher.md#posthouse-dev) also deletes queued mail.
            """)

    package static let showContent = HTTPEndpoint(
        .get, "/v1/messages/{id}/content", name: "showContent", topic: "Content",
        permission: .readContent, isForAccounts: true, spansAccounts: true,
        testKeys: Self.testMailOnly,
        summary: "Shows the header, text, HTML and attachments of a queued or kept message.",
        parameters: MessagePath.self, answer: ContentDocument.self, errors: Self.ofContent,
        details: """
            `html` is what the sender wrote: show it only in a sandbox. Each read of content is in \
            the audit log. A message that has left the queue needs `read_kept`, also for its \
            downloads and for a resend.
            """)

    package static let rawMessage = HTTPEndpoint(
        .get, "/v1/messages/{id}/raw", name: "getRawMessage", topic: "Content",
        permission: .readContent, isForAccounts: true, spansAccounts: true,
        testKeys: Self.testMailOnly,
        summary: "Returns a queued or kept message as an `.eml` file.",
        parameters: MessagePath.self, answer: MessageContent.self, errors: Self.ofContent,
        details: "It lacks what each delivery adds: DKIM signatures and unsubscribe links.")

    package static let messagePart = HTTPEndpoint(
        .get, "/v1/messages/{id}/parts/{part}", name: "getMessagePart", topic: "Content",
        permission: .readContent, isForAccounts: true, spansAccounts: true,
        testKeys: Self.testMailOnly,
        summary: "Returns one attachment, without its transfer encoding.",
        parameters: PartPath.self, answer: PartContent.self, errors: Self.ofContent)

    package static let resendMessage = HTTPEndpoint(
        .post, "/v1/messages/{id}/resend", name: "resendMessage", topic: "Content",
        permission: .resend, isForAccounts: true,
        testKeys: .testDataOnly(APIError(.forbidden, "a test key resends test mail only")),
        summary: "Sends a kept message again, as a new message of its account.",
        parameters: MessagePath.self, headers: [Self.messageHeaders[0]],
        request: ResendRequest.self, answer: ResentDocument.self, statuses: [202],
        errors: [.noContent, .bodyUnavailable] + Self.messageErrors,
        details: """
            It is admitted like any message over HTTP: for all its recipients, or not at all. \
            [Kept content](../Guides/KeptContent.md) says what it has of the original.
            """)
}

extension ErrorCode {
    package static let noContent = Self(
        "no_content", 404, "The message is neither queued nor kept, or it has no such part.")
}

/// Never under the type that the sender has stated, which a browser might run.
package enum PartContent: Content {
    package static var forms: [ContentForm] { [ContentForm("application/octet-stream")] }
}
