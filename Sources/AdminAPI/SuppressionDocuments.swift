// SuppressionDocuments.swift - `/v1/suppressions`: the addresses that get no mail.

/// The query of `GET /v1/suppressions`.
package struct SuppressionQuery: Document {
    package static let usualLimit = 1000

    package var address: String?
    package var after: String?
    package var sinceMilliseconds: Int64?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("address", &self.address, "Only this address.")
        visitor.visitIfPresent("after", &self.after, "The `next` of the page before.")
        visitor.visitAge("since_ms", &self.sinceMilliseconds, "Only entries of at most this age.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...10_000,
            "The most entries; \(Self.usualLimit) if left out.")
    }
}

/// `posthouse.suppressions/1`.
package struct SuppressionsDocument: Document {
    package var isEnabled = false
    package var total = 0
    package var entries: [Entry] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressions/1")
        visitor.visit("enabled", &self.isEnabled)
        visitor.visit("total", &self.total, "The size of the whole list.")
        visitor.visit("suppressions", &self.entries)
        visitor.visit(
            "next", &self.next,
            "Pass it as `after` to get the next page. Null on the last one. With `since_ms`, an "
                + "earlier page may be short or empty.")
    }

    package struct Entry: Document {
        package var address = ""
        package var since = ""
        package var cause = ""
        package var reason = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("address", &self.address)
            visitor.visit("since", &self.since)
            visitor.visit("cause", &self.cause, "`bounce` or `operator`.")
            visitor.visit("reason", &self.reason)
        }
    }
}

/// The body of `POST /v1/suppressions/add` and `remove`.
package struct SuppressionRequest: Document {
    /// Of `addresses`, or of `entries`.
    package static let entriesMax = 2000

    package struct Entry: Document {
        package var address = ""
        package var reason: String?
        package var since: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visitRequired("address", &self.address)
            visitor.visitIfPresent("reason", &self.reason, "The request's `reason` if left out.")
            visitor.visitIfPresent(
                "since", &self.since, "When another provider listed it (RFC 3339); now if left out."
            )
        }
    }

    package var addresses: [String]?
    package var entries: [Entry]?
    package var reason: String?
    package var sinceMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("addresses", &self.addresses, "At most \(Self.entriesMax).")
        visitor.visitIfPresent(
            "entries", &self.entries,
            "For `add`, in place of `addresses`; at most \(Self.entriesMax). Needs feature level 4."
        )
        visitor.visitIfPresent("reason", &self.reason, "For `add`.")
        visitor.visitAge(
            "since_ms", &self.sinceMilliseconds,
            "For `remove`: the entries that refusals have added in this time.")
    }
}

/// `posthouse.suppressed/1`.
package struct SuppressedDocument: Document {
    package var changed = 0

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressed/1")
        visitor.visit("changed", &self.changed, "Entries that were added or removed.")
    }
}
