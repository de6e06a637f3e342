// QueueFilter.swift - an operator's selection of messages, deliveries and recipients.
//
// Takes     operator input, case-insensitive; domains may be internationalized (U-labels).
// Stable    standing rules match while entries are applied, so a change of what matches needs a
//           new feature level. Every way in turns a recipient's domain into A-labels, and always
//           has, so matching converts no domain.
// Never     matches a recipient only because it shares a next host with a selected one.

package import Primitives
import SMTP

/// Selects recipients. A nil field matches everything.
package struct QueueFilter: Hashable, Sendable {
    package var id: QueueID?
    /// The whole address, any case; "" is the null sender; "@x.example" all senders in this domain.
    package var from: String?
    /// A pending recipient's whole address, any case.
    package var to: String?
    /// A pending recipient's domain, in lower case and A-labels; or the name of a route's next hop
    /// ("smtp:10.1.1.1:25"), which means all that was grouped under it.
    package var domain: String?
    /// Minimum time in the queue.
    package var older: Duration?
    /// Maximum time in the queue.
    package var newer: Duration?
    package var state: DeliveryState?
    /// Only `HeldReports`.
    package var isHeldReport = false
    package var heldBy: HoldCause?
    /// Leaves out the mail that a rule in force holds, unless `heldBy` names that rule.
    package var sparesRules = false
    /// The name of the client's `[[account]]`, any case.
    package var account: String?
    /// The account itself asks; see `confine`.
    package var isConfined = false
    /// The confined caller is one of the operator's own accounts, and not a customer of that name.
    package var isOfOwnAccount = false
    /// The accounts of a platform that lists their mail. No verb and no rule has this condition.
    package var scope: AccountScope?
    /// The key with which it asks. A verb stops once that is revoked.
    package var keyID: String?
    package var provider: String?
    /// The groups and domains that the settings or the DNS assign to `provider`. The queue itself
    /// learns a provider only from an attempt.
    package var providerGroups: Set<String> = []
    /// The number of queued groups whose provider the DNS has not named.
    package var unresolvedGroups = 0
    /// The conditions that only the selector reads.
    var further: [MailCondition: String] = [:]
    /// The mail is to go another way, so `MailSelector.maySteer` must allow it.
    package var steers = false
    /// A log index.
    package var enqueuedBefore: UInt64?

    package init(
        id: QueueID? = nil, from: String? = nil, to: String? = nil, domain: String? = nil,
        older: Duration? = nil, newer: Duration? = nil, state: DeliveryState? = nil
    ) {
        self.id = id
        self.from = from
        self.to = to
        self.domain = domain
        self.older = older
        self.newer = newer
        self.state = state
    }

    /// Normalizes an address that was typed, or copied from a header or log; nil if invalid.
    package static func address(_ text: String, isSender: Bool) -> String? {
        let isBracketed = text.hasPrefix("<") && text.hasSuffix(">")
        let bare = isBracketed ? String(text.dropFirst().dropLast()) : text
        // `[[rewrite]]` writes a whole domain like this.
        if bare.hasPrefix("*@") {
            return isSender ? Self.address(String(bare.dropFirst()), isSender: true) : nil
        }
        if isSender && bare.hasPrefix("@") {
            return Self.domain(bare).map { "@\($0)" }
        }
        let path = Path.address(bare, isSender ? .reverse : .forward)
        // Every queued address has a domain, except the postmaster.
        return path.flatMap { $0.lacksDomain && !$0.isPostmaster ? nil : $0.address }
    }

    /// Normalizes a domain, an address literal, or a next host from `queue show`; nil if invalid.
    package static func domain(_ text: String) -> String? {
        let name = text.hasPrefix("@") ? String(text.dropFirst()) : text
        if QueueGroup.isHop(name) { return name.lowercased() }
        return Path.address("x@\(QueueGroup(name).host)").map {
            String($0.address.dropFirst(2))
        }
    }

    /// Whether the filter can select only some recipients of a delivery.
    package var choosesRecipients: Bool { self.to != nil || self.domain != nil && self.hop == nil }

    package var hop: String? {
        self.domain.flatMap { QueueGroup.isHop($0) ? $0.lowercased() : nil }
    }

    /// Whether a queue group belongs to a next host. For example, "smtp:10.1.1.1:25;user=x" also
    /// matches "10.1.1.1:25" and "smtp:10.1.1.1:25".
    package static func names(_ group: String, _ hop: String) -> Bool {
        var selector = MailSelector()
        selector.require(.domain, anyOf: [hop])
        var mail = MailTraits()
        mail.group = group
        return selector.matches(mail)
    }
}
