// MessageEndpoints.swift - the endpoints that take messages.

extension API {
    static let messageHeaders = [
        Declaration.Header(
            "Idempotency-Key",
            """
            Makes the request [safe to repeat](../Guides/Sending.md#idempotency-keys) for 24 \
            hours.
            """),
        Declaration.Header("Posthouse-Meta", "`meta`, for a request whose body is not JSON."),
    ]

    static let messageErrors: [ErrorCode] =
        [
            .senderNotAllowed, .suppressed, .rejected, .deferred, .keyReused, .tooManyKeys, .quota,
            .noCopies, .withheld, .accountQuota, .noSuchAccount,
        ] + .ofChanging

    package static let sendMessage = HTTPEndpoint(
        .post, "/v1/messages", name: "sendMessage", topic: "Sending", permission: .send,
        isForAccounts: true, testKeys: .allowed,
        summary: "Queues one message for all its recipients, or nothing.",
        query: EnvelopeQuery.self, headers: Self.messageHeaders, request: MessageUpload.self,
        answer: AcceptedDocument.self, statuses: [202, 207], errors: Self.messageErrors,
        details: """
            [Send over HTTP](../Guides/Sending.md#send-over-http) has examples. A request has \
            one of three forms:

            | form | `Content-Type` | envelope | content |
            |---|---|---|---|
            | parts | `application/json` | `from`, `to`, `cc`, `bcc`, `return_path` | \
            `subject`, `text`, `html`, `reply_to`, `headers`, `attachments` |
            | whole message in JSON | `application/json` | the same | `message` |
            | whole message | `message/rfc822` | `?from=A&to=B&to=C` | the request's body |

            Each address is bare, or `NAME <ADDRESS>`. The name may be any \
            text, and needs no quotes. An empty `html`, `text` or `message` counts as absent \
            beside one that is not empty. `[]` counts as an empty `headers` or `meta`, as PHP \
            writes it.

            `headers` cannot replace fields that the node writes, such as `From` and `To`. `Bcc` \
            adds its addresses to the recipients, and the field is not sent; `to` may then be \
            empty. A field `Cc` adds no recipient, and `Resent-Bcc` is refused. In \
            `headers`, domains \
            become A-labels, and URLs get `%` escapes. These get 400: an invalid address in \
            `Bcc`; an address or identifier that fits no line of 998 bytes; and a local part that \
            is not ASCII, unless the sender or a recipient has one too.

            Numbers in `meta` keep the text that they were sent with, such as `19.90`. Only a \
            number beyond the range of a 64-bit float is refused.

            In the query, `from` and `to` may have a name, as in \
            `?from=Shop+%3Cshop@example.com%3E`; only the address is used. A `+` in an address \
            stands for itself.

            The answer has one entry for each recipient, with the same `id` in all. The answer to \
            a repeated request has the header field `Idempotent-Replayed: true`.

                {"schema":"posthouse.accepted/1","messages":[{"id":"3-1F","to":"jo@example.org",\
            "status":"accepted"}]}

            With [`each`](../Guides/Batches.md#values-for-each-recipient), every recipient gets a \
            separate message with its own `id`. The status 207 then means that some recipients \
            are refused, and that the others are queued.

            More than `relay.max_recipients` recipients or `relay.max_received` `Received` fields \
            get 400. A body above its limit gets 413 by its `Content-Length`, before it is read. \
            A client that sends `Expect: 100-continue` gets `100 Continue` at once, or the \
            refusal if the header alone decides it.

            The message passes [admission](Admission.md), with the account and the \
            filters that the settings give to HTTP. The `Received` field, the log and the events \
            name the address of the HTTP client. Behind a proxy, that is the proxy's address, \
            unless the proxy is trusted to report the client's address.
            """)

    package static let sendBatch = HTTPEndpoint(
        .post, "/v1/messages/batch", name: "sendBatch", topic: "Sending", permission: .send,
        isForAccounts: true, testKeys: .allowed,
        summary: "Queues up to 1,000 separate messages, with a result for each.",
        headers: [Self.messageHeaders[0]], request: BatchRequest.self, answer: BatchDocument.self,
        statuses: [202, 207], errors: Self.messageErrors,
        details: """
            Each message is a JSON request of [`/v1/messages`](#post-v1messages). The body may \
            also be the bare list. All messages together may have `relay.max_message` bytes.

            Every entry of a message's `each` counts as one message, and has its own result.

            202 says that all are queued. 207 says that some are refused; the others are queued. \
            If all are refused for now, the request gets 429 or 503, as its first message would.

            With an `Idempotency-Key`, a repeated request queues only what is missing. A message \
            is known by its place in the list, so keep the order. If a message that the key has \
            queued is changed or left out, nothing more is queued: the others that are missing \
            get `key_reused`. Each message counts as one key.
            """)

    package static let sendFromCommand = HTTPEndpoint(
        .post, "/v1/send", name: "sendFromCommand", topic: "Sending", permission: .send,
        isForAccounts: true, testKeys: .allowed,
        summary: "Queues one message, for `posthouse send`.",
        headers: Self.messageHeaders, request: SendUpload.self, answer: SendDocument.self,
        errors: Self.messageErrors,
        details: """
            Applications should prefer `/v1/messages`, whose rules hold here too. The body is \
            one line of JSON, `{"from":"…","to":["…"]}`, then LF, then the message. All its lines \
            must end with CR LF.
            """)
}

extension ErrorCode {
    package static let senderNotAllowed = Self(
        "sender_not_allowed", 403,
        "The client's [account](../Guides/Accounts.md) may not use this sender or author.")
    package static let rejected = Self(
        "rejected", 400,
        "A filter or an access rule has refused the message; `reason` has its words.")
    package static let deferred = Self(
        "deferred", 503,
        "A filter or an access rule has refused the message for now, or a filter or a user's "
            + "lookup has failed.")
    package static let suppressed = Self(
        "suppressed", 400, "A recipient is on the suppression list; `reason` names it.")
    package static let keyReused = Self(
        "key_reused", 409,
        "The idempotency key has queued a message with other addresses, content or options.")
    package static let tooManyKeys = Self(
        "too_many_keys", 503,
        "The sender has `admin.max_idempotency_keys` keys, or its share of the memory for keys. "
            + "`Retry-After` says when to try again.")
}

package enum MessageUpload: Content {
    package static var forms: [ContentForm] { InjectionRequest.forms + MessageContent.forms }
}

/// A `SendRequest`, LF, and the message.
package enum SendUpload: Content {
    package static let mediaType = "application/vnd.posthouse.send"
    package static var forms: [ContentForm] { [ContentForm(Self.mediaType)] }
}

/// The envelope and the options of a message that is the request's whole body.
package struct EnvelopeQuery: Document {
    package var from: String?
    package var to: [String]?
    package var returnPath: String?
    package var tags: [String]?
    package var list: String?
    package var stream: String?
    package var keeps: Bool?
    package var sendAt: String?
    package var expiresIn: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("from", &self.from, "The sender; only for `message/rfc822`.")
        visitor.visitIfPresent("to", &self.to, "The recipients; only for `message/rfc822`.")
        visitor.visitIfPresent(
            "return_path", &self.returnPath, "Instead of `from`. It is never replaced.")
        visitor.visitIfPresent("tag", &self.tags, "`NAME=VALUE`, or `NAME`.")
        visitor.visitIfPresent("list", &self.list, "As the member of that name.")
        visitor.visitIfPresent("stream", &self.stream, "As the member of that name.")
        visitor.visitIfPresent("keep", &self.keeps, "As the member of that name.")
        visitor.visitIfPresent("send_at", &self.sendAt, "As the member of that name.")
        visitor.visitIfPresent("expires_in", &self.expiresIn, "As the member of that name.")
    }
}
