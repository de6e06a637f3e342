// DMARCLookup.swift - which DMARC policy applies to an author, and which domains align with it.
//
// Problem   receivers find a domain's organization by one of two methods, and a sender cannot know
//           which. RFC 7489 uses the public suffix list. RFC 9989 walks up the DNS tree, and takes
//           the highest name that has a DMARC record, unless a `psd` tag stops it earlier.
// Example   only `news.example.com` has a record. By the list, `bounces.example.com` aligns with
//           it. By the tree walk, each is an organization of its own, so they do not align.
// Rule      callers ask for each `Method`, and demand that both pass.
// Takes     the TXT records at `names`. A lookup that has failed counts as the worst answer.
// Standard  RFC 7489 §3.1, §3.2, §6.6.3; RFC 9989 §4.10.

import Primitives
package import QueueModel

/// Domains are in lower case and A-labels.
package struct DMARCLookup: Sendable {
    package enum Method: CaseIterable, Sendable {
        case suffixList, treeWalk
    }

    /// How a domain is authenticated.
    package enum Mechanism: Sendable {
        case spf, dkim

        fileprivate var strictTag: String { self == .spf ? "aspf=s" : "adkim=s" }
    }

    /// A tree walk goes from the domain straight to the parent with this many labels.
    private static let parentLabelsMax = 7

    private let author: String
    private let answers: [String: [String]]

    /// - Parameters:
    ///   - author: the domain of From.
    ///   - answers: the TXT records by name; a lookup that has failed is left out.
    package init(author: String, answers: [String: [String]]) {
        self.author = author
        self.answers = answers
    }

    /// The names to look up for these domains: the author's, and those that may align with it.
    package static func names(for domains: [String]) -> [String] {
        return domains.flatMap { Self.path(from: $0, .treeWalk) + Self.path(from: $0, .suffixList) }
            .withoutDuplicates.map(DMARCRecord.name(of:))
    }

    /// False if the domains share at most their top-level domain, so that no lookup is needed.
    package static func areRelated(_ one: String, _ other: String) -> Bool {
        one.split(separator: ".").suffix(2) == other.split(separator: ".").suffix(2)
    }

    // MARK: The policy

    /// The record that applies to the author; nil if none was found. It may be malformed.
    package func record(by method: Method) -> DMARCRecord? {
        let records = self.relevantDomains(method).compactMap(self.record(at:))
        let organization = self.organization(of: self.author, by: method)
        return records.first { $0.domain == self.author || $0.domain == organization }
            ?? records.last
    }

    /// The names whose lookups have failed, and which may hold the author's policy.
    package func unknownNames(by method: Method) -> [String] {
        self.relevantDomains(method).map(DMARCRecord.name(of:)).filter { self.answers[$0] == nil }
    }

    /// False only if receivers certainly do not apply DMARC to the author.
    package func mayApply(by method: Method) -> Bool {
        self.record(by: method) != nil || !self.unknownNames(by: method).isEmpty
    }

    /// False only if the policy certainly lets mail through that fails DMARC.
    package func mayEnforce(by method: Method) -> Bool {
        guard self.unknownNames(by: method).isEmpty else { return true }
        guard let record = self.record(by: method) else { return false }
        let tag = record.domain != self.author && record.has("sp=") ? "sp" : "p"
        return record.has("\(tag)=quarantine") || record.has("\(tag)=reject")
    }

    /// `missing` means that `DMARCRecord.proposal` is needed, and would replace no stricter policy.
    package var presence: SigningDomain.Record {
        if self.record(by: .suffixList) != nil { return .fits }
        guard Method.allCases.allSatisfy({ self.unknownNames(by: $0).isEmpty }) else {
            return .unknown
        }
        guard let record = self.record(by: .treeWalk) else { return .missing }
        let isStricter = ["p", "sp", "np"].contains {
            record.has("\($0)=quarantine") || record.has("\($0)=reject")
        }
        return isStricter ? .fits : .missing
    }

    // MARK: Alignment

    /// Whether the policy may demand the author's very domain. Receivers differ in which parent's
    /// record they take, so the strictest one counts.
    package func isStrict(_ mechanism: Mechanism, by method: Method) -> Bool {
        !self.unknownNames(by: method).isEmpty
            || self.relevantDomains(method).contains {
                self.record(at: $0)?.has(mechanism.strictTag) == true
            }
    }

    /// Whether `domain` aligns with the author in the relaxed mode; nil if a lookup has failed.
    package func aligns(_ domain: String, by method: Method) -> Bool? {
        if domain == self.author { return true }
        guard let own = self.organization(of: self.author, by: method),
            let other = self.organization(of: domain, by: method)
        else { return nil }
        return own == other
    }

    /// Whether DMARC certainly passes if `domain` passes the mechanism.
    package func passes(_ mechanism: Mechanism, as domain: String, by method: Method) -> Bool {
        domain == self.author
            || !self.isStrict(mechanism, by: method) && self.aligns(domain, by: method) == true
    }

    /// Returns the organizational domain, or nil if a DNS lookup has failed.
    package func organization(of domain: String, by method: Method) -> String? {
        if method == .suffixList { return PublicSuffixes.organization(of: domain) ?? domain }
        var organization = domain
        for name in Self.path(from: domain, .treeWalk) {
            guard self.answers[DMARCRecord.name(of: name)] != nil else { return nil }
            guard let record = self.record(at: name), record.isRecognized else { continue }
            if record.has("psd=y") {
                let labels = name.split(separator: ".").count + 1
                return domain.split(separator: ".").suffix(labels).joined(separator: ".")
            }
            organization = name
            if record.has("psd=n") { break }
        }
        return organization
    }

    // MARK: Where receivers look

    private static func path(from domain: String, _ method: Method) -> [String] {
        switch method {
        case .suffixList:
            let organization = PublicSuffixes.organization(of: domain) ?? domain
            return organization == domain ? [domain] : [domain, organization]
        case .treeWalk:
            let labels = domain.split(separator: ".").dropFirst().suffix(Self.parentLabelsMax)
            return [domain] + labels.indices.map { labels[$0...].joined(separator: ".") }
        }
    }

    /// The author's path, up to the record that ends the search for a policy.
    private func relevantDomains(_ method: Method) -> [String] {
        let path = Self.path(from: self.author, method)
        let end = path.firstIndex { domain in
            guard let record = self.record(at: domain), record.isRecognized else { return false }
            return domain == self.author || record.has("psd=n") || record.has("psd=y")
        }
        return end.map { Array(path[...$0]) } ?? path
    }

    private func record(at domain: String) -> DMARCRecord? {
        DMARCRecord(at: domain, self.answers[DMARCRecord.name(of: domain)] ?? [])
    }
}
