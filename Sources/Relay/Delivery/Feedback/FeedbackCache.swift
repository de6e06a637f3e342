// FeedbackCache.swift - one loop's token writer, and what it knows of senders' domains.

import Feedback
import Primitives

struct FeedbackCache {
    /// A full cache is cleared.
    private static let domainsMax = 32_768
    /// How long a decision about a sender counts.
    private static let decisionLifetime = Duration.seconds(60)

    private struct Key: Hashable {
        let account: AccountID
        let author: String
    }

    private var writer: FeedbackTokenWriter?
    /// Those that `domains` follow from.
    private var rules: FeedbackRules?
    private var domains: [Key: String?] = [:]
    private var decisions: [SenderChange: (isSafe: Bool, until: Instant)] = [:]

    mutating func writer(for rules: FeedbackRules) -> FeedbackTokenWriter {
        if let writer, writer.key === rules.key { return writer }
        let writer = FeedbackTokenWriter(rules.key)
        self.writer = writer
        return writer
    }

    mutating func returnDomain(for plan: FeedbackHeaders, author: String) -> String? {
        if self.rules !== plan.rules || self.domains.count >= Self.domainsMax {
            (self.rules, self.domains) = (plan.rules, [:])
        }
        let key = Key(account: plan.account, author: author)
        if let known = self.domains[key] { return known }
        let domain = plan.rules.returnDomain(of: plan.account, author: author)
        self.domains.updateValue(domain, forKey: key)
        return domain
    }

    /// Nil if the DNS must be asked.
    mutating func isSafe(_ change: SenderChange, at now: Instant) -> Bool? {
        if let known = self.decisions[change], now < known.until { return known.isSafe }
        return change.names.isEmpty ? self.decide(change, [:], at: now) : nil
    }

    mutating func decide(
        _ change: SenderChange, _ answers: [String: [String]], at now: Instant
    ) -> Bool {
        if self.decisions.count >= Self.domainsMax { self.decisions = [:] }
        let isSafe = change.isSafe(answers)
        self.decisions[change] = (isSafe, now + Self.decisionLifetime)
        return isSafe
    }
}
