// WhyDocument.swift - `GET /v1/why` and `POST /v1/sites/resume`: why mail to a domain waits.
//
// Units     deliveries, messages per hour; times are RFC 3339 in UTC.

/// `posthouse.why/1`.
package struct WhyDocument: Document {
    package var domain: String?
    package var provider = "-"
    package var found = "-"
    package var queue = Waiting()
    package var providerQueue = Waiting()
    /// Those that cannot send come first. At most `sourcesMax`, as for `senderDomains`.
    package var sources: [Source] = []
    package var senderDomains: [Source] = []
    package var suspendedUntil: String?
    package var suspension: String?
    package var deferrals: [Heard] = []
    package var nextAttempt: String?
    package var causes: [Cause] = []
    package var rules: [RuleDocument] = []
    package var silentNodes: [String] = []
    package var reasons: [ReasonDocument] = []

    package static let sourcesMax = 256

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.why/1")
        visitor.visit("domain", &self.domain, "Null if a provider or a next hop was asked about.")
        visitor.visit("site", &self.provider)
        visitor.visit("found", &self.found, "How the provider was found, for people.")
        visitor.visit(
            "queue", &self.queue, "For the domain, or for the next hop that its route names.")
        visitor.visit("site_queue", &self.providerQueue, "For the whole provider.")
        visitor.visit("sources", &self.sources, "Those that cannot send come first.")
        visitor.visit(
            "sender_domains", &self.senderDomains, "Sender domains that the provider has refused.")
        visitor.visit("suspended_until", &self.suspendedUntil)
        visitor.visit("suspension", &self.suspension)
        visitor.visit(
            "deferrals", &self.deferrals,
            "The most frequent last replies in a sample of the deferred mail.")
        visitor.visit("next_attempt", &self.nextAttempt, "The first retry in that sample.")
        visitor.visit(
            "causes", &self.causes, "For up to 1,000 waiting deliveries, the most frequent first.")
        visitor.visit("rules", &self.rules)
        visitor.visit(
            "silent_nodes", &self.silentNodes, "Nodes whose connections are missing in `sources`.")
        visitor.visit("reasons", &self.reasons, "Never empty; the weightiest first.")
    }
}

extension WhyDocument {
    package struct Waiting: Document {
        package var due = 0
        package var leased = 0
        package var deferred = 0
        package var held = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("due", &self.due)
            visitor.visit("leased", &self.leased)
            visitor.visit("deferred", &self.deferred)
            visitor.visit("held", &self.held)
        }
    }

    package struct Cause: Document {
        package var cause = ""
        package var deliveries = 0
        package var first: String?
        package var last: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("cause", &self.cause, "[Why they wait](Search.md#why-mail-waits).")
            visitor.visit("deliveries", &self.deliveries)
            visitor.visit("first_attempt", &self.first, "The earliest of their `next_attempt`.")
            visitor.visit("last_attempt", &self.last, "The latest of their `next_attempt`.")
        }
    }

    package enum SourceState: String, Sendable {
        case open
        /// One message goes first, after a pause.
        case probing
        case paused, blocked
        /// Today's warm-up allowance is used up.
        case spent
    }

    package struct Source: Document {
        package var source: String?
        /// A `SourceState`.
        package var state = SourceState.open.rawValue
        package var until: String?
        package var connections = Limit()
        package var rate = Limit()
        package var messagesPerConnection = 0
        package var warmUp: Limit?
        package var warmUpSteps: [Int]?
        package var pool: String?
        package var nodes: [Node] = []
        package var replies: [Heard] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit(
                "source", &self.source,
                "A source address or a sender domain; null for the whole cluster's limits.")
            visitor.visit(
                "state", &self.state, "`open`, `probing`, `paused`, `blocked` or `spent`.")
            visitor.visit("until", &self.until)
            visitor.visit("connections", &self.connections)
            visitor.visit("messages_per_hour", &self.rate)
            visitor.visit("messages_per_connection", &self.messagesPerConnection)
            visitor.visit("warm_up", &self.warmUp, "Today's messages; null without a warm-up.")
            visitor.visitIfPresent(
                "warm_up_steps", &self.warmUpSteps,
                "The daily allowances of a whole warm-up. A good day moves one step up.")
            visitor.visitIfPresent("pool", &self.pool, "The first pool that has the address.")
            visitor.visit("nodes", &self.nodes)
            visitor.visit(
                "replies", &self.replies,
                "Those that caused a reaction or an alert, the newest last.")
        }
    }

    package struct Limit: Document {
        package var used = 0
        package var allowed: Int?
        package var isMax = false

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("used", &self.used)
            visitor.visit("allowed", &self.allowed, "Null: no limit.")
            visitor.visit("is_max", &self.isMax, "The cluster will not raise it by itself.")
        }
    }

    package struct Node: Document {
        package var name = "-"
        package var connections = 0
        package var share = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit("connections", &self.connections)
            visitor.visit("share", &self.share)
        }
    }

    package struct Heard: Document {
        package var reply = ""
        /// Nil if no next host gave it, or none of this release judged it.
        package var replyClass: String?
        package var at: String?
        package var count: Int?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("reply", &self.reply)
            visitor.visit("class", &self.replyClass)
            visitor.visitIfPresent("at", &self.at, "Of a source's reply.")
            visitor.visitIfPresent(
                "count", &self.count,
                "Of a deferral: deliveries in the sample with this class and code.")
        }
    }
}

/// The query of `GET /v1/why`.
package struct WhyRequest: Document {
    package var domain = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired(
            "domain", &self.domain, "A domain, an address, a provider's name or a next hop.")
    }
}

/// The body of `POST /v1/sites/resume`.
package struct ResumeRequest: Document {
    /// As `WhyRequest.domain`.
    package var provider = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired(
            "site", &self.provider, "A provider's name, a domain, an address or a next hop.")
    }
}

/// `posthouse.resume/1`.
package struct ResumeDocument: Document {
    package var provider = "-"
    package var resumed = 0

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.resume/1")
        visitor.visit("site", &self.provider)
        visitor.visit(
            "resumed", &self.resumed,
            "Source addresses and sender domains whose pause or alert has ended.")
    }
}
