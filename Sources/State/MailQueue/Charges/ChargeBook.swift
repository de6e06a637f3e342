// ChargeBook.swift - the cluster's charges, and which of them makes a given message wait.
//
// A charge pauses or diverts all mail with certain attributes, such as one client's mail from one
// source address (see Charge.swift). Every attempt must be checked against the charges, and usually
// none applies. The book therefore files the charges by provider, so that a check reads only the
// charges for one provider and those for all providers.
//
// For example, two charges cover a message, and their pauses end at 10:01 and 10:05. Before 10:05,
// `admission` answers that the message waits. Afterwards, it lets the message go as a probe, which
// tests whether the provider accepts such mail again.
//
// Senders can provoke charges, so `hasRoom` limits the charges of each client and domain.
//
// `ThrottleTable` derives the book from the replicated throttling records, for the scheduler, for
// Delivery and for operators. `apply` never reads the book.

package import Primitives

package struct ChargeBook: Sendable {
    package enum Admission: Equatable, Sendable {
        case free
        /// The mail is tried on behalf of the other mail that the charge covers.
        case probe(Charge)
        /// The mail must not be tried with these attributes before the given time.
        case waits(Charge, until: QueueTime)
    }

    /// The keys are providers, and the empty name holds the charges for all providers. Each list
    /// is in the order of the charges' keys.
    private var charges: [String: [Charge]] = [:]
    private var providers: [ThrottleKey: String] = [:]

    package init() {}

    package subscript(key: ThrottleKey) -> Charge? {
        self.providers[key].flatMap { self.charges[$0] }?.first { $0.key == key }
    }

    /// Returns whether a charge may cover mail for this provider. It allocates nothing.
    package func concerns(_ provider: String, at now: @autoclosure () -> QueueTime) -> Bool {
        guard !self.charges.isEmpty else { return false }
        let now = now()
        return self.charges[provider]?.contains { $0.isInForce(at: now) } == true
            || self.charges[""]?.contains { $0.isInForce(at: now) } == true
    }

    /// Returns whether a charge may cover mail of this client and sender for this provider.
    ///
    /// - Parameter mustBeTested: also ignores the charges that no success at this provider ends.
    package func concerns<Number: FixedWidthInteger>(
        _ provider: String, client: Number, sender: String, mustBeTested: Bool = false,
        at now: @autoclosure () -> QueueTime
    ) -> Bool {
        guard !self.charges.isEmpty else { return false }
        let now = now()
        func matches(_ charge: Charge) -> Bool {
            if let owner = charge.attributes[.client], Number(owner) != client { return false }
            if let domain = charge.attributes[.senderDomain], !Self.mayEnd(sender, in: domain) {
                return false
            }
            return (!mustBeTested || charge.isTested(at: provider)) && charge.isInForce(at: now)
        }
        return self.charges[provider]?.contains(where: matches) == true
            || self.charges[""]?.contains(where: matches) == true
    }

    /// Returns false only if the address does not end in the domain, in either case of its letters.
    private static func mayEnd(_ address: String, in domain: String) -> Bool {
        for (own, other) in zip(address.utf8.reversed(), domain.utf8.reversed()) {
            if own >= 0x80 || other >= 0x80 { return true }
            if own | 0x20 != other | 0x20 { return false }
        }
        return !address.isEmpty
    }

    /// Returns the charges that are in force, in a fixed order.
    package func all(at now: QueueTime) -> [Charge] {
        self.charges.keys.sorted().flatMap { self.charges[$0] ?? [] }
            .filter { $0.isInForce(at: now) }
    }

    /// Returns the charges for this provider and those for all providers, even if they have ended.
    func concerning(_ provider: String) -> [Charge] {
        (provider.isEmpty ? [] : self.charges[provider] ?? []) + (self.charges[""] ?? [])
    }

    package func covering(_ mail: Attributes, at now: QueueTime) -> [Charge] {
        self.concerning(mail[.provider] ?? "").filter {
            $0.isInForce(at: now) && $0.attributes.covers(mail)
        }
    }

    /// Decides about an attempt. If several charges cover the mail, the longest one is the cause.
    ///
    /// - Parameter hasOtherSource: another address or node may send this mail.
    package func admission(
        of mail: Attributes, wasRefused: Bool, hasOtherSource: Bool, at now: QueueTime
    ) -> Admission {
        let turns = self.covering(mail, at: now)
            .filter { hasOtherSource || $0.rule.threshold.effect == .waits }
            .map { (charge: $0, time: $0.turn(of: mail, wasRefused: wasRefused)) }
        guard let last = turns.max(by: { $0.time < $1.time }) else { return .free }
        return last.time > now ? .waits(last.charge, until: last.time) : .probe(last.charge)
    }

    /// Returns whether the cluster may store this new charge.
    package func hasRoom(for charge: Charge, at now: QueueTime) -> Bool {
        typealias Limit = Threshold.Limit
        guard charge.record.state.count <= ThrottleRecord.stateBytesMax,
            charge.attributes[.sender] == nil
        else { return false }
        guard charge.rule != .pausedByOperator else { return true }
        var others = self.charges.values.joined().filter {
            $0.forgetAt > now && $0.key != charge.key && $0.rule != .pausedByOperator
        }
        guard others.count < Limit.charges else { return false }
        guard let owner = charge.owner else { return true }
        others.removeAll { $0.owner != owner }
        return others.count < (owner == .client ? Limit.clientCharges : Limit.domainCharges)
            && others.count { $0.attributes[owner] == charge.attributes[owner] } < Limit.perClient
    }

    package mutating func set(_ charge: Charge) {
        self.remove(charge.key)
        let provider = charge.attributes[.provider] ?? ""
        let place = self.charges[provider]?.count { $0.key.source < charge.key.source } ?? 0
        self.charges[provider, default: []].insert(charge, at: place)
        self.providers[charge.key] = provider
    }

    mutating func remove(_ key: ThrottleKey) {
        guard let provider = self.providers.removeValue(forKey: key) else { return }
        self.charges[provider]?.removeAll { $0.key == key }
        if self.charges[provider]?.isEmpty == true { self.charges[provider] = nil }
    }

    mutating func read(_ record: ThrottleRecord) {
        // A later release may store a rule that this one does not know. Its mail is simply tried.
        guard record.key.provider == Charge.provider, let charge = try? Charge(record) else {
            return
        }
        self.set(charge)
    }
}

extension Charge {
    /// The attribute that names the sender who can have caused the charge alone, if there is one.
    fileprivate var owner: Attribute? {
        [Attribute.client, .signingDomain, .senderDomain].first { self.attributes[$0] != nil }
    }
}

/// A node passes a route's host over by a charge that only this node knows.
extension ChargeBook {
    package mutating func passOver(_ host: String, at now: QueueTime) {
        if self.providers.count >= Threshold.Limit.hosts { self = ChargeBook() }
        self.set(Charge(Finding(.hostUnreachable, [.provider: host]), reason: nil, at: now))
    }

    package mutating func returnTo(_ host: String) {
        for charge in self.charges[host] ?? [] { self.remove(charge.key) }
    }

    /// Returns whether a delivery goes directly to the host's fallback. A probe does not.
    package mutating func skips(_ host: String, at now: QueueTime) -> Bool {
        guard var charge = self.charges[host]?.first, charge.isInForce(at: now) else {
            return false
        }
        guard now >= charge.until else { return true }
        charge.beginProbe(at: now)
        self.set(charge)
        return false
    }
}
