// FeedbackSettings.swift - the table `[feedback]`: where bounces and complaints come back.

import Primitives

extension Settings {
    package struct Feedback: SettingsTable {
        /// RFC 5321 §4.5.3.1: a local part has up to 64 bytes, and an address 254.
        package static let domainBytesMax = 189

        /// The domain of the return addresses. Empty: mail gets no token.
        package var domain = ""
        /// The return domain of forwarded mail. If it is empty, `domain` applies.
        package var forwardingDomain = ""
        /// The local part of the address that takes providers' complaints.
        package var complaints = "complaints"
        package var lifetime = Duration.seconds(60 * 86_400)
        package var senderID = "posthouse"
        package init() {}

        package var isOn: Bool { !self.domain.isEmpty }

        /// This is empty if forwarded mail keeps its sender.
        package var domainOfForwardedMail: String {
            self.forwardingDomain.isEmpty ? self.domain : self.forwardingDomain
        }

        /// The operator's return domains, each once.
        package var returnDomains: [String] {
            let second = self.forwardingDomain == self.domain ? "" : self.forwardingDomain
            return [self.domain, second].filter { !$0.isEmpty }
        }

        package func isReturnDomain(_ name: Substring) -> Bool {
            !name.isEmpty && (name == self.domain || name == self.forwardingDomain)
        }
    }
}

extension Catalogue {
    static let feedback = Section<Settings.Feedback>(
        name: "feedback", storage: .one(\.feedback), check: { $0.feedback($1.feedback) },
        text: "The processing of bounces and complaints that arrive by mail; see "
            + "Docs/Guides/Bounces.md.",
        keys: [
            Key(
                "domain", .host, \.domain,
                "The domain of the return addresses. Its MX record must point to this cluster, "
                    + "and its SPF record must list your source addresses. An empty value "
                    + "disables return addresses."),
            Key(
                "forwarding_domain", .host, \.forwardingDomain,
                "The return domain for incoming mail that aliases forward to external addresses. "
                    + "It defaults to `domain`, and needs the same DNS records."
            ),
            Key(
                "complaints", Self.word("local part", like: "complaints", lengths: 1...32),
                \.complaints,
                "The mailbox in `domain` to which providers send complaints."),
            Key(
                "token_lifetime", .duration("1s", to: "100d"), \.lifetime,
                "How long bounces and complaints about a message are accepted."),
            Key(
                "sender_id", Self.word("name", like: "example", lengths: 5...15), \.senderID,
                "The last part of the Feedback-ID header field, by which Gmail identifies the "
                    + "cluster."),
        ])

    private static func word(_ name: String, like example: String, lengths: ClosedRange<Int>)
        -> Kind<String>
    {
        .text(
            name, like: "\"\(example)\"",
            rule: "\(lengths.lowerBound) to \(lengths.upperBound) of a-z, 0-9, \"-\", \"_\", \".\"",
            { Syntax.isName($0) && lengths.contains($0.utf8.count) ? $0.lowercased() : nil })
    }
}

extension Check {
    mutating func feedback(_ feedback: Settings.Feedback) {
        let stated = [
            ("domain", feedback.domain), ("forwarding_domain", feedback.forwardingDomain),
        ]
        for (key, domain) in stated where !domain.isEmpty {
            let isTooLong = domain.utf8.count > Settings.Feedback.domainBytesMax
            guard isTooLong || !domain.contains(".") else { continue }
            self.fault(
                "feedback.\(key)", "\(domain) cannot be the domain of return addresses",
                "name a domain with a dot and at most 189 bytes, such as bounces.example.com")
        }
    }
}

extension Warnings {
    mutating func feedback() {
        let feedback = self.settings.feedback
        guard !feedback.returnDomains.isEmpty, !self.settings.history.enabled else { return }
        self.warn(
            feedback.isOn ? "feedback.domain" : "feedback.forwarding_domain",
            "without the history, a bounce reaches its sender only if it returns the header",
            "set history.enabled to true")
    }
}
