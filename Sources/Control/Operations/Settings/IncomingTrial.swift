// IncomingTrial.swift - finds the served domains whose incoming mail a change would stop.
//
// For example, a recipient table for lists.example.com also rejects all mailboxes of example.com.
// The trial offers sample recipients to the `AdmissionPolicy` of the old and the new settings. That
// policy also decides for real mail and for `check relay`. No filter or next host is asked.
//
// The trial also finds a new domain that the recipient tables of the other domains would close.
// See Docs/Internals/Reception.md#lookup-tables.

import MailPolicy
import Primitives
import SMTP
import Settings

struct IncomingTrial {
    private enum Outcome: Equatable {
        case routed
        /// The mail goes to the MX hosts of a served domain, which usually are this relay.
        case unrouted
        case stopped(String)

        var reason: String? { if case .stopped(let reason) = self { reason } else { nil } }
    }

    private static let tableDomainsMax = 1000
    private static let sender = "anyone@sender.invalid"

    private let policy: AdmissionPolicy
    private let strangers: [Principal]

    private init(_ settings: Settings) {
        let caller = Caller(anonymousBy: IPAddress(v4: 0), isLocal: false)
        self.policy = AdmissionPolicy(settings)
        let open = settings.listeners.filter { $0.mode == .relay }
        self.strangers = open.map {
            let listener = ListenerPolicy($0, settings.relay, isHost: { _ in false })
            return Principal(smtp: caller, user: nil, isTrusted: false, at: listener)
        }
    }

    static func stoppedDomains(from old: Settings, to new: Settings) -> [(
        domain: String, reason: String
    )] {
        let domains =
            old.relay.domains
            + old.lookups.domains(in: old.relay.domainTables, limit: Self.tableDomainsMax)
        guard !domains.isEmpty else { return [] }
        new.lookups.attach(sourceOf: old.lookups)
        let before = Self(old)
        let after = Self(new)
        let mailboxTables = new.relay.recipientTables + new.routes.compactMap(\.toTable)
        lazy var mailboxes = Self.byDomain(mailboxTables.flatMap(new.lookups.samples))
        lazy var listed = Self.byDomain(Self.addresses(in: old))
        var stopped: [(domain: String, reason: String)] = []
        for pattern in domains {
            let domain = Self.domain(in: pattern)
            var samples = ["anyone@\(domain)"]
            guard after.policy.relay.pattern(of: domain) != nil, after.outcome(samples) != .routed
            else { continue }
            // A few surviving aliases do not help a domain that has accepted every address so far.
            if before.outcome(samples).reason != nil { samples += listed[domain] ?? [] }
            let earlier = before.outcome(samples)
            let later = after.outcome(samples + (mailboxes[domain] ?? []))
            guard earlier.reason == nil, later != .routed, later != earlier else { continue }
            stopped.append((pattern, later.reason ?? "no route would lead to its mailbox server"))
        }
        return stopped
    }

    /// Returns why the change must not be made, if it adds a domain to `relay.domains` whose every
    /// recipient the recipient tables would reject.
    static func refusalOfNewDomains(from old: Settings, to new: Settings) -> String? {
        guard !old.relay.recipientTables.isEmpty else { return nil }
        guard old.relay.domains != new.relay.domains else { return nil }
        let served = Self(old).policy.relay
        let added = new.relay.domains.filter { served.pattern(of: Self.domain(in: $0)) == nil }
        guard !added.isEmpty else { return nil }
        new.lookups.attach(sourceOf: old.lookups)
        let trial = Self(new)
        let unlisted = added.filter { trial.rejectsAsUnlisted("anyone@\(Self.domain(in: $0))") }
        let closed = Self.withoutRecipients(unlisted, in: new)
        guard let first = closed.first else { return nil }
        return "relay.recipient_tables lists no recipient of \(SettingsStatus.list(closed)), so "
            + "all mail for the new domain would be rejected; load its recipients first, or set "
            + "relay.recipient_tables_except = [\"\(first)\"] to let its route decide"
    }

    private static func domain(in pattern: String) -> String { pattern.replacing("*", with: "any") }

    /// Returns the domain patterns that no alias and no row of a recipient or alias table names.
    private static func withoutRecipients(_ domains: [String], in settings: Settings) -> [String] {
        guard !domains.isEmpty else { return [] }
        let tables = settings.relay.recipientTables + settings.aliases.compactMap(\.table)
        let aliases: [String] = settings.aliasTable?.rules.flatMap(\.patternTexts) ?? []
        let addresses: [String] = aliases + tables.flatMap(settings.lookups.samples)
        let patterns = DomainPatterns(domains)
        let named = Set(Self.byDomain(addresses).keys.compactMap { patterns.pattern(of: $0) })
        // An expression gives no sample address, so its text must spell the domain out.
        let expressions: [String] =
            aliases.filter { $0.hasPrefix("/") } + tables.flatMap(settings.lookups.expressions)
        let spelled = expressions.joined(separator: " ").lowercased().filter { $0 != "\\" }
        return domains.filter { !named.contains($0) && !spelled.contains($0.trimmingPrefix("*.")) }
    }

    /// Whether the recipient tables reject an address that has no alias.
    private func rejectsAsUnlisted(_ address: String) -> Bool {
        guard self.policy.recipients?.aliases?.expand(address) == nil else { return false }
        for stranger in self.strangers {
            do throws(AdmissionRefusal) {
                _ = try self.offer(address, by: stranger)
            } catch {
                if case .unknownRecipient = error { return true }
            }
        }
        return false
    }

    private static func addresses(in settings: Settings) -> [String] {
        let lists = settings.routes.map(\.to) + settings.access.map(\.to)
        let patterns = lists.flatMap(\.entries).map(\.pattern) + settings.aliases.flatMap(\.match)
        return patterns.compactMap(\.address)
            + settings.tableReferences.flatMap { settings.lookups.samples(of: $0.table) }
    }

    private static func byDomain(_ addresses: [String]) -> [String: [String]] {
        Dictionary(grouping: addresses) { String(Recipient(address: $0).domain) }
    }

    /// Returns the best outcome for any of the addresses at any listener.
    private func outcome(_ addresses: [String]) -> Outcome {
        var best = Outcome.stopped("no listener would accept it")
        for address in addresses {
            for stranger in self.strangers {
                let outcome: Outcome
                do { outcome = try self.offer(address, by: stranger) } catch {
                    outcome = .stopped(error.reply.summary)
                }
                if outcome == .routed { return outcome }
                if best != .unrouted { best = outcome }
            }
        }
        return best
    }

    private func offer(_ address: String, by stranger: Principal) throws(AdmissionRefusal)
        -> Outcome
    {
        let policy = self.policy
        let access = policy.access.decide(sender: Self.sender, recipient: address, of: stranger)
        guard access.refusal == nil, access.holdReason == nil else {
            return .stopped("an access rule would refuse or hold it")
        }
        var recipient = Recipient(address: address)
        switch policy.decide(&recipient, from: Self.sender, of: stranger) {
        case .refuse(let refusal): throw refusal
        case .accept(let rule), .verify(let rule):
            let targets = try policy.targets(
                of: recipient, by: rule, from: Self.sender, of: stranger)
            let areUnrouted = (targets ?? [address]).map { Recipient(address: $0) }.map {
                policy.relay.pattern(of: String($0.domain)) != nil
                    && !policy.routes.awaitsProvider(for: $0, from: .stranger)
                    && policy.routes.route(for: $0, from: .stranger)?.isDirect != false
            }
            return Set(areUnrouted) == [true] ? .unrouted : .routed
        }
    }
}
