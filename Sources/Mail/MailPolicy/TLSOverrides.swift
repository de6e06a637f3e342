// TLSOverrides.swift - says what the tables `[[tls_override]]` demand for a recipient's domain.
//
// An operator who has promised TLS to partner.example may later send some mail through a smart
// host. The promise must hold there too. But one connection to a smart host carries mail for many
// domains, and the other domains must not wait if that host has no TLS. So the partner's mail gets
// a destination of its own, such as `smtp:hub.example:25;override=tls`, with its own queue group
// and connections.
//
// Never     lets a destination's name depend on the date. Domains share a name only if the same
//           holds for them on every day, and the date is read when the hosts are looked up.
// See       RouteTable; Delivery's DeliveryLoop+TLSPolicy; Docs/Internals/Delivery.md#routes.

package import Primitives
import SMTP
package import Settings

package struct TLSOverrides: Sendable {
    /// In a destination's name, this begins the part that `suffix` adds.
    package static let mark = ";override="

    private let rows: [(domains: DomainPatterns, rule: Settings.TLSOverride)]
    /// Whether any override demands TLS.
    let hasDemands: Bool

    init(_ rules: [Settings.TLSOverride]) {
        self.rows = rules.map { (DomainPatterns($0.domains), $0) }
        self.hasDemands = rules.contains(where: \.demandsTLS)
    }

    /// The override in force for `domain`, which is in lower case.
    package func rule(for domain: String, at now: WallTime) -> Settings.TLSOverride? {
        self.rows.first { $0.domains.pattern(of: domain) != nil && !$0.rule.hasEnded(at: now) }?
            .rule
    }

    /// The levels that the overrides demand for `domain` on any day.
    func demands(for domain: String) -> [Settings.Route.TLS] {
        self.rules(for: domain).filter(\.demandsTLS).map(\.tls)
    }

    private func rules(for domain: String) -> [Settings.TLSOverride] {
        var found: [Settings.TLSOverride] = []
        for row in self.rows where row.domains.pattern(of: domain) != nil {
            found.append(row.rule)
            if row.rule.until.isEmpty { break }
        }
        return found
    }

    /// What keeps the routed mail of `domain` apart. It is empty if no override ever demands TLS.
    func suffix(for domain: String) -> String {
        let rules = self.rules(for: domain)
        guard rules.contains(where: \.demandsTLS) else { return "" }
        guard rules.contains(where: { !$0.until.isEmpty }) else {
            return Self.mark + (rules[0].tls == .verify ? "tls-verify" : "tls")
        }
        var dates = StableHash()
        for rule in rules {
            let demand = rule.tls == .verify ? "verify" : "\(rule.demandsTLS)"
            dates.add("\(demand) \(rule.until)")
        }
        return Self.mark + "dated-" + Base32.text(dates.value).lowercased()
    }

    /// A domain that has this suffix, for a probe that knows only the destination's name.
    package func domain(withSuffix suffix: Substring) -> String? {
        self.rows.lazy.flatMap(\.rule.domains).map { $0.replacing("*", with: "any") }
            .first { self.suffix(for: $0) == suffix }
    }
}
