// SuppressionDocuments.swift - `/v1/suppressions`: the addresses that get no mail.

/// The query of `GET /v1/suppressions`.
package struct SuppressionQuery: Document {
    package var address: String?
    /// The `next` of the page before.
    package var after: String?
    /// Only entries of at most this age.
    package var sinceMilliseconds: Int64?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("address", &self.address)
        visitor.visitIfPresent("after", &self.after)
        visitor.visitIfPresent("since_ms", &self.sinceMilliseconds)
        visitor.visitIfPresent("limit", &self.limit)
    }
}

/// `posthouse.suppressions/1`.
package struct SuppressionsDocument: Document {
    package var isEnabled = false
    /// Of the whole list.
    package var total = 0
    package var entries: [Entry] = []
    /// Nil on the last page.
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressions/1")
        visitor.visit("enabled", &self.isEnabled)
        visitor.visit("total", &self.total)
        visitor.visit("suppressions", &self.entries)
        visitor.visit("next", &self.next)
    }

    package struct Entry: Document {
        package var address = ""
        package var since = ""
        /// `bounce` or `operator`.
        package var cause = ""
        package var reason = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("address", &self.address)
            visitor.visit("since", &self.since)
            visitor.visit("cause", &self.cause)
            visitor.visit("reason", &self.reason)
        }
    }
}

/// The body of `POST /v1/suppressions/add` and `remove`.
package struct SuppressionRequest: Document {
    package var addresses: [String]?
    /// For `add`.
    package var reason: String?
    /// For `remove`, instead of addresses: what refusals have added in this time.
    package var sinceMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("addresses", &self.addresses)
        visitor.visitIfPresent("reason", &self.reason)
        visitor.visitIfPresent("since_ms", &self.sinceMilliseconds)
    }
}

/// `posthouse.suppressed/1`.
package struct SuppressedDocument: Document {
    package var changed = 0

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressed/1")
        visitor.visit("changed", &self.changed)
    }
}
