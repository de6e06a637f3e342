// SuppressionDocuments.swift - `/v1/suppressions`: the addresses that get no mail.

/// The query of `GET /v1/suppressions`.
package struct SuppressionQuery: Document {
    package static let usualLimit = 1000

    package var account: String?
    package var list: String?
    package var cause: String?
    package var address: String?
    package var after: String?
    package var sinceMilliseconds: Int64?
    package var limit: Int?
    package var isExport: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("account", &self.account, "Only this account's list.")
        visitor.visitIfPresent(
            "list", &self.list, "Only entries for this list; `*` and `**` count as lists.")
        visitor.visitIfPresent("cause", &self.cause, "Only entries with this cause.")
        visitor.visitIfPresent("address", &self.address, "Only this address.")
        visitor.visitIfPresent(
            "export", &self.isExport,
            "True: erased addresses come with the key of their hashes, which needs `erase`.")
        visitor.visitCursor(&self.after)
        visitor.visitAge("since_ms", &self.sinceMilliseconds, "Only entries of at most this age.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...10_000,
            "The most entries; \(Self.usualLimit) if left out.")
    }
}

/// `posthouse.suppressions/1`.
package struct SuppressionsDocument: Document {
    package var isEnabled = false
    package var inherits: Bool?
    package var total = 0
    package var entries: [Entry] = []
    package var accountEntries: [Entry] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressions/1")
        visitor.visit(
            "enabled", &self.isEnabled,
            "False if the operator's list is off. Entries that have a `list` apply all the same.")
        visitor.visitIfPresent(
            "inherits", &self.inherits,
            "On an export's last page: bulk mail also obeys a former account's entries, which "
                + "the export lacks.")
        visitor.visit("total", &self.total, "The size of the list that `suppressions` is from.")
        visitor.visit(
            "suppressions", &self.entries,
            "From the list of the account that the request names, or else from the caller's own.")
        visitor.visit(
            "account_suppressions", &self.accountEntries,
            "If an operator or a platform names no account: from the lists of all its accounts. "
                + "To remove an entry, name its `account`. An export has none.")
        visitor.visit(
            "next", &self.next,
            "Pass it as `after` to get the next page. Null on the last one. With a filter, an "
                + "earlier page may be short or empty.")
    }

    package struct Entry: Document {
        package var address = ""
        package var account: String?
        package var since = ""
        package var cause = ""
        package var reason = ""
        package var list: String?
        package var expires: String?
        package var isAutomatic = false
        package var importID: String?
        package var fromHash: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("address", &self.address)
            visitor.visitIfPresent("account", &self.account, "Only in `account_suppressions`.")
            visitor.visit("since", &self.since)
            visitor.visit(
                "cause", &self.cause,
                "`bounce` or `operator`. In an account's list: \(SuppressionRequest.causesText).")
            visitor.visit("reason", &self.reason)
            visitor.visit(
                "list", &self.list,
                "Null: all mail is stopped. `*`: bulk mail. `**`: also unmarked mail. `<ID>`: the "
                    + "posts of the discussion list with that List-Id.")
            visitor.visit(
                "from_hash", &self.fromHash,
                "If set, this `*` stops mail that is only guessed to be bulk only if its From "
                    + "address has this hash.")
            visitor.visit("expires", &self.expires, "Null: never.")
            visitor.visit("automatic", &self.isAutomatic, "Refusals have added it.")
            visitor.visit("import", &self.importID, "Undoing this import removes it.")
        }
    }
}

/// The body of `POST /v1/suppressions/add` and `remove`.
package struct SuppressionRequest: Document {
    /// `addresses` or `entries` may have at most this many items.
    package static let entriesMax = 2000
    static let accountText = "Whose list. If left out: the key's account, or else the operator's."
    static let causesText = "`bounce`, `manual`, `import`, `complaint` or `unsubscribe`"

    package struct Entry: Document {
        package var address = ""
        package var reason: String?
        package var since: String?
        package var list: String?
        package var cause: String?
        package var expires: String?
        package var isAutomatic: Bool?
        package var fromHash: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visitRequired("address", &self.address)
            visitor.visitIfPresent("reason", &self.reason, "The request's `reason` if left out.")
            visitor.visitIfPresent(
                "since", &self.since, "When another provider listed it (RFC 3339); now if left out."
            )
            visitor.visitIfPresent("list", &self.list, "The request's `list` if left out.")
            visitor.visitIfPresent("cause", &self.cause, "The request's `cause` if left out.")
            visitor.visitIfPresent("expires", &self.expires, "RFC 3339; never if left out.")
            visitor.visitIfPresent(
                "automatic", &self.isAutomatic, "With the cause `bounce`: refusals have added it.")
            visitor.visitIfPresent(
                "from_hash", &self.fromHash, "As a listing gives it for a complaint's `*`.")
        }
    }

    package var account: String?
    package var list: String?
    package var cause: String?
    package var addresses: [String]?
    package var entries: [Entry]?
    package var reason: String?
    package var sinceMilliseconds: Int64?
    package var importID: String?
    package var after: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("account", &self.account, Self.accountText)
        visitor.visitIfPresent(
            "list", &self.list,
            "Only for mail that names this list; `*`: any list. For all mail if left out."
        )
        visitor.visitIfPresent(
            "cause", &self.cause,
            "For `add` to an account's list: \(Self.causesText). If left out, `manual` for "
                + "`addresses` and `import` for `entries`.")
        visitor.visitIfPresent("addresses", &self.addresses, "At most \(Self.entriesMax).")
        visitor.visitIfPresent(
            "entries", &self.entries,
            "For `add`, in place of `addresses`; at most \(Self.entriesMax).")
        visitor.visitIfPresent("reason", &self.reason, "For `add`.")
        visitor.visitAge(
            "since_ms", &self.sinceMilliseconds,
            "For `remove`: the entries that refusals have added in this time.")
        visitor.visitIfPresent(
            "import", &self.importID,
            "Up to 16 hexadecimal digits of your choice. `add` marks new entries with them; "
                + "`remove` takes those away, unless something else has added them too.")
        visitor.visitIfPresent("after", &self.after, "For `remove` with `import`: the last `next`.")
    }
}

/// `posthouse.suppressed/1`.
package struct SuppressedDocument: Document {
    package var changed = 0
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressed/1")
        visitor.visit("changed", &self.changed, "Entries that were added or removed.")
        visitor.visitIfPresent(
            "next", &self.next, "An import is not wholly undone; repeat with this as `after`.")
    }
}
