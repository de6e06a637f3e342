// FeedbackOptions.swift - what the settings say about tokens, return addresses and links.

import DKIM
package import Settings

package struct FeedbackOptions: Hashable, Sendable {
    /// A sender's own return domain is this, in front of its domain.
    package static let ownDomainPrefix = "ph-bounces."
    /// A link is `api.url`, this, and the sealed `Addressee`.
    package static let linkPath = "/unsubscribe/"

    package let feedback: Settings.Feedback
    /// Nil: there is no `api.url`, so mail gets no links.
    package let linkStart: String?
    /// The `[[account]]` tables, by name.
    package let accounts: [String: AccountOptions]

    package init(_ settings: Settings) {
        self.feedback = settings.feedback
        self.linkStart = settings.api.url.map { $0 + Self.linkPath }
        self.accounts = settings.accountOptions
    }

    package var isOn: Bool { self.feedback.isOn || self.linkStart != nil }
    package var needsSecret: Bool { self.isOn || !self.feedback.forwardingDomain.isEmpty }

    /// A return domain passes DMARC by SPF for all domains of its organization.
    package static func organization(of domain: String) -> String {
        PublicSuffixes.organization(of: domain) ?? domain
    }
}
