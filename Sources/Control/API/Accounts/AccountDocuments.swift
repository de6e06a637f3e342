// AccountDocuments.swift - requests and answers about accounts.

package import Primitives
package import Settings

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
            "state", &self.state,
            "`active`, `paused` or `disabled`; or `reported`, which may be any of these.")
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

    /// The stated options, by the names of `AccountOption`. It is never iterated.
    package var options: [String: JSON] = [:]
    package var usesDefaultQuota: Bool?
    package var usesDefaultHistory: Bool?
    package var enables: Bool?

    package init() {}

    package var platform: String? { self.options["platform"]?.asText?.lowercased() }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        for option in AccountOption.all {
            visitor.visit(option, &self.options[option.name], in: .request)
        }
        visitor.visitIfPresent(
            "default_quota", &self.usesDefaultQuota,
            "True returns the two quotas to their defaults, unless the request states them.")
        visitor.visitIfPresent(
            "default_history", &self.usesDefaultHistory,
            "True returns `subjects` and the limits of kept content to their defaults, unless the "
                + "request states them.")
        visitor.visitIfPresent(
            "enable", &self.enables,
            "True hands an account whose declaration was removed over to the commands.")
    }
}

extension MemberVisitor {
    fileprivate mutating func visit(
        _ option: AccountOption, _ json: inout JSON?, in source: DocumentSource
    ) {
        func visit<Value: JSONValue>(_ empty: Value) {
            var value = json.flatMap { try? Value(json: $0, from: .answer) }  // nil for null
            if source != .answer {
                self.visitIfPresent(option.name, &value, option.text)
            } else if option.json(AccountOptions().resolved).isNull {
                self.visit(option.name, &value, option.text)
            } else {
                var present = value ?? empty
                self.visit(option.name, &present, option.text)
                value = present
            }
            json = value?.json
        }
        switch option.shape {
        case .flag: visit(false)
        case .number: visit(0)
        case .text: visit("")
        case .list: visit([String]())
        }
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
    /// The quotas are those in effect.
    package var options = AccountOptions().resolved
    package var queuedMessages: UInt64 = 0
    package var queuedBytes: UInt64 = 0
    package var isDeclared = false
    package var hasFixedLimits = false
    package var pause: Pause?
    package var results = Results()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.account/1")
        visitor.visit("name", &self.name)
        visitor.visit(
            "state", &self.state, "`active`, `paused`, `disabled`, `deleting` or `deleted`.")
        visitor.visit("created", &self.created)
        for option in AccountOption.all {
            let known = option.json(self.options)
            var json: JSON? = known
            visitor.visit(option, &json, in: .answer)
            // An answer is read leniently, so an invalid value leaves the default.
            if let json, json != known { try? option.set(json, in: &self.options) }
        }
        visitor.visit(
            "queued_messages", &self.queuedMessages,
            "With held and scheduled ones, but without tests.")
        visitor.visit("queued_bytes", &self.queuedBytes)
        visitor.visit("declared", &self.isDeclared, "An `[[account]]` decides its options.")
        visitor.visit(
            "fixed_limits", &self.hasFixedLimits,
            "An operator has set its limits, so its platform cannot change them.")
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
            package var stream: String?

            package init() {}

            package mutating func visitMembers(_ visitor: inout MemberVisitor) {
                visitor.visit("count", &self.count)
                visitor.visit("recipients", &self.recipients)
                visitor.visit("rate", &self.rate, "0.05 is 5 %. Null: unknown.")
                visitor.visit("days", &self.days, "The worst span that ends today; at most 7.")
                visitor.visit("enough", &self.isEnough, "The recipients reach the minimum.")
                visitor.visit("limit", &self.limit, "The rate that is too high. Null: none is.")
                visitor.visit(
                    "stream", &self.stream,
                    "The stream that is counted here, because its rate is worse. Null: all mail.")
            }
        }
    }

    package struct Pause: Document {
        package var reason = ""
        package var by: String?
        package var time = ""
        package var stream: String?
        package var dailyAllowance: Int?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("reason", &self.reason)
            visitor.visit("by", &self.by, "Who has set it. Null for the account's own keys.")
            visitor.visit("time", &self.time)
            visitor.visit(
                "stream", &self.stream,
                "`bulk` or `transactional` if only that stream is paused. Null: all mail is.")
            visitor.visit(
                "daily_allowance", &self.dailyAllowance,
                "The recipients a day to which the stream that is not paused is limited.")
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
