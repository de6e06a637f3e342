// QueueActionDocuments.swift - `POST /v1/queue/VERB`: what an operator does to chosen mail.

import Primitives

/// The last part of the path, and the command.
package enum QueueVerb: String, CaseIterable, Sendable {
    case retry, hold, release, bounce, drop, move, limit, rewrite

    /// Such a verb always sets a standing rule, and only an operator may use it.
    package var steers: Bool { self == .move || self == .limit }
}

/// The states that a filter can name.
package enum QueueState: String, CaseIterable, Sendable {
    case queued, leased, deferred, held, scheduled
    /// Held reports to the postmaster. Documents show them as `held`.
    case heldReport = "held-report"

    /// What people read. Documents have the raw value, which is older.
    package var name: String {
        self == .queued ? "due" : self == .leased ? "sending" : self.rawValue
    }

    /// Accepts the raw value, and every word that is shown for the state.
    package init?(name: String) {
        self.init(rawValue: MailCondition.stateAliases[name] ?? name)
    }
}

/// The query of `GET /v1/queue`.
package struct ListRequest: Document {
    package static let limits = 1...1_000_000
    package static let usualLimit = 1000

    package var limit: Int?
    package var recipientsLimit: Int?
    package var after: String?
    package var filter = FilterRequest()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "limit", &self.limit, in: Self.limits,
            "The most messages; \(Self.usualLimit) if left out.")
        visitor.visitIfPresent(
            "recipients_limit", &self.recipientsLimit, in: Self.limits,
            "The most recipients of each message; all if left out.")
        visitor.visitIfPresent("after", &self.after, "`next` of the page before, from any node.")
        self.filter.visitMembers(&visitor)
    }
}

/// The body of `POST /v1/queue/VERB`.
package struct ActionRequest: Document {
    package var filter = FilterRequest()
    package var isDryRun = false
    package var isCheckOnly: Bool?
    package var reason: String?
    package var forMilliseconds: Int64?
    package var steering = SteeringDocument()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("filter", &self.filter)
        visitor.visit("dry_run", &self.isDryRun, "Change nothing, and name what matches.")
        visitor.visitIfPresent(
            "check_only", &self.isCheckOnly,
            "With `dry_run`: only check the request. The node need not search the queue.")
        visitor.visit("reason", &self.reason, "For the log, and for the report of a bounce.")
        visitor.visitIfPresent(
            "for_ms", &self.forMilliseconds,
            "Also act on the mail that is accepted within this time.")
        self.steering.visitMembers(&visitor)
    }
}

/// `posthouse.action/1`. Counts deliveries, unless said otherwise.
package struct ActionDocument: Document {
    package var matched = 0
    package var changed = 0
    package var alreadyDue: Int?
    package var inFlight = 0
    package var messages: Int?
    package var recipients: Int?
    package var named: [Named]?
    package var rule: RuleDocument?
    package var notes: [ReasonDocument]?
    package var isStopped: Bool?
    package var unresolvedDomains: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.action/1")
        visitor.visit("matched", &self.matched, "Deliveries that match.")
        visitor.visit("changed", &self.changed, "Deliveries that were changed.")
        visitor.visitIfPresent(
            "already_due", &self.alreadyDue,
            "After `retry`: deliveries that were due before, and wait for their turn.")
        visitor.visit(
            "in_flight", &self.inFlight,
            "Leased deliveries that were not reached; in a dry run, all leased ones.")
        visitor.visit("messages", &self.messages, "Messages that match.")
        visitor.visit("recipients", &self.recipients, "Recipients that match.")
        visitor.visitIfPresent("named", &self.named, "In a dry run: the first 1,000 recipients.")
        visitor.visitIfPresent("rule", &self.rule, "The rule that `for_ms` or `move` has set.")
        visitor.visitIfPresent(
            "notes", &self.notes, "What still stops the mail, and which mail is left out.")
        visitor.visitIfPresent(
            "unresolved_domains", &self.unresolvedDomains,
            "With `provider`: queued domains that were left out, because the DNS gave no answer.")
        visitor.visitIfPresent(
            "stopped", &self.isStopped,
            "True if the client has [stopped the request](#long-requests) before its end.")
    }

    package struct Named: Document {
        package var id = "-"
        package var recipients: [String] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("id", &self.id)
            visitor.visit("recipients", &self.recipients)
        }
    }
}
