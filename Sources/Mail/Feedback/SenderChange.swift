// SenderChange.swift - whether a message may get our return address without harm to DMARC.
//
// Takes     the message's domains and signing keys; the DNS answers for `names`.
// Gives     yes only if DMARC could not pass by the old sender, or passes without it.
// Standard  RFC 7489 §3.1 (alignment), §6.3, §6.6.3; RFC 6376 §3.6.1 (t=y); RFC 7208 §4.5.
// See       Docs/Reference/Deliverability.md#return-addresses.

package import DKIM
import OpenSSL

package struct SenderChange: Hashable, Sendable {
    /// Parents of the author's domain that are asked for a policy, from the organization down.
    private static let parentsMax = 6

    package let returnDomain: String
    private let author: String
    private let sender: String
    private let keys: [KnownKey]

    /// - Parameters:
    ///   - author: the domain of From.
    ///   - sender: the address that would be replaced.
    ///   - keys: those that have signed this copy.
    package init(author: String, sender: String, returnDomain: String, keys: [KnownKey]) {
        self.author = author
        let at = sender.utf8.lastIndex(of: UInt8(ascii: "@")) ?? sender.startIndex
        self.sender = String(decoding: sender.utf8[at...].dropFirst(), as: UTF8.self)
        self.returnDomain = returnDomain
        self.keys = keys
    }

    /// The TXT records that `isSafe` needs. None, if the domains alone decide.
    package var names: [String] {
        guard self.hasAlignedDomain, let sender = self.alignedSender else { return [] }
        let spf = self.aligns(self.returnDomain) ? [self.returnDomain, sender] : []
        return self.policyNames + self.alignedKeys.map(\.name.recordName) + spf
    }

    /// - Parameter answers: by name; a lookup that has failed is left out.
    package func isSafe(_ answers: [String: [String]]) -> Bool {
        guard self.hasAlignedDomain else { return false }
        guard let sender = self.alignedSender else { return true }
        guard let policy = DMARCRecord.Alignment(self.policyNames.map { answers[$0] }) else {
            return true
        }
        let isSigned = self.alignedKeys.contains { key in
            (!policy.isDKIMStrict || key.name.domain == self.author)
                && KeyRecord(answers[key.name.recordName] ?? [], for: key)
                    == .fits(isTesting: false)
        }
        if isSigned { return true }
        guard self.aligns(self.returnDomain),
            !policy.isSPFStrict || self.returnDomain == self.author
        else { return false }
        return answers[self.returnDomain].map(Self.countSPF) == 1
            || answers[sender].map(Self.countSPF) == 0
    }

    private static func countSPF(_ texts: [String]) -> Int {
        texts.count { ($0.lowercased() + " ").hasPrefix("v=spf1 ") }
    }

    private var organization: String { PublicSuffixes.organization(of: self.author) ?? self.author }

    /// In the relaxed mode.
    private func aligns(_ domain: String) -> Bool {
        (PublicSuffixes.organization(of: domain) ?? domain) == self.organization
    }

    /// The largest providers verify only RSA.
    private var alignedKeys: [KnownKey] {
        self.keys.filter { $0.kind == .rsa && self.aligns($0.name.domain) }
    }

    private var hasAlignedDomain: Bool {
        self.aligns(self.returnDomain) || !self.alignedKeys.isEmpty
    }

    /// The sender's domain, spelled as the author's is; nil if SPF cannot pass DMARC with it.
    private var alignedSender: String? {
        let found = Array("x@\(self.sender)".utf8).withUnsafeBytes { Author.domain(inFrom: $0) }
        guard case .success(let domain?) = found, self.aligns(domain) else { return nil }
        return domain
    }

    /// Receivers ask at the author's domain, and then at its organization's or at each parent.
    private var policyNames: [String] {
        let least = self.organization.utf8.count
        let parents = DKIMKeyChooser.domainAndParents(of: self.author).dropFirst().filter {
            $0.utf8.count >= least
        }
        return ([self.author] + parents.suffix(Self.parentsMax).map { String($0) })
            .map(DMARCRecord.name(of:))
    }
}
