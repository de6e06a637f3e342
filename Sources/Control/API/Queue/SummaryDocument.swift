// SummaryDocument.swift - `GET /v1/queue/summary`: the queue by provider and age.
//
// Units     all numbers count pending recipients.

/// `posthouse.summary/1`.
package struct SummaryDocument: Document {
    /// The labels of `Site.byAge`, youngest first.
    package var ages: [String] = []
    /// Largest first. Providers beyond `providersMax` are summed up in a last row, named
    /// `otherProviders`.
    package var providers: [Site] = []

    package static let providersMax = 100
    package static let otherProviders = "(other)"

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.summary/1")
        visitor.visit("ages", &self.ages, "The labels of the age groups, youngest first.")
        visitor.visit(
            "sites", &self.providers, "Largest first. All their numbers count recipients.")
    }

    package struct Site: Document {
        package var provider = "-"
        package var recipients = 0
        package var byAge: [Int] = []
        package var due = 0
        package var leased = 0
        package var deferred = 0
        package var held = 0
        package var lastReply: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("site", &self.provider)
            visitor.visit("recipients", &self.recipients)
            visitor.visit("by_age", &self.byAge)
            visitor.visit("due", &self.due)
            visitor.visit("leased", &self.leased)
            visitor.visit("deferred", &self.deferred)
            visitor.visit("held", &self.held)
            visitor.visit("last_reply", &self.lastReply)
        }
    }
}
