// WebhookDocuments.swift - the requests and answers about webhooks.

package struct WebhookPath: Document {
    package var id = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("id", &self.id, "The webhook's id.")
    }
}

package struct WebhooksQuery: Document {
    package static let usualLimit = 100

    package var account: String?
    package var after: String?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("account", &self.account, "For operators: only this account's.")
        visitor.visitCursor(&self.after)
        visitor.visitIfPresent("limit", &self.limit, in: 1...1000, "By default 100.")
    }
}

/// What is left out stays as it is.
package struct WebhookChange: Document {
    package var url: String?
    package var description: String?
    package var kinds: [String]?
    package var tags: [String]?
    package var lists: [String]?
    package var streams: [String]?
    package var domains: [String]?
    package var isEnabled: Bool?
    package var format: String?
    package var basicAuth: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("url", &self.url, "Where events are posted.")
        self.visitOptions(&visitor)
    }

    fileprivate mutating func visitOptions(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("description", &self.description, "One line, for people.")
        visitor.visitIfPresent(
            "format", &self.format,
            "`posthouse` (the default), [`ses` or `postmark`]"
                + "(../Guides/BounceHandlers.md#formats).")
        visitor.visitIfPresent(
            "basic_auth", &self.basicAuth,
            "`USER:PASSWORD`, which `url` may have instead; empty: none. It is never shown.")
        visitor.visitIfPresent(
            "events", &self.kinds,
            "[Kinds](Events.md#kinds); empty: the format's usual ones. "
                + "In a changed list, `bounced` adds `returned`, and `late_bounce` does not.")
        visitor.visitIfPresent(
            "tags", &self.tags, "Only mail with one of these tags, each `NAME` or `NAME=VALUE`.")
        visitor.visitIfPresent("lists", &self.lists, "Only mail that names one of these lists.")
        visitor.visitIfPresent(
            "streams", &self.streams, "Only mail in one of these: `transactional`, `bulk`, `test`.")
        visitor.visitIfPresent(
            "domains", &self.domains, "Only mail whose envelope sender is in or below one of these."
        )
        visitor.visitIfPresent("enabled", &self.isEnabled, "While it is false, events wait.")
    }
}

package struct NewWebhookRequest: Document {
    package var account: String?
    package var isForAllMail: Bool?
    package var url = ""
    package var options = WebhookChange()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "account", &self.account,
            "The account whose events are sent. Once an admin or a platform has a customer, it "
                + "must give either this or `all_mail`.")
        visitor.visitIfPresent(
            "all_mail", &self.isForAllMail,
            "An admin's webhook gets the events of all mail, and a platform's webhook those of "
                + "all its accounts.")
        visitor.visitRequired("url", &self.url, "Where events are posted.")
        self.options.visitOptions(&visitor)
    }
}

package struct WebhookRotation: Document {
    package static let usualOverlapMilliseconds: Int64 = 86_400_000
    package static let mayBeLeftOut = true

    package var overlapMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "overlap_ms", &self.overlapMilliseconds, in: 0...30 * 86_400_000,
            "How long the old secret signs too; by default a day.")
    }
}

package struct WebhookReplay: Document {
    package var since = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("since", &self.since, "An age such as `2h`, or a past time.")
    }
}

package struct WebhookSkip: Document {
    package static let mayBeLeftOut = true

    package var eventID: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "event_id", &self.eventID, "By default the event whose request has just failed.")
    }
}

package struct WebhookDocument: Document {
    package var id = ""
    package var account = ""
    package var name: String?
    package var url = ""
    package var description = ""
    package var kinds: [String] = []
    package var tags: [String] = []
    package var lists: [String] = []
    package var streams: [String] = []
    package var domains: [String] = []
    package var format = "posthouse"
    package var hasBasicAuth = false
    package var skipped: [String] = []
    package var isEnabled = true
    package var state = ""
    package var created = ""
    package var waitingSince: String?
    package var failingSince: String?
    package var failure: String?
    package var lostUntil: String?
    package var oldSecretUntil: String?
    package var secret: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.webhook/1")
        visitor.visit("id", &self.id)
        visitor.visit(
            "account", &self.account,
            "`platform:NAME` for a platform's own webhook, and empty for the operator's.")
        visitor.visit("name", &self.name, "The name of its `[[webhook]]`, if it is declared.")
        visitor.visit(
            "url", &self.url, "Only the roles manage, platform and admin see its path and query.")
        visitor.visit("description", &self.description)
        visitor.visit("events", &self.kinds)
        visitor.visit("tags", &self.tags)
        visitor.visit("lists", &self.lists)
        visitor.visit("streams", &self.streams)
        visitor.visit("domains", &self.domains)
        visitor.visit("format", &self.format)
        visitor.visit("has_basic_auth", &self.hasBasicAuth)
        visitor.visit("skipped", &self.skipped, "The ids of skipped events, the newest last.")
        visitor.visit("enabled", &self.isEnabled)
        visitor.visit("state", &self.state, "`active`, `failing`, `disabled`, or `gone` after 410.")
        visitor.visit("created", &self.created)
        visitor.visit(
            "waiting_since", &self.waitingSince, "The time of the oldest unconfirmed event.")
        visitor.visit("failing_since", &self.failingSince)
        visitor.visit("failure", &self.failure, "Why the last request has failed.")
        visitor.visit(
            "lost_until", &self.lostUntil,
            "Events before this time may have left the history before they were sent.")
        visitor.visit("old_secret_until", &self.oldSecretUntil, "Until then, two secrets sign.")
        visitor.visitIfPresent("secret", &self.secret, "Only when it has just been made.")
    }
}

package struct WebhooksDocument: Document {
    package var webhooks: [WebhookDocument] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.webhooks/1")
        visitor.visit("webhooks", &self.webhooks)
        visitor.visit("next", &self.next, "Pass it as `after`; null at the end.")
    }
}

package struct WebhookAttemptDocument: Document {
    package var time = ""
    package var isConfirmed = false
    package var status: Int?
    package var failure: String?
    package var milliseconds: Int64 = 0
    package var answer: String?
    package var requestID = ""
    package var events = 0
    package var eventID: String?
    package var isTest = false

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.webhook_attempt/1")
        visitor.visit("time", &self.time)
        visitor.visit("confirmed", &self.isConfirmed)
        visitor.visit("status", &self.status, "Null without an answer.")
        visitor.visit("failure", &self.failure)
        visitor.visit("duration_ms", &self.milliseconds)
        visitor.visit(
            "answer", &self.answer,
            "The first 256 bytes of the answer's body. Null for roles that do not see the URL.")
        visitor.visit("request_id", &self.requestID, "Its header field `webhook-id`.")
        visitor.visit("events", &self.events, "How many it had.")
        visitor.visit("event_id", &self.eventID, "If it had only one.")
        visitor.visit("test", &self.isTest)
    }
}

package struct WebhookAttemptsDocument: Document {
    package var attempts: [WebhookAttemptDocument] = []
    package var isComplete = true

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.webhook_attempts/1")
        visitor.visit("attempts", &self.attempts, "The newest first.")
        visitor.visit("complete", &self.isComplete, "False if a node has not answered.")
    }
}
