// AddressEndpoints.swift - the endpoints that show and erase what is kept about one address.

extension API {
    package static let showAddress = HTTPEndpoint(
        .get, "/v1/address", name: "showAddress", topic: "Personal data", permission: .readContent,
        summary: "Lists all that is kept about an address.", query: AddressRequest.self,
        answer: AddressDocument.self, errors: [.noSuchAccount, .disk] + .ofReading,
        details: "See [Personal data](../Guides/PersonalData.md).")

    package static let eraseAddress = HTTPEndpoint(
        .post, "/v1/address/erase", name: "eraseAddress", topic: "Personal data",
        permission: .erase, summary: "Erases an address on all nodes.",
        request: AddressRequest.self, answer: ErasureDocument.self,
        errors: [.noSuchAccount, .disk] + .ofChanging,
        details: "Once begun, an erasure is finished even if this node dies. It may be repeated.")
}

package struct AddressRequest: Document {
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
    package var reports: [ReportDocument] = []
    package var audit: [Change] = []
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
        visitor.visit("reports", &self.reports)
        visitor.visit("audit", &self.audit)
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
            "`to`, `from`, a `resend` of such mail to others, or a `report` that names it.")
        visitor.visit("recipient", &self.isRecipient, "Whether `relation` is `to`.")
        visitor.visit("others", &self.others, "The other recipients that wait for it.")
    }
}

/// `posthouse.erasure/1`.
package struct ErasureDocument: Document {
    package var isFinished = false
    package var isUnknown = false
    package var stillQueued: [AddressMessage] = []
    package var rules: [String] = []
    package var unreadReports = 0
    package var similar: [String] = []
    package var nodesBehind: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.erasure/1")
        visitor.visit("finished", &self.isFinished, "False: it goes on in the background.")
        visitor.visit(
            "nothing_found", &self.isUnknown,
            "This node had no mail, event, suppression entry or report of the address.")
        visitor.visit(
            "still_queued", &self.stillQueued,
            "Mail that stays for other recipients; at most \(AddressDocument.itemsMax).")
        visitor.visit("rules", &self.rules, "Standing rules that name the address until they end.")
        visitor.visit("unread_reports", &self.unreadReports, "Queued ones that were not searched.")
        visitor.visit(
            "similar", &self.similar,
            "Recent addresses with another `+tag`, or another local domain. Not included.")
        visitor.visit("nodes_behind", &self.nodesBehind, "They erase it when they catch up.")
    }
}
