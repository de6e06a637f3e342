// QueueDocuments.swift - `GET /v1/queue`, `GET /v1/queue/ID` and `POST /v1/send`: what waits for
// delivery.
//
// Units     bytes; times are RFC 3339 in UTC.

import Primitives

/// `posthouse.queue/1`.
package struct QueueDocument: Document {
    package var messages: [QueuedMail] = []
    package var total: Int?
    package var isStale: Bool?
    package var next: String?
    package var note: ReasonDocument?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.queue/1")
        visitor.visit("messages", &self.messages)
        visitor.visit(
            "total", &self.total, "All messages that match from `after` on, shown or not.")
        visitor.visitIfPresent("next", &self.next, "`after` for the next page, if there is one.")
        visitor.visitIfPresent(
            "stale", &self.isStale,
            "The node has started without a quorum, and shows the queue as it last knew it.")
        visitor.visitIfPresent("note", &self.note, "Mail that the filter misses, and why.")
    }

    /// The text in front of the messages and behind them, for a node that writes them while it
    /// walks the queue.
    package static func frame(
        total: Int, isStale: Bool = false, next: String? = nil, note: ReasonDocument? = nil
    ) -> (
        head: [UInt8], tail: [UInt8]
    ) {
        var empty = Self()
        empty.next = next
        empty.note = note
        (empty.total, empty.isStale) = (total, isStale ? true : nil)
        // Between the brackets of the empty list.
        let parts = empty.json.bytes.split(separator: UInt8(ascii: "]"), maxSplits: 1)
        return (Array(parts[0]), [UInt8(ascii: "]")] + parts[1])
    }
}

/// `posthouse.message/1`.
package struct MessageDocument: Document {
    package var message = QueuedMail()

    package init() {}
    package init(_ message: QueuedMail) { self.message = message }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.message/1")
        self.message.visitMembers(&visitor)
    }
}

/// One message of the queue.
package struct QueuedMail: Document {
    package var id = "-"
    package var from = ""
    package var headerFrom: String?
    package var subject: String?
    package var size: UInt64 = 0
    package var acceptedAt = "-"
    package var sendAt: String?
    package var expiresAt: String?
    package var account: String?
    package var list: String?
    package var stream = "transactional"
    package var tags: TagValues?
    package var isTest = false
    package var dkim: String?
    package var deliveries: [Delivery] = []
    package var moreRecipients: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("id", &self.id)
        visitor.visit("from", &self.from, "Empty for the null sender.")
        visitor.visitIfPresent("header_from", &self.headerFrom, "The address in the From field.")
        visitor.visitIfPresent(
            "subject", &self.subject, "If it is [recorded](Events.md#subjects) and you may read it."
        )
        visitor.visit("size", &self.size)
        visitor.visit("accepted_at", &self.acceptedAt)
        visitor.visitIfPresent("send_at", &self.sendAt, "For mail that was scheduled.")
        visitor.visitIfPresent("expires_at", &self.expiresAt, "For mail with `expires_in`.")
        visitor.visitIfPresent("account", &self.account)
        visitor.visitIfPresent("list", &self.list)
        visitor.visit("stream", &self.stream, "`transactional`, `bulk` or `test`.")
        visitor.visitIfPresent("tags", &self.tags)
        visitor.visit("test", &self.isTest, "It has come with a test key, and never leaves.")
        visitor.visitIfPresent(
            "dkim", &self.dkim, "The keys that would sign it now, or why none would. Not in lists.")
        visitor.visit("deliveries", &self.deliveries)
        visitor.visitIfPresent(
            "more_recipients", &self.moreRecipients, "How many `recipients_limit` has left out.")
    }

    /// With only its first recipients, and their deliveries. Nil: with all.
    package func shortened(toRecipients limit: Int?) -> Self {
        guard let limit else { return self }
        var (short, count) = (self, 0)
        short.deliveries = []
        for delivery in self.deliveries {
            if count < limit {
                var kept = delivery
                kept.recipients = Array(delivery.recipients.prefix(limit - count))
                short.deliveries.append(kept)
            }
            count += delivery.recipients.count
        }
        short.moreRecipients = count > limit ? count - limit : nil
        return short
    }

    package struct Delivery: Document {
        package var domain = "-"
        package var recipients: [String] = []
        package var state: String?
        package var cause: String?
        package var heldBy: String?
        package var attempts = 0
        package var nextAttempt: String?
        package var node: String?
        package var lastReply: String?
        package var rules: [AppliedRule]?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("domain", &self.domain)
            visitor.visit("recipients", &self.recipients)
            visitor.visit(
                "state", &self.state, "`queued`, `leased`, `deferred`, `held` or `scheduled`.")
            visitor.visitIfPresent(
                "cause", &self.cause, "[Why it waits](Search.md#why-mail-waits).")
            visitor.visitIfPresent(
                "held_by", &self.heldBy,
                "For operators: the rule's number, `recovery` or `archive`, if one holds the mail.")
            visitor.visit("attempts", &self.attempts)
            visitor.visit(
                "next_attempt", &self.nextAttempt, "An estimate if the mail is due or leased.")
            visitor.visit("node", &self.node, "The node that holds the lease.")
            visitor.visit("last_reply", &self.lastReply)
            visitor.visitIfPresent("rules", &self.rules, "For operators: its move and limits.")
        }
    }
}

/// The first line of `POST /v1/send`; the message follows.
package struct SendRequest: Document {
    /// "" is the null reverse-path.
    package var from: String?
    package var to: [String]?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("from", &self.from)
        visitor.visit("to", &self.to)
    }
}

/// `posthouse.send/1`.
package struct SendDocument: Document {
    package var id: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.send/1")
        visitor.visit("id", &self.id, "The queue id.")
    }
}
