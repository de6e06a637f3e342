// DMARCRecord.swift - a domain's DMARC policy, and the one to propose if it has none.
//
// Standard  RFC 7489 §6.1, §6.6.3.

package import MailQueue

package enum DMARCRecord {
    /// It meets the large providers' demand, and endangers none of the domain's other mail.
    package static let proposal = "v=DMARC1; p=none"

    package static func name(of domain: String) -> String { "_dmarc.\(domain)" }

    /// Where receivers look: at the domain, and then at its organizational domain.
    package static func names(for domain: String) -> [String] {
        let organization = PublicSuffixes.organization(of: domain) ?? domain
        return (organization == domain ? [domain] : [domain, organization]).map(Self.name(of:))
    }

    /// `unknown` unless all have answered: a proposal must never replace a stricter policy.
    ///
    /// - Parameter answers: the TXT records at each of `names`; nil if its lookup has failed.
    package static func presence(in answers: [[String]?]) -> SigningDomain.Record {
        let exists = answers.contains { !Self.policies(in: $0 ?? []).isEmpty }
        return exists ? .fits : answers.contains(nil) ? .unknown : .missing
    }

    /// The DMARC records among these, in lower case and without blanks.
    private static func policies(in texts: [String]) -> [String] {
        texts.map { $0.lowercased().filter { !$0.isWhitespace } }
            .filter { $0.hasPrefix("v=dmarc1") }
    }

    /// The strictest alignment that a receiver may ask for.
    package struct Alignment: Equatable, Sendable {
        package let isSPFStrict: Bool
        package let isDKIMStrict: Bool

        /// Nil if there is certainly no policy.
        ///
        /// - Parameter answers: for the domain and then its parents; nil if a lookup has failed.
        package init?(_ answers: [[String]?]) {
            // Receivers skip a record whose version is misspelled, and ask a parent.
            let hasOwn = answers.first??.count { $0.hasPrefix("v=DMARC1;") } == 1
            let relevant = answers.prefix(hasOwn ? 1 : answers.count)
            let isUnknown = relevant.contains(nil)
            let tags = DMARCRecord.policies(in: relevant.flatMap { $0 ?? [] })
                .flatMap { $0.split(separator: ";") }
            guard isUnknown || !tags.isEmpty else { return nil }
            self.isSPFStrict = isUnknown || tags.contains { $0.hasPrefix("aspf=s") }
            self.isDKIMStrict = isUnknown || tags.contains { $0.hasPrefix("adkim=s") }
        }
    }
}
