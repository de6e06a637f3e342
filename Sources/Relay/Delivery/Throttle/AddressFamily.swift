// AddressFamily.swift - IPv4 or IPv6, and which of them the next attempt of refused mail takes.
//
// Why       a machine with both has two source addresses, and receivers judge each by itself.
//           Refused mail that came back from the other one would look like evasion.
// See       HostSelector (the choice of hosts); Docs/Guides/Throttling.md#throttling.

import Primitives
import SMTP
import Throttle

/// Raw values are stored: as `VerdictFact.source`, and as the `ThrottleKey.source` of a family's
/// block.
enum AddressFamily: String, CaseIterable {
    case v4 = "IPv4"
    case v6 = "IPv6"

    init(of address: IPAddress) { self = address.isV4 ? .v4 : .v6 }

    /// - Parameter source: a `VerdictFact.source`, which names a family or a pool's address.
    init?(source: String) {
        guard
            let family = AddressFamily(rawValue: source)
                ?? IPAddress(source).map(AddressFamily.init(of:))
        else { return nil }
        self = family
    }

    var other: AddressFamily { self == .v4 ? .v6 : .v4 }
}

/// Where a connection comes from, as far as that matters for the mail that it is refused.
struct ConnectionSource {
    /// Nil: no pool is used.
    var address: IPAddress?
    /// Nil: the destination can be reached over one family only.
    var family: AddressFamily?
    var isOtherFamilyOpen = false

    /// Whether the refusal is no reason to keep the mail from the other family.
    func changesFamily(after judgement: Judgement) -> Bool {
        self.isOtherFamilyOpen && Self.isAboutReverseName(rule: judgement.rule)
    }

    static func isAboutReverseName(rule: String) -> Bool { rule.hasPrefix("reverse-name") }

    /// As `Judgement.annotate`. A deferral that is bound to no address is bound to a family.
    func annotate(_ verdict: Verdict, _ judgement: Judgement) -> Verdict {
        var verdict = judgement.annotate(verdict, source: self.address)
        guard let family, verdict.kind == .deferred else { return verdict }
        if self.changesFamily(after: judgement) {
            verdict.facts[text: .source] = family.other.rawValue
        } else if verdict.facts[text: .source] == nil,
            !Self.isAboutReverseName(rule: judgement.rule)
        {
            verdict.facts[text: .source] = family.rawValue
        }
        return verdict
    }
}

extension RecipientBatch {
    /// The family to which a refusal in this attempt has bound it.
    var family: AddressFamily? {
        self.lastVerdict?.facts[text: .source].flatMap(AddressFamily.init(source:))
    }
}

extension PlannedHost {
    var family: AddressFamily { AddressFamily(of: self.address) }
}
