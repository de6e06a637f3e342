// AddressEndpoints.swift - the endpoints that show and erase what is kept about addresses.

extension API {
    private static let personalDataGrant = """
        A platform, or an account's `manage` key, needs the operator's grant `personal_data`. See \
        [Personal data](../Guides/PersonalData.md#let-customers-show-and-erase).
        """

    package static let showAddress = HTTPEndpoint(
        .get, "/v1/address", name: "showAddress", topic: "Personal data", permission: .readContent,
        isForAccounts: true, spansAccounts: true,
        summary: "Lists all that is kept about an address.", query: AddressQuery.self,
        answer: AddressDocument.self, errors: [.noSuchAccount, .disk] + .ofReading,
        details: Self.personalDataGrant)

    package static let eraseAddress = HTTPEndpoint(
        .post, "/v1/address/erase", name: "eraseAddress", topic: "Personal data",
        permission: .erase, isForAccounts: true, spansAccounts: true,
        summary: "Erases addresses on all nodes.",
        request: AddressRequest.self, answer: ErasureDocument.self,
        errors: [.noSuchAccount, .tooManyErasures, .disk] + .ofChanging,
        details: "Once begun, an erasure is finished even if this node dies. It may be repeated. "
            + "If the answer has `complete: false`, its other members say what is left. "
            + Self.personalDataGrant)
}

extension ErrorCode {
    package static let tooManyErasures = Self(
        "too_many_erasures", 429, "The platform or account has reached a limit on its erasures.")
}

package struct AddressRequest: Document {
    package var address: String?
    package var addresses: [String]?
    package var account: String?
    package var confirmsReplyTo: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("address", &self.address, "In any letter case.")
        visitor.visitIfPresent(
            "addresses", &self.addresses,
            "Up to 1,000 addresses, which are erased in one pass. A request needs this member or "
                + "`address`.")
        visitor.visitIfPresent("account", &self.account, "Only what belongs to this account.")
        visitor.visitIfPresent(
            "confirm_reply_to", &self.confirmsReplyTo,
            "True erases all messages that have an address only in `Reply-To`. Otherwise they stay "
                + "if that address has more than \(ErasureDocument.unconfirmedMessagesMax).")
    }
}

/// What a search could not check for a `Reply-To`.
package struct UncheckedDocument: Document {
    package var messages = 0
    package var hasOldEvents = false
    package var oldEventsUntil: String?
    package var hasFormerAccounts: Bool?
    package var nodes: [String] = []

    package init() {}

    /// Former accounts are ignored. Otherwise a platform that has ever deleted an account would
    /// never see a complete erasure again.
    package var isEmpty: Bool { self.messages == 0 && !self.hasOldEvents && self.nodes.isEmpty }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit(
            "messages", &self.messages,
            "Queued and kept messages without a recorded `Reply-To` whose header was not read.")
        visitor.visit(
            "old_events", &self.hasOldEvents,
            "The history has events from before `Reply-To` was recorded.")
        visitor.visit(
            "old_events_until", &self.oldEventsUntil,
            "About when those events expire. Null if there are none.")
        visitor.visit("nodes", &self.nodes, "Nodes whose history could not be searched.")
        visitor.visitIfPresent(
            "former_accounts", &self.hasFormerAccounts,
            "The platform has created accounts that it no longer has. Only the operator can search "
                + "their data, which `complete` does not cover.")
    }
}

package struct AddressQuery: Document {
    package var address = ""
    package var account: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("address", &self.address, "In any letter case.")
        visitor.visitIfPresent("account", &self.account, "Only what belongs to this account.")
    }
}

/// `posthouse.address/1`.
package struct AddressDocument: Document {
    package static let itemsMax = 5000

    package var address = ""
    package var isErasing = false
    package var queued: [AddressMessage] = []
    package var kept: [String] = []
    package var events: [EventDocument] = []
    package var gaps: [GapDocument] = []
    package var suppressions: [Stop] = []
    package var rules: [String] = []
    package var tables: [String] = []
    package var reports: [ReportDocument] = []
    package var audit: [Change] = []
    package var replyTo = 0
    package var unchecked = UncheckedDocument()
    package var unreadReports = 0
    package var similar: [String] = []
    package var isCut = false

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.address/1")
        visitor.visit("address", &self.address)
        visitor.visit("erasing", &self.isErasing, "An erasure of it is under way.")
        visitor.visit("queued", &self.queued, "Mail from, to or about it.")
        visitor.visit("kept", &self.kept, "The ids of messages whose content is kept.")
        visitor.visit("events", &self.events, "The newest first.")
        visitor.visit("gaps", &self.gaps, "Events that this node lacks.")
        visitor.visit("suppressions", &self.suppressions)
        visitor.visit("rules", &self.rules, "The ids of standing rules that name it.")
        visitor.visit("tables", &self.tables, "The lookup tables that name it.")
        visitor.visit("reports", &self.reports)
        visitor.visit("audit", &self.audit)
        visitor.visit(
            "reply_to", &self.replyTo,
            "How many of the listed messages have the address only in `Reply-To`.")
        visitor.visit("unchecked", &self.unchecked)
        visitor.visit("unread_reports", &self.unreadReports, "Queued ones that were not searched.")
        visitor.visit(
            "similar", &self.similar,
            "Recent addresses with another `+tag`, or another local domain. Not included.")
        visitor.visit("cut", &self.isCut, "A list has reached its limit of \(Self.itemsMax) items.")
    }

    package struct Stop: Document {
        package var account: String?
        package var list: String?
        package var cause = ""
        package var reason = ""
        package var since = ""
        package var isHashed = false

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("account", &self.account)
            visitor.visit("list", &self.list, "Null: all mail is stopped.")
            visitor.visit("cause", &self.cause)
            visitor.visit("reason", &self.reason)
            visitor.visit("since", &self.since)
            visitor.visit("hashed", &self.isHashed, "Only a hash of the address is stored.")
        }
    }

    package struct Change: Document {
        package var time = ""
        package var summary = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("time", &self.time)
            visitor.visit("summary", &self.summary, "`GET /v1/audit` has the details.")
        }
    }
}

package struct AddressMessage: Document {
    package var id = ""
    package var account: String?
    package var from = ""
    package var acceptedAt = ""
    package var relation = ""
    package var isRecipient = false
    package var others = 0

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("id", &self.id)
        visitor.visit("account", &self.account)
        visitor.visit("from", &self.from)
        visitor.visit("accepted_at", &self.acceptedAt)
        visitor.visit(
            "relation", &self.relation,
            "`to`, `from`, `reply_to`, a `resend` of such mail to others, or a `report` that names "
                + "the address.")
        visitor.visit("recipient", &self.isRecipient, "Whether `relation` is `to`.")
        visitor.visit("others", &self.others, "The other recipients that wait for it.")
    }
}

/// `posthouse.erasure/1`.
package struct ErasureDocument: Document {
    /// Erasing more messages of one address for their Reply-To needs a confirmation.
    package static let unconfirmedMessagesMax = 20

    package var isFinished = false
    package var isUnknown = false
    package var addresses: [Address] = []
    package var scope: String?
    package var stillQueued: [AddressMessage] = []
    package var rules: [String] = []
    package var tables: [String] = []
    package var unchecked = UncheckedDocument()
    package var unreadReports = 0
    package var similar: [String] = []
    package var nodesBehind: [String] = []

    package init() {}

    package var replyToLeft: Int { self.addresses.reduce(0) { $0 + $1.replyToLeft } }

    package var isAllFoundErased: Bool {
        self.isFinished && self.replyToLeft == 0 && self.stillQueued.isEmpty && self.rules.isEmpty
            && self.nodesBehind.isEmpty && self.tables.isEmpty
    }

    package var isComplete: Bool {
        self.isAllFoundErased && self.unchecked.isEmpty && self.unreadReports == 0
    }

    /// Adds the answer to a request for further addresses.
    package mutating func append(_ next: Self) {
        self.isFinished = self.isFinished && next.isFinished
        self.isUnknown = self.isUnknown && next.isUnknown
        self.addresses += next.addresses
        let listed = Set(self.stillQueued.map(\.id))
        self.stillQueued += next.stillQueued.filter { !listed.contains($0.id) }
        self.rules += next.rules.filter { !self.rules.contains($0) }
        self.tables += next.tables.filter { !self.tables.contains($0) }
        self.unchecked.messages = max(self.unchecked.messages, next.unchecked.messages)
        self.unchecked.hasOldEvents = self.unchecked.hasOldEvents || next.unchecked.hasOldEvents
        self.unchecked.hasFormerAccounts = next.unchecked.hasFormerAccounts
        self.unchecked.oldEventsUntil = next.unchecked.oldEventsUntil
        self.unchecked.nodes = Set(self.unchecked.nodes + next.unchecked.nodes).sorted()
        self.unreadReports = max(self.unreadReports, next.unreadReports)
        self.nodesBehind = Set(self.nodesBehind + next.nodesBehind).sorted()
    }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        // These three follow from the other members, so a reader's values are not stored.
        var isComplete = self.isComplete
        var isAllFoundErased = self.isAllFoundErased
        var replyToLeft = self.replyToLeft
        visitor.visitSchema("posthouse.erasure/1")
        visitor.visit("finished", &self.isFinished, "False: it goes on in the background.")
        visitor.visitIfPresent(
            "scope", &self.scope,
            "Tells a platform or an account which data the other members describe.")
        visitor.visit(
            "complete", &isComplete, "The erasure is finished, and nothing is left or unchecked.")
        visitor.visit(
            "all_found_erased", &isAllFoundErased,
            "The erasure is finished, and nothing that was found is left. If `complete` is false, "
                + "`unchecked` and `unread_reports` say what could not be searched.")
        visitor.visit(
            "nothing_found", &self.isUnknown,
            "This node had no mail, event, suppression entry or report of any of the addresses.")
        visitor.visit(
            "addresses", &self.addresses,
            "The result for each address; empty while the search goes on in the background.")
        visitor.visit(
            "reply_to_left", &replyToLeft, "Messages that stay until `confirm_reply_to` is given.")
        visitor.visit(
            "still_queued", &self.stillQueued,
            "Mail that stays for other recipients or for a report, or that has arrived during the "
                + "erasure; at most \(AddressDocument.itemsMax).")
        visitor.visit("rules", &self.rules, "Standing rules that name an address until they end.")
        visitor.visit("tables", &self.tables, "Lookup tables whose sources must be changed.")
        visitor.visit("unchecked", &self.unchecked)
        visitor.visit("unread_reports", &self.unreadReports, "Queued ones that were not searched.")
        visitor.visit(
            "similar", &self.similar,
            "Recent addresses with another `+tag`, or another local domain. They are not erased, "
                + "and only a request for one address names them.")
        visitor.visit(
            "nodes_behind", &self.nodesBehind,
            "Nodes that have not confirmed the erasure. They finish it when they catch up.")
    }

    package struct Address: Document {
        package var address = ""
        package var isUnknown = false
        package var replyToLeft = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("address", &self.address)
            visitor.visit("nothing_found", &self.isUnknown)
            visitor.visit(
                "reply_to_left", &self.replyToLeft,
                "Messages that have this address only in `Reply-To`, and stay.")
        }
    }
}
