// RecipientRewriting.swift - expands the aliases in an envelope, and adds recipients for copies.
//
// An operator may redirect addresses with aliases, and send blind copies with `[[copy]]`. A
// catch-all alias must catch the copies too, so the order matters. `apply` first selects the copies
// by the sender and the unexpanded recipients. It then expands all addresses, and removes
// duplicates. A faulty alias, such as a loop, results in a refusal.
//
// For example, a message goes to sales@example.com and ann@example.com. `sales` is an alias of Ann
// and Bob, and a `[[copy]]` adds an archive. Ann, Bob and the archive are each queued once.
//
// Without aliases and copies, this value does not exist, and a message costs only tests for nil.
// With aliases, each recipient costs one lookup for each shape of pattern in use (such as "any
// address of a domain"), whatever the number of aliases. Regular expressions are tried one by one.
//
// See `AliasTable` and Docs/Internals/Reception.md#aliases.

import Primitives
package import SMTP
package import Settings

package struct RecipientRewriting: Sendable {
    package enum Limit {
        /// One message may have this many recipients, with the copies and what filters add.
        /// Admission keeps the others within `relay.max_recipients`.
        package static let recipients = 10_000
    }

    /// The result tells the log what has become of the original recipients.
    package struct Result: Sendable {
        package var aliased: [String] = []
        package var discarded: [String] = []
        /// Targets that are left out.
        package var suppressed: [String] = []
        /// This many of the queued recipients stand for the client's. The count is nil if all do.
        package var ownCount: Int?
    }

    package let aliases: AliasTable?
    private let copies: CopyRules?
    private let local: LocalAddresses

    /// Returns nil if the settings have neither aliases nor copies.
    package init?(_ settings: Settings, local: LocalAddresses) {
        guard settings.aliasTable != nil || !settings.copies.isEmpty else { return nil }
        self.aliases = settings.aliasTable
        self.copies = settings.copies.isEmpty ? nil : CopyRules(settings)
        self.local = local
    }

    /// Returns the address's targets. The list is empty if the address is discarded, and nil if the
    /// address has no alias.
    ///
    /// - Parameter isStranger: the client may not relay.
    package func targets(
        of address: String, isStranger: Bool = false
    ) throws(AdmissionRefusal) -> [String]? {
        guard let expansion = self.aliases?.expand(address) else { return nil }
        if let fault = expansion.fault { throw .alias(Self.reply(for: fault)) }
        if isStranger, let table = expansion.missingDomainTable {
            throw .alias(Reply(lookupFailedIn: table))
        }
        if isStranger, expansion.targets.contains(where: \.isForbiddenToStrangers) {
            throw .alias(
                Reply(
                    550, EnhancedCode(5, 7, 1),
                    "Mail for this address is not forwarded to another domain (allow_outside)"))
        }
        return try expansion.targets.map { target throws(AdmissionRefusal) in
            try self.queued(target.address)
        }
    }

    /// Parses an address that a rule has produced, and completes its domain.
    package func queued(_ text: String) throws(AdmissionRefusal) -> String {
        guard let path = Path.address(text) else {
            throw .alias(
                Reply(550, EnhancedCode(5, 1, 3), "An alias or copy makes no address of this one"))
        }
        return self.local.recipient(path.address)
    }

    /// The reply is temporary, so that the mail waits until the operator has fixed the settings.
    private static func reply(for fault: AliasExpansion.Fault) -> Reply {
        let text =
            switch fault {
            case .loop, .tooDeep: "The aliases of this address loop"
            case .tooMany: "This address has more aliases than relay.max_recipients"
            case .table(let name): "Lookup in table \(name) failed"
            }
        return Reply(451, EnhancedCode(4, 3, 5), "\(text); see posthouse check relay")
    }

    /// The addresses that get a copy of such a message, before aliases, with the rules' places.
    package func copies(
        sender: String, recipients: [String]
    ) -> [(address: String, place: String)] {
        self.copies?.addresses(sender: sender, recipients: recipients) ?? []
    }

    /// Leaves no recipient if all are discarded.
    ///
    /// - Parameters:
    ///   - hasCopies: false for the relay's own reports.
    ///   - ownCount: how many recipients are the client's, before those of filters. Nil: all.
    ///   - suppressed: targets that are left out.
    @discardableResult package func apply(
        to envelope: inout Envelope, hasCopies: Bool, ownCount: Int? = nil,
        suppressed: Set<String> = []
    ) throws(AdmissionRefusal) -> Result {
        var given = envelope.recipients
        let count = given.count
        let simulates = envelope.simulation != nil
        let ownCount = ownCount ?? count
        if hasCopies,
            !given.prefix(ownCount).allSatisfy({ envelope.isSimulated($0.address) }) || !simulates
        {
            for copy in self.copies(sender: envelope.sender, recipients: given.map(\.address)) {
                let address = try self.queued(copy.address)
                given.append(Recipient(address: address, notify: [.explicit, .never]))
            }
        }
        var (result, queued, known) = (Result(), [Recipient](), Set<String>())
        var (fromRules, exact) = (Set<String>(), Set<String>())
        var hidden: [Int: String] = [:]
        for (index, recipient) in given.enumerated() {
            if index == ownCount {
                result.ownCount = queued.count
                // Else an account could avoid a copy by naming its address, and suppressing that.
                if envelope.facts.has(.account) { known = fromRules }
            }
            let isSimulator = simulates && SimulatedResult(address: recipient.address) != nil
            let targets = isSimulator ? nil : try self.targets(of: recipient.address)
            if let targets, index < count, targets != [recipient.address] {
                if targets.isEmpty {
                    result.discarded.append(recipient.address)
                } else {
                    result.aliased.append(recipient.address)
                }
            }
            let isLeftOut = { index < count && suppressed.contains($0) }
            result.suppressed += (targets ?? []).filter(isLeftOut)
            let new = (targets ?? [recipient.address]).filter { address in
                guard !isLeftOut(address) else { return false }
                let key = Self.key(address)
                let isNew = known.insert(key).inserted
                guard targets == nil, index < count, !key.isEmpty else {
                    fromRules.insert(key)
                    return isNew
                }
                // RFC 5321 §2.4: what a client gives may differ only in case.
                return exact.insert(address).inserted && !fromRules.contains(key)
            }
            if targets != nil, index < ownCount, envelope.isTrusted, recipient.hasForeignORCPT {
                for offset in new.indices { hidden[queued.count + offset] = recipient.address }
            }
            queued += targets == nil ? new.map { _ in recipient } : recipient.replaced(by: new)
            guard queued.count <= Limit.recipients else {
                throw .recipientCount(limit: Limit.recipients)
            }
        }
        envelope.recipients = queued
        if !hidden.isEmpty { envelope.hiddenAliases = hidden }
        if queued.contains(where: { $0.address.utf8.contains { $0 >= 0x80 } }) {
            (envelope.utf8, envelope.eightBit) = (true, true)
        }
        return result
    }

    /// Addresses of one mailbox have the same key. Any address without a domain is the postmaster.
    package static func key(_ address: String) -> String {
        Recipient(address: address).domain.isEmpty ? "" : address.lowercased()
    }
}

extension Recipient {
    /// The recipient's targets will get an ORCPT that does not name this recipient.
    fileprivate var hasForeignORCPT: Bool {
        guard self.orcpt != nil else { return false }
        return Recipient(address: "", notify: self.notify, orcpt: self.orcpt).original
            != self.address
    }
}

/// These are the `[[copy]]` tables, indexed by sender and by recipient.
private struct CopyRules: Sendable {
    private let tables: [Settings.Copy]
    private let delimiters: String
    private let always: [Int]
    private var senders = RuleList()
    private var recipients = RuleList()

    init(_ settings: Settings) {
        let tables = settings.copies
        (self.tables, self.delimiters) = (tables, settings.relay.recipientDelimiter)
        self.always = tables.indices.filter { !tables[$0].from.isStated && !tables[$0].to.isStated }
        for (rule, table) in tables.enumerated() {
            for (list, side) in [(table.from, \Self.senders), (table.to, \Self.recipients)]
            where list.isStated {
                var conditions = Settings.Access()
                conditions.to = list
                self[keyPath: side].append(MailRule(conditions, number: rule))
            }
        }
    }

    /// Returns each address only once.
    func addresses(sender: String, recipients: [String]) -> [(address: String, place: String)] {
        var found = self.always.flatMap { self.addresses(of: $0, sender, nil) }
        found += self.addresses(for: sender, self.senders)
        for recipient in recipients { found += self.addresses(for: recipient, self.recipients) }
        var known: Set<String> = []
        return found.filter { known.insert($0.address).inserted }
    }

    private func addresses(for address: String, _ side: RuleList) -> [(
        address: String, place: String
    )] {
        guard !side.rules.isEmpty else { return [] }
        let pattern = AddressPattern(address: address, tagSeparators: self.delimiters)
        var subject = RuleSubject(mayRelay: true)
        subject.to = pattern
        guard let rule = side.first(subject) else { return [] }
        return self.addresses(of: rule.number, address, rule.to.entry(for: pattern)?.pattern)
    }

    private func addresses(
        of rule: Int, _ address: String, _ pattern: AddressPattern?
    ) -> [(address: String, place: String)] {
        let table = self.tables[rule]
        let name = address.isEmpty ? "MAILER-DAEMON" : address
        return table.bcc.map { template in
            let text = template.filled(from: name, matching: pattern)
            // Nothing keeps a stranger from writing a route into the sender.
            return (template.isFixed ? text : RelayPolicy.withoutRoute(text), table.place)
        }
    }
}
