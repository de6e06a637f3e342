// RewriteRules.swift - finds the `[[rewrite]]` for an address, and what it makes of it.
//
// See       SMTP/Policy/AddressRewriting.swift, which finds the addresses.

import Primitives
import SMTP
package import Settings

package struct RewriteRules: Sendable {
    private struct Rule {
        let settings: Settings.Rewrite
        let pattern: AddressPattern
        let template: AddressTemplate
        /// What all its addresses end with; "" if it names no domain.
        let ending: String
    }

    private let rules: [Rule]
    private var index = PatternIndex<AddressPattern>()

    /// Those of the tables that hold for this client.
    package init(_ rewrites: [Settings.Rewrite], for principal: Principal) {
        let hasClient = { (range: AddressRange) in principal.address.map(range.contains) == true }
        self.init(rewrites.filter { $0.clients.isEmpty || $0.clients.contains(where: hasClient) })
    }

    init(_ rewrites: [Settings.Rewrite]) {
        self.rules = rewrites.compactMap { rewrite in
            guard let (pattern, template) = rewrite.parsed else { return nil }
            let domain = Recipient(address: pattern.description).domain.drop { $0 == "*" }
            return Rule(
                settings: rewrite, pattern: pattern, template: template,
                ending: pattern.groupCount == nil ? String(domain) : "")
        }
        for (number, rule) in self.rules.enumerated() { self.index.add(rule.pattern, rule: number) }
    }

    /// Nil if there are none.
    var lookup: AddressRewriting.Rules? {
        guard !self.rules.isEmpty else { return nil }
        return AddressRewriting.Rules(endings: Set(self.rules.map(\.ending)).sorted()) {
            self.apply(written: $0, complete: $1, in: Settings.Rewrite.Part($2)).map {
                AddressRewriting.Change(address: $0.address, setsReplyTo: $0.rule.setsReplyTo)
            }
        }
    }

    /// Nil if no rule matches, or if its result is no address.
    ///
    /// - Parameter complete: `written` with the domain that a local address gets.
    package func apply(
        written: String, complete: String, in part: Settings.Rewrite.Part
    ) -> (address: String, rule: Settings.Rewrite)? {
        let applies = { (number: Int) in self.rules[number].settings.parts.contains(part) }
        // A rule for `root@localhost` would never see the qualified address.
        let own =
            written == complete
            ? nil
            : self.index.first(AddressPattern(address: written)) {
                applies($0) && !self.rules[$0].ending.isEmpty
            }
        guard
            let number = own ?? self.index.first(AddressPattern(address: complete), where: applies)
        else { return nil }
        let rule = self.rules[number]
        let text = rule.template.filled(from: complete, matching: rule.pattern)
        return Path.address(text).map { ($0.address, rule.settings) }
    }
}

extension Settings.Rewrite.Part {
    fileprivate init(_ part: AddressRewriting.Part) {
        self =
            switch part {
            case .envelope: .envelope
            case .from: .from
            case .replies: .replies
            case .recipients: .recipients
            }
    }
}
