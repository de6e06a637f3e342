// Marker.swift - what one loop keeps from one marked message to the next.

import Marks

struct Marker {
    /// A full cache is cleared.
    private static let domainsMax = 32_768

    private struct Key: Hashable {
        let account: AccountName
        let author: String
    }

    private var writer: MarkWriter?
    /// Those that `domains` follow from.
    private var rules: MarkRules?
    private var domains: [Key: ReturnDomain?] = [:]

    mutating func writer(for rules: MarkRules) -> MarkWriter {
        if let writer, writer.key === rules.key { return writer }
        let writer = MarkWriter(rules.key)
        self.writer = writer
        return writer
    }

    mutating func returnDomain(for plan: MarkPlan, author: String) -> ReturnDomain? {
        if self.rules !== plan.rules || self.domains.count >= Self.domainsMax {
            (self.rules, self.domains) = (plan.rules, [:])
        }
        let key = Key(account: plan.account, author: author)
        if let known = self.domains[key] { return known }
        let domain = plan.rules.returnDomain(of: plan.account, author: author)
        self.domains.updateValue(domain, forKey: key)
        return domain
    }
}
