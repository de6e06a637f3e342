// AccountDocuments.swift - requests and answers about the managed accounts.

package struct AccountPath: Document {
    package var name = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("name", &self.name)
    }
}

package struct AccountsQuery: Document {
    package static let usualLimit = 1000

    package var search: String?
    package var state: String?
    package var sort: String?
    package var after: String?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "search", &self.search, "A part of the account's name, or of one of its domains.")
        visitor.visitIfPresent(
            "state", &self.state, "`active` or `paused`; or `reported`, which may be either.")
        visitor.visitIfPresent(
            "sort", &self.sort,
            "`name`, the default. `queued`: the most messages first. `worst`: reported, then "
                + "paused, then those nearest to a limit of the automatic pause.")
        visitor.visitCursor(&self.after)
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...Self.usualLimit,
            "The most accounts; \(Self.usualLimit) if left out.")
    }
}

package struct AccountRequest: Document {
    package static let quotas = 1...(1 << 50)

    package var rate: String?
    package var pool: String?
    package var priority: String?
    package var messagesMax: Int?
    package var bytesMax: Int?
    package var usesDefaultQuota: Bool?
    package var suppressesBadMailboxes: Bool?
    package var replacesSender: Bool?
    package var forwardsBounces: Bool?
    package var reports: String?
    package var suppressed: String?
    package var complaints: String?
    package var keepsSubjects: Bool?
    package var keepContent: String?
    package var keepContentBytes: Int?
    package var usesDefaultHistory: Bool?
    package var handlesPersonalData: Bool?
    package var senders: [String]?
    package var platform: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "rate", &self.rate, "Recipients over all nodes, such as `50000/h`. Empty: no limit.")
        visitor.visitIfPresent("pool", &self.pool, "A `[[pool]]`. Empty: the default pool.")
        visitor.visitIfPresent("priority", &self.priority, "`high`, `normal` or `low`.")
        visitor.visitIfPresent(
            "max_queued_messages", &self.messagesMax, in: Self.quotas,
            "By default a tenth of `relay.max_queued_messages`, or 100,000 if that is empty.")
        visitor.visitIfPresent(
            "max_queued_bytes", &self.bytesMax, in: Self.quotas,
            "By default a tenth of `relay.max_queued_bytes`.")
        visitor.visitIfPresent(
            "default_quota", &self.usesDefaultQuota,
            "True returns those two to their defaults, unless the request states them.")
        visitor.visitIfPresent(
            "suppress_bad_mailboxes", &self.suppressesBadMailboxes,
            "Whether addresses that do not exist go on the account's suppression list. "
                + "By default true.")
        visitor.visitIfPresent(
            "replace_sender", &self.replacesSender,
            "Whether its mail gets a return address of `[feedback]`. By default true.")
        visitor.visitIfPresent(
            "forward_bounces", &self.forwardsBounces,
            "Whether bounces to that address are passed on to the sender. By default true.")
        visitor.visitIfPresent(
            "reports", &self.reports,
            "`mail`, the default; or `events`: no bounce or delay notice is mailed.")
        visitor.visitIfPresent(
            "suppressed", &self.suppressed,
            "What SMTP does with a suppressed recipient: `refuse`, the default, or `skip`.")
        visitor.visitIfPresent(
            "complaints", &self.complaints,
            "`bulk`: complaints stop only bulk mail. `all`, the default: one about other mail "
                + "also stops mail that is not marked `transactional`.")
        visitor.visitIfPresent(
            "subjects", &self.keepsSubjects,
            "Whether the history keeps its subjects. By default as `history.subjects`.")
        visitor.visitIfPresent(
            "keep_content", &self.keepContent,
            "How long its content is kept, such as `7d`, or `none`. "
                + "By default as `history.keep_content`.")
        visitor.visitIfPresent(
            "keep_content_bytes", &self.keepContentBytes, in: Self.quotas,
            "The most content that is kept. By default only the cluster's limit holds.")
        visitor.visitIfPresent(
            "default_history", &self.usesDefaultHistory,
            "True returns those three to their defaults, unless the request states them.")
        visitor.visitIfPresent(
            "senders", &self.senders,
            "The addresses at its platform's domains from which the account may send, such as "
                + "`shop@example.com` or `*@shop.example.com`. The list replaces the previous one.")
        visitor.visitIfPresent(
            "personal_data", &self.handlesPersonalData,
            "Whether its `manage` keys may show and erase addresses in its own data.")
        visitor.visitIfPresent(
            "platform", &self.platform, "The platform that it belongs to. Empty: none.")
    }
}

package struct NewAccountRequest: Document {
    package var name = ""
    package var keepsSuppressions: Bool?
    package var limits = AccountRequest()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("name", &self.name, "1 to 63 of a-z, 0-9, `-`, `_` and `.`.")
        visitor.visitIfPresent(
            "keep_suppressions", &self.keepsSuppressions,
            "Required if a deleted account of this name has left its suppression list: true takes "
                + "the list over, and false deletes it. Only for operators.")
        self.limits.visitMembers(&visitor)
    }
}

package struct PauseRequest: Document {
    package static let mayBeLeftOut = true

    package var reason: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "reason", &self.reason, "One line of at most 500 bytes. The account can read it.")
    }
}

package struct AccountUpdateQuery: Document {
    package var keepsPlatformAccess: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "keep_platform_access", &self.keepsPlatformAccess,
            "Only with `platform`. False revokes the keys and disables the webhooks that other "
                + "platforms have set up in the account, and true keeps them. Required if the "
                + "account has any when it leaves a platform.")
    }
}

package struct AccountDeletionQuery: Document {
    package var dropsMail: Bool?
    package var keepsSuppressions: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "drop_mail", &self.dropsMail,
            "True drops its queued mail, without reports. Otherwise mail prevents the deletion."
        )
        visitor.visitIfPresent(
            "keep_suppressions", &self.keepsSuppressions,
            "True keeps its suppression list and its unsubscribe links, for a sender that moves "
                + "to another account or to none; only an operator may ask that. False deletes "
                + "them. Required if the list has other entries than bounces.")
    }
}

/// `posthouse.account/1`.
package struct AccountDocument: Document {
    package var name = ""
    package var state = ""
    package var created = ""
    package var rate: String?
    package var pool: String?
    package var priority = ""
    package var queuedMessages: UInt64 = 0
    package var queuedBytes: UInt64 = 0
    package var messagesMax: UInt64 = 0
    package var bytesMax: UInt64 = 0
    package var suppressesBadMailboxes = true
    package var replacesSender = true
    package var forwardsBounces = true
    package var reports = "mail"
    package var suppressed = "refuse"
    package var complaints = "bulk"
    package var keepsSubjects: Bool?
    package var keepContent: String?
    package var keepContentBytes: UInt64?
    package var platform: String?
    package var senders: [String] = []
    package var hasFixedLimits = false
    package var handlesPersonalData = false
    package var pause: Pause?
    package var results = Results()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.account/1")
        visitor.visit("name", &self.name)
        visitor.visit("state", &self.state, "`active`, `paused`, `deleting` or `deleted`.")
        visitor.visit("created", &self.created)
        visitor.visit("rate", &self.rate, "Recipients over all nodes. Null: no limit.")
        visitor.visit("pool", &self.pool, "Null: the default pool.")
        visitor.visit("priority", &self.priority)
        visitor.visit(
            "queued_messages", &self.queuedMessages,
            "With held and scheduled ones, but without tests.")
        visitor.visit("queued_bytes", &self.queuedBytes)
        visitor.visit("max_queued_messages", &self.messagesMax, "Its own, or else the default.")
        visitor.visit("max_queued_bytes", &self.bytesMax)
        visitor.visit("suppress_bad_mailboxes", &self.suppressesBadMailboxes)
        visitor.visit("replace_sender", &self.replacesSender)
        visitor.visit("forward_bounces", &self.forwardsBounces)
        visitor.visit("reports", &self.reports, "`mail` or `events`.")
        visitor.visit("suppressed", &self.suppressed, "`refuse` or `skip`.")
        visitor.visit("complaints", &self.complaints, "`bulk` or `all`.")
        visitor.visit("subjects", &self.keepsSubjects, "Null: as `history.subjects`.")
        visitor.visit("keep_content", &self.keepContent, "Null: as `history.keep_content`.")
        visitor.visit("keep_content_bytes", &self.keepContentBytes, "Null: no limit of its own.")
        visitor.visit("platform", &self.platform, "Null: it belongs to none.")
        visitor.visit("senders", &self.senders, "Its addresses at its platform's domains.")
        visitor.visit(
            "fixed_limits", &self.hasFixedLimits,
            "An operator has set its limits, so its platform cannot change them.")
        visitor.visit(
            "personal_data", &self.handlesPersonalData,
            "Whether its `manage` keys may show and erase addresses in its own data.")
        visitor.visit("pause", &self.pause)
        visitor.visit("results", &self.results, "What the automatic pause goes by.")
    }

    package struct Results: Document {
        package var isReported = false
        package var badMailboxes = Share()
        package var doubtful: UInt64 = 0
        package var complaints = Share()
        package var spamRefusals = Share()
        package var confirmedSpamRefusals: UInt64 = 0
        package var resumed: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("reported", &self.isReported, "One of the shares is too high.")
            visitor.visit("bad_mailboxes", &self.badMailboxes)
            visitor.visit(
                "doubtful", &self.doubtful,
                "Bad mailboxes that an outage of their provider may explain. They cause no pause.")
            visitor.visit("complaints", &self.complaints, "Of mail to providers that report them.")
            visitor.visit("spam_refusals", &self.spamRefusals, "Recipients refused as spam.")
            visitor.visit(
                "confirmed_spam_refusals", &self.confirmedSpamRefusals,
                "Refusals after which the provider accepted other mail. Only these cause a pause.")
            visitor.visit("resumed", &self.resumed, "Mail from before this time does not count.")
        }

        package struct Share: Document {
            package var count: UInt64 = 0
            package var recipients: UInt64 = 0
            package var rate: Double?
            package var days = 0
            package var isEnough = false
            package var limit: Double?

            package init() {}

            package mutating func visitMembers(_ visitor: inout MemberVisitor) {
                visitor.visit("count", &self.count)
                visitor.visit("recipients", &self.recipients)
                visitor.visit("rate", &self.rate, "0.05 is 5 %. Null: unknown.")
                visitor.visit("days", &self.days, "The worst span that ends today; at most 7.")
                visitor.visit("enough", &self.isEnough, "The recipients reach the minimum.")
                visitor.visit("limit", &self.limit, "The rate that is too high. Null: none is.")
            }
        }
    }

    package struct Pause: Document {
        package var reason = ""
        package var by: String?
        package var time = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("reason", &self.reason)
            visitor.visit("by", &self.by, "Who has set it. Null for the account's own keys.")
            visitor.visit("time", &self.time)
        }
    }
}

/// `posthouse.accounts/1`.
package struct AccountsDocument: Document {
    package var accounts: [AccountDocument] = []
    package var total = 0
    package var inSettings: [String] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.accounts/1")
        visitor.visit("accounts", &self.accounts)
        visitor.visit("total", &self.total, "How many accounts all pages have.")
        visitor.visit(
            "in_settings", &self.inSettings,
            "On the first page without `state`: up to `limit` names of `[[account]]`s that match.")
        visitor.visit(
            "next", &self.next,
            "Pass it as `after` to get the next page. Null on the last one.")
    }
}
