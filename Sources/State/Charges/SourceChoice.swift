// SourceChoice.swift - decides from which addresses of its pool a message may leave.
//
// One address of a pool can be bad for some mail: it may be missing from a sender's SPF record, be
// on a block list, or be paused by an operator. The leader chooses the node for a message, and that
// node chooses one of its own addresses. Both use this one rule. If they disagreed, the message
// would travel between them without end.
//
// The rule removes addresses from the message's pool in this order:
// 1. The addresses that an operator has paused. Only this step can leave no address.
// 2. The addresses that the message has left, according to the facts of its last deferral.
// 3. The addresses with a charge (a recorded fault; see Charge.swift) whose probe is not due. Mail
//    that was refused for its rate, content or sender skips this step, and so does bulk mail after
//    a block, because the provider would regard another address as evasion.
//
// Steps 2 and 3 remove an address only if another address can replace it. An IPv6 address cannot
// replace an IPv4 address. An address whose node fails to reach the destination is no replacement
// either. Step 2 has two further rules. Once the message
// has come back eight times, an address that the provider has stopped even briefly is no
// replacement. An address at which a charge would make the message wait is a replacement only while
// the address that the message has left is stopped.
//
// For example, a pool has 192.0.2.1 and 192.0.2.2, and a charge says that 192.0.2.2 is not in the
// SPF record of shop.example. Mail of shop.example may then use only 192.0.2.1. If an operator
// pauses 192.0.2.1, that mail uses 192.0.2.2 after all, because no better address is left.
//
// See       Scheduler/SourcePlacement.swift (the leader); Delivery/Judging/SourceSelection.swift.

package import Primitives
package import SMTP

package struct SourceChoice: Sendable {
    /// The charges that cover the mail at one source address.
    private var charges: [Charge] = []
    private var paused: Set<String> = []
    /// These sources have a charge whose probe is not due.
    private var avoidedSources: Set<String> = []
    /// The avoided sources at which the mail would wait instead of being tried.
    private var closedSources: Set<String> = []
    /// The sources that this message has left, in order of precedence.
    private let left: [String]
    private var keepsAddress = false
    /// The message has come back so often that it waits no longer for an address that is stopped.
    private let isCircling: Bool

    /// - Parameters:
    ///   - mail: its source and node are ignored.
    ///   - earlier: the facts of the message's last deferral.
    package init(
        _ book: ChargeBook, for mail: Attributes, earlier: Facts<VerdictFact>, at now: QueueTime
    ) {
        self.left = [VerdictFact.refusedFrom, .leaves].compactMap { earlier[text: $0] }
        self.isCircling = (earlier[number: .returns] ?? 0) >= Threshold.Limit.returns
        var placed = mail
        placed[.node] = nil
        for charge in book.concerning(mail[.provider] ?? "") where charge.isInForce(at: now) {
            placed[.source] = charge.attributes[.source]
            guard let source = placed[.source], charge.attributes.covers(placed) else { continue }
            self.charges.append(charge)
            guard charge.turn(of: mail, wasRefused: earlier.has(.replyClass)) > now else {
                continue
            }
            if charge.rule == .pausedByOperator {
                self.paused.insert(source)
            } else {
                self.avoidedSources.insert(source)
                if charge.rule.threshold.effect == .waits { self.closedSources.insert(source) }
            }
        }
        // A pause for a rate is shorter than the greylisting of another address.
        let isBrief = self.charges.allSatisfy { $0.rule == .limited }
        self.keepsAddress =
            earlier.keepsAddress(isBulk: mail[.stream] == "bulk")
            || isBrief && !self.charges.isEmpty && earlier.has(.deferredFrom)
    }

    /// Nothing restricts the mail, so the caller need not list the addresses.
    package var allowsAll: Bool {
        self.left.isEmpty && self.paused.isEmpty && self.avoidedSources.isEmpty
    }

    /// Returns the places from which the mail may leave now.
    package func usable(among places: [SourcePlace]) -> [SourcePlace] {
        var usable = places.filter { self.paused.isDisjoint(with: $0.names) }
        for source in self.left {
            // Waiting for a charge is better than returning to an address that is still stopped.
            let isStopped = usable.contains { $0.source == source && $0.isStopped }
            let isFit: (SourcePlace) -> Bool = { place in
                self.isWorthMovingTo(place)
                    && (isStopped || self.closedSources.isDisjoint(with: place.names))
            }
            usable = Self.dropping(usable, for: isFit) { $0.names.contains(source) }
        }
        if !self.keepsAddress {
            usable = Self.dropping(usable, for: \.isSound, self.isAvoided)
        }
        // A node that has only IPv6 left could not reach most hosts.
        let withV4 = Set(usable.filter(\.isV4).map(\.node))
        let withoutV4 = Set(places.filter(\.isV4).map(\.node)).subtracting(withV4)
        return withV4.isEmpty ? usable : usable.filter { !withoutV4.contains($0.node) }
    }

    /// Returns whether the mail may use another place, to which no charge on `own` extends.
    package func hasOther(than own: SourcePlace, among places: [SourcePlace]) -> Bool {
        let usable = self.usable(among: places)
        guard usable.contains(where: { $0.node == own.node && $0.source == own.source }) else {
            return !usable.isEmpty
        }
        return !self.keepsAddress
            && usable.contains {
                $0.source != own.source
                    && ($0.isV4 || !own.isV4) && $0.isSound && !self.isAvoided($0)
            }
    }

    /// Returns the other addresses that could take the mail after a refusal of `source`.
    package func substitutes(for own: SourcePlace, among places: [SourcePlace]) -> [SourcePlace] {
        places.filter {
            $0.source != own.source && ($0.isV4 || !own.isV4)
                && self.paused.isDisjoint(with: $0.names)
        }
    }

    /// Returns the charge that keeps the mail from this place for the longest time.
    package func charge(on place: SourcePlace) -> Charge? {
        self.charges
            .filter { $0.attributes[.source].map(place.names.contains) == true }
            .max { $0.until < $1.until }
    }

    /// An address that has refused the message may have recovered, so it stays usable as long as
    /// no other address can take the message.
    private func isWorthMovingTo(_ place: SourcePlace) -> Bool {
        place.isSound && !(self.isCircling && place.isStopped)
    }

    private func isAvoided(_ place: SourcePlace) -> Bool {
        !self.avoidedSources.isDisjoint(with: place.names)
    }

    /// Removes the bad places if a fit one remains. Only IPv4 can stand in for IPv4, because most
    /// hosts have no IPv6 address.
    private static func dropping(
        _ places: [SourcePlace], for isFit: (SourcePlace) -> Bool, _ isBad: (SourcePlace) -> Bool
    ) -> [SourcePlace] {
        let fit = places.filter { !isBad($0) && isFit($0) }
        guard !fit.isEmpty else { return places }
        let hasV4 = fit.contains(where: \.isV4)
        return places.filter { !isBad($0) || $0.isV4 && !hasV4 }
    }
}

/// Why a provider has refused a source address. `VerdictFact.refusedFor` stores the raw value.
package enum SourceFault: UInt64, Sendable {
    case spf = 1
    case hostName, block
    /// The reply leaves open whether SPF or DKIM has failed.
    case unauthenticated
}

extension Facts<VerdictFact> {
    package var sourceFault: SourceFault? {
        self[number: .refusedFor].flatMap { SourceFault(rawValue: $0) }
    }

    /// Returns whether only an operator's pause moves mail with this last deferral. A provider
    /// would take another address for evasion after it has refused the rate, the content or the
    /// sender, or has blocked bulk mail.
    package func keepsAddress(isBulk: Bool) -> Bool {
        guard !self.has(.leaves), let number = self[number: .replyClass] else { return false }
        let scope = self[number: .scope].flatMap { ReplyScope(rawValue: UInt8(clamping: $0)) }
        let kind = ReplyClass(rawValue: UInt8(clamping: number))
        // A refusal for SPF has the scope of the sender's domain, but concerns the address.
        if kind == .policyAuth, let fault = self.sourceFault, fault != .block { return false }
        if kind == .reputationBlock { return isBulk || scope != .source }
        return kind == .rateLimited || kind == .spamContent || scope == .senderDomain
    }
}
