// DNSPlanText.swift - the DNS plan for people. Every command that shows records prints this text.
//
// Format    a fragment of a zone file: only the records to add or change are not comments.

package import API
import CommandIO
import DKIM
import Primitives

extension DNSPlanDocument {
    /// The records that need work come first.
    package var text: String { self.text(withFormsIn: nil) }

    /// - Parameter domain: the zone whose new records are also given as the fields of a web form.
    fileprivate func text(withFormsIn domain: String?) -> String {
        let open = self.records.filter { $0.action != "keep" }
        let kept = self.records.filter { $0.action == "keep" }
        var groups = open.map { $0.lines(withFormIn: domain) }
        if !kept.isEmpty { groups.append(kept.flatMap { $0.lines(withFormIn: nil) }) }
        // Any customer can add the operator's domain, so its records must not reach a zone file.
        for account in self.customerRecords.map(\.account).withoutDuplicates {
            let lines = self.customerRecords.filter { $0.account == account }
                .flatMap { $0.lines(withFormIn: nil) }.map { $0.hasPrefix(";") ? $0 : ";   \($0)" }
            groups.append(["; The account \(account ?? "") publishes these records:"] + lines)
        }
        if !self.isComplete {
            groups.append(["; There are further domains; run posthouse dns DOMAIN for each."])
        }
        let texts = groups.map { Human.lines($0) }
        return texts.joined(separator: "\n")
    }
}

extension DNSPlanDocument.Record {
    private static let titles = [
        "ehlo": "host name", "ptr": "reverse DNS", "return_path": "return path", "nodes": "nodes",
    ]
    /// The longest string that a TXT record can have.
    private static let stringBytesMax = 255

    /// The record to publish, as a zone file has it; nil if the plan proposes none.
    package var zoneLine: String? { self.action == "keep" ? nil : self.value.map(self.line) }

    private func line(_ value: String) -> String {
        if self.type == "TXT" { return KeyRecord.zoneLine(self.name, text: value) }
        let namesHost = ["MX", "PTR", "CNAME"].contains(self.type) && !value.hasSuffix(".")
        return "\(self.name). \(self.type) \(value)\(namesHost ? "." : "")"
    }

    /// The fields of a DNS provider's form; empty for a record of another zone. Most providers
    /// append the zone's name to the first field themselves.
    func form(in domain: String) -> [String] {
        guard let value, ".\(self.name)".hasSuffix(".\(domain)") else { return [] }
        let short = self.name == domain ? "@" : String(self.name.dropLast(domain.count + 1))
        return [
            "  Name     \(short)   (in full: \(self.name))", "  Type     \(self.type)",
            "  Value    \(value)",
        ]
    }

    fileprivate func lines(withFormIn domain: String?) -> [String] {
        let title = Self.titles[self.purpose] ?? self.purpose.uppercased()
        var lines = ["; \(self.action) (\(title)): \(self.finding)"]
        if self.action == "change" { lines += self.current.map { ";   from  \(self.line($0))" } }
        if let zoneLine, let value {
            lines.append(zoneLine)
            let form = domain.map { self.form(in: $0) } ?? []
            if !form.isEmpty {
                lines.append(";   or, in a DNS provider's form:")
                lines += form.map { ";   \($0)" }
            } else if value.utf8.count > Self.stringBytesMax {
                lines.append(";   in a DNS provider's form, join the quoted parts of the value")
            }
            if self.type == "PTR" { lines.append(";   set this record at your hosting company") }
        }
        return lines + (self.advice.map { [";   \($0)"] } ?? [])
    }
}

extension APISession {
    /// The plan of one domain. If the node makes none, the text has only the domain's own records.
    func planText(of domain: DomainDocument) -> String {
        var query = DNSPlanQuery()
        query.domain = domain.domain
        query.owner.account = domain.account
        do throws(CommandFailure) {
            let plan = try self.client.call(API.dnsPlan, query: query).value
            return plan.text(withFormsIn: domain.domain)
        } catch {
            var plan = DNSPlanDocument()
            plan.records = domain.records.map(DNSPlanDocument.Record.init)
            return plan.text(withFormsIn: domain.domain)
                + "\n; The other records are not checked: \(error.message)\n"
        }
    }
}

extension DNSPlanDocument.Record {
    /// What the domain's last check has found.
    init(_ record: DomainDocument.Record) {
        self.init()
        let actions = ["fits": "keep", "missing": "add", "differs": "change"]
        self.action = actions[record.dns] ?? "unknown"
        self.purpose = record.purpose
        self.name = record.name
        self.type = record.type
        self.value = record.value
        self.finding = record.problem ?? record.name
    }
}
