// StatsEndpoints.swift - the endpoint for the statistics, and its documents.

import Primitives

extension API {
    package static let showStats = HTTPEndpoint(
        .get, "/v1/stats", name: "showStats", topic: "Statistics", permission: .readAccount,
        isForAccounts: true, spansAccounts: true,
        summary: "Counts events, by sender, provider or time.",
        query: StatsQuery.self, answer: StatsAnswer.self,
        errors: [.noSuchAccount, .conflict] + .ofReading,
        details: "[Statistics](Statistics.md#the-numbers) explains the numbers. An "
            + "account's key sees only that account, and cannot ask by `source`.")
}

package enum StatsAnswer: Content {
    package static let csvType = "text/csv; charset=utf-8"

    package static var forms: [ContentForm] { StatsDocument.forms + [ContentForm(Self.csvType)] }
}

package struct StatsQuery: Document {
    package static let usualLimit = 100
    /// A page of JSON takes no further name beyond this many rows. That keeps it below 1 MB.
    package static let pageRows = 1500

    package var account: String?
    package var isIncoming: Bool?
    package var by: String?
    package var name: String?
    package var step: String?
    package var since: String?
    package var until: String?
    package var sort: String?
    package var limit: Int?
    package var offset: Int?
    package var format: String?
    /// With `by: account`, only transactional mail counts. It is no part of the HTTP interface.
    package var isTransactional = false

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("account", &self.account, "Only this account's mail.")
        visitor.visitIfPresent(
            "incoming", &self.isIncoming,
            "True counts only incoming mail, and false only your own mail. If both are counted, "
                + "the rates and their parts cover only your own mail.")
        visitor.visitIfPresent(
            "by", &self.by,
            "A row for each `account`, sender `domain`, `site`, `source` address, "
                + "`stream` or `list`."
        )
        visitor.visitIfPresent("name", &self.name, "With `by`: only the row with this name.")
        visitor.visitIfPresent("step", &self.step, "A row for each `minute`, `hour` or `day`.")
        visitor.visitIfPresent(
            "since", &self.since,
            "An age such as `7d`, or a time. By default `24h`; for minutes `1h`, for days `30d`.")
        visitor.visitIfPresent("until", &self.until, "An age or a time. By default now.")
        visitor.visitIfPresent(
            "sort", &self.sort,
            "`name`, or any number of a row, the largest first. By default the sum of all events.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...Self.pageRows,
            "The most names. By default \(Self.usualLimit); in CSV, all.")
        visitor.visitIfPresent(
            "offset", &self.offset, in: 0...1_000_000, "The `next` of the page before.")
        visitor.visitIfPresent("format", &self.format, "`json` or `csv`.")
    }
}

/// `posthouse.stats/1`.
package struct StatsDocument: Document {
    package var account: String?
    package var by: String?
    package var step: String?
    package var since = ""
    package var until = ""
    package var total = StatsRow()
    package var incoming: StatsRow?
    package var names = 0
    package var rows: [StatsRow] = []
    package var next: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.stats/1")
        visitor.visit("account", &self.account)
        visitor.visit("by", &self.by)
        visitor.visit("step", &self.step)
        visitor.visit("since", &self.since, "Rounded down to the start of a period that is kept.")
        visitor.visit("until", &self.until, "Rounded up likewise.")
        visitor.visit("total", &self.total, "The sum of all pages.")
        visitor.visitIfPresent(
            "incoming", &self.incoming, "The part of `total` that is incoming mail, if any.")
        visitor.visit("names", &self.names, "How many names all pages have; 0 without `by`.")
        visitor.visit(
            "rows", &self.rows,
            "By name, then by time. With `by`, periods without events are left out.")
        visitor.visit(
            "next", &self.next, "Pass it as `offset` to get the next page. Null on the last one.")
    }
}

package struct StatsRow: Document {
    /// The name for events that have no account, domain, provider, source address or list.
    package static let noName = "(none)"
    package static let otherNames = "(other)"

    package var name: String?
    package var time: String?
    package var accepted: UInt64 = 0
    package var delivered: UInt64 = 0
    package var deferred: UInt64 = 0
    package var returned: UInt64 = 0
    package var expired: UInt64 = 0
    package var dropped: UInt64 = 0
    package var suppressed: UInt64 = 0
    package var bounced: UInt64 = 0
    package var complained: UInt64 = 0
    package var unsubscribed: UInt64 = 0
    package var test: UInt64 = 0
    package var answered: UInt64 = 0
    package var badMailboxes: UInt64 = 0
    package var badMailboxRate: Double?
    package var reportable: UInt64 = 0
    package var reportedComplaints: UInt64 = 0
    package var complaintRate: Double?
    package var deliveryMean: UInt64?
    package var deliveryMedian: UInt64?
    package var deliveryP95: UInt64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("name", &self.name, "With `by`. It may be `(none)` or `(other)`.")
        visitor.visit("time", &self.time, "With `step`: the start of the period.")
        visitor.visit("accepted", &self.accepted, "Events of this kind, as are the next nine.")
        visitor.visit("delivered", &self.delivered)
        visitor.visit("deferred", &self.deferred)
        visitor.visit("returned", &self.returned)
        visitor.visit("expired", &self.expired)
        visitor.visit("dropped", &self.dropped)
        visitor.visit("suppressed", &self.suppressed)
        visitor.visit("bounced", &self.bounced)
        visitor.visit("complained", &self.complained)
        visitor.visit("unsubscribed", &self.unsubscribed)
        visitor.visit(
            "test", &self.test, "Those of `accepted` that are test mail. What follows has none.")
        visitor.visit("answered", &self.answered, "Delivered, or returned by a next hop.")
        visitor.visit(
            "bad_mailboxes", &self.badMailboxes, "Returned or bounced with \"no such mailbox\".")
        visitor.visit(
            "bad_mailbox_rate", &self.badMailboxRate, "Their share of `answered`; 0.05 is 5 %.")
        visitor.visit(
            "reportable", &self.reportable, "Delivered to providers that report complaints.")
        visitor.visit(
            "reported_complaints", &self.reportedComplaints, "Complaints from those providers.")
        visitor.visit(
            "complaint_rate", &self.complaintRate, "Their share of `reportable`. Null: unknown.")
        visitor.visit(
            "delivery_mean_ms", &self.deliveryMean,
            "From acceptance, or from `send_at`. Waiting mail counts with its time so far.")
        visitor.visit(
            "delivery_p50_ms", &self.deliveryMedian,
            "Half were delivered within this time. Null without any, or above a day.")
        visitor.visit("delivery_p95_ms", &self.deliveryP95, "Likewise, 95 %.")
    }
}

extension StatsDocument {
    /// The rows, under the names of their members (RFC 4180).
    package var csv: [UInt8] {
        let names = StatsRow.schema.members.map(\.name)
        let shown = names.indices.filter {
            (names[$0] != "name" || self.by != nil) && (names[$0] != "time" || self.step != nil)
        }
        let titles = shown.map { names[$0] == "name" ? self.by ?? "" : names[$0] }
        var bytes = Array((titles.joined(separator: ",") + "\r\n").utf8)
        for row in self.rows {
            guard case .object(let members) = row.json else { continue }
            for index in shown {
                if index != shown.first { bytes.append(UInt8(ascii: ",")) }
                let value = members[index].value
                if let text = value.asText {
                    bytes += Self.cell(text).utf8
                } else if !value.isNull {
                    value.write(to: &bytes)
                }
            }
            bytes += "\r\n".utf8
        }
        return bytes
    }

    /// A spreadsheet runs a formula even in quotes, unless `'` precedes it.
    private static func cell(_ text: String) -> String {
        var cell = "\""
        if let first = text.unicodeScalars.first, "=+-@' ".unicodeScalars.contains(first) {
            cell += "'"
        }
        for scalar in text.unicodeScalars {
            cell += scalar == "\"" ? "\"\"" : scalar.isControlling ? "?" : String(scalar)
        }
        return CSV.markedInside(cell) + "\""
    }
}
