// SitesDocument.swift - `GET /v1/sites`: the providers that get mail, with their throttle.

/// `posthouse.site_list/1`.
package struct SitesDocument: Document {
    package static let providersMax = 100

    /// The worst first.
    package enum State: String, Sendable, CaseIterable {
        case blocked, alert, suspended, paused, spent, deferring, limited, open
    }

    package var total = 0
    package var silentNodes: [String] = []
    package var providers: [Site] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.site_list/1")
        visitor.visit("total", &self.total, "With those beyond the first \(Self.providersMax).")
        visitor.visit(
            "silent_nodes", &self.silentNodes, "Nodes whose rates and connections are missing.")
        visitor.visit(
            "sites", &self.providers,
            "Late mail first; then by state, the worst first; then by size.")
    }

    package struct Site: Document {
        package var provider = "-"
        package var title = "-"
        /// A `State`.
        package var state = State.open.rawValue
        package var until: String?
        package var queue = WhyDocument.Waiting()
        package var late = 0
        package var rate = WhyDocument.Limit()
        package var connections = WhyDocument.Limit()
        package var addresses = 0
        package var addressesStopped = 0
        package var isWarmingUp = false
        package var lastHour: Results?
        package var lastReply: WhyDocument.Heard?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("site", &self.provider, "Its name for `why` and for the statistics.")
            visitor.visit("title", &self.title, "A shorter name, for people.")
            visitor.visit(
                "state", &self.state,
                "[The worst state](States.md#states-of-providers) that applies.")
            visitor.visit("until", &self.until, "When the first pause or suspension ends.")
            visitor.visit("queue", &self.queue, "Deliveries.")
            visitor.visit("late", &self.late, "Recipients of [late mail](MailFlow.md#late-mail).")
            visitor.visit(
                "messages_per_hour", &self.rate, "The sum over the addresses that may send now.")
            visitor.visit("connections", &self.connections, "Likewise.")
            visitor.visit("addresses", &self.addresses, "Source addresses.")
            visitor.visit("addresses_stopped", &self.addressesStopped)
            visitor.visit("warming_up", &self.isWarmingUp, "Some address has a daily allowance.")
            visitor.visit("last_hour", &self.lastHour, "Recipients. Null without statistics.")
            visitor.visit(
                "last_reply", &self.lastReply, "A recent refusal that explains the state.")
        }
    }

    package struct Results: Document {
        package var delivered: UInt64 = 0
        package var deferred: UInt64 = 0
        package var failed: UInt64 = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("delivered", &self.delivered)
            visitor.visit("deferred", &self.deferred)
            visitor.visit("failed", &self.failed, "Returned or expired.")
        }
    }
}
