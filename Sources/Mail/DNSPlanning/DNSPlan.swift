// DNSPlan.swift - the DNS records that a domain's mail needs, compared with the live zone.
//
// Problem   most domains already have mail. A fixed list of records would replace their SPF record,
//           weaken their DMARC policy, or point the name of their mail server at the relay.
// Example   example.com has `v=spf1 mx -all`, and the relay sends from 203.0.113.25. The plan says
//           to keep the MX record, and to change SPF to `v=spf1 ip4:203.0.113.25 mx -all`.
// Takes     how the domain's mail leaves, the nodes that send it, and the answers of the DNS.
// Gives     one entry for each record. Every command and page that shows records shows these.
// Never     proposes a record that weakens a policy, takes a name from another machine, or breaks
//           another sender. If no safe record exists, or a lookup fails, the entry has no value.
// See       Zone, for how the answers are gathered; Docs/Reference/DNSPlan.md.

package import DKIM
package import OpenSSL
import Primitives

package struct DNSPlan {
    /// Raw values appear in JSON, here and in the next two types.
    package enum Action: String, Sendable {
        case keep, add, change
        /// The operator must decide something, or state a fact that no node can know.
        case ask
        /// A lookup has failed.
        case unknown
    }

    package enum Purpose: String, Sendable {
        case dkim, spf, dmarc, mx, ehlo, ptr, nodes
        case returnPath = "return_path"
    }

    /// What the present state means for mail.
    package enum Level: String, Sendable { case ok, warning, error, unknown }

    package struct Entry: Equatable, Sendable {
        package let purpose: Purpose
        package let name: String
        package let type: String
        package var action = Action.keep
        package var level = Level.ok
        /// What the DNS has now, and what that means.
        package var finding = ""
        /// The values that are published now.
        package var current: [String] = []
        /// The value to publish in place of `current`, or to add.
        package var value: String?
        package var advice: String?
        /// The node that the entry is about.
        package var node: String?

        package init(_ purpose: Purpose, _ name: String, _ type: String) {
            self.purpose = purpose
            self.name = name
            self.type = type
        }

        func keep(_ finding: String, _ level: Level = .ok, advice: String? = nil) -> Entry {
            self.with(.keep, level, finding, value: self.current.first, advice)
        }

        /// Adds the value, or puts it in the place of `current`.
        func publish(
            _ value: String, _ finding: String, _ level: Level = .error, advice: String? = nil
        ) -> Entry {
            self.with(self.current.isEmpty ? .add : .change, level, finding, value: value, advice)
        }

        package func ask(_ finding: String, _ level: Level = .error, advice: String) -> Entry {
            self.with(.ask, level, finding, value: nil, advice)
        }

        func unknown(_ failure: Zone.Failure) -> Entry {
            self.with(.unknown, .unknown, "\(self.name): \(failure.reason)", value: nil, nil)
        }

        private func with(
            _ action: Action, _ level: Level, _ finding: String, value: String?, _ advice: String?
        ) -> Entry {
            var entry = self
            entry.action = action
            entry.level = level
            entry.finding = finding
            entry.value = value
            entry.advice = advice
            return entry
        }
    }

    package struct Key: Sendable {
        package let known: KnownKey
        package let value: String
        /// The key will replace another one, which signs meanwhile.
        package let isNext: Bool

        package init(_ name: KeyName, _ key: PublicKey, isNext: Bool = false) {
            self.known = KnownKey(name, kind: key.kind, fingerprint: key.fingerprint)
            self.value = KeyRecord.value(for: key)
            self.isNext = isNext
        }
    }

    /// A domain, and the identities that receivers will see in its mail.
    package struct Mail: Sendable {
        /// The domain of From.
        package var domain: String
        package var keys: [Key] = []
        /// The domain of the envelope sender; nil if its SPF record is not this plan's concern.
        package var envelopeDomain: String?
        /// `feedback.domain`, if it replaces the envelope sender.
        package var returnDomain: String?
        /// What the listeners do with the return domain's mail; nil if that is not judged.
        package var bouncePath: BouncePath?
        /// The CNAME record that gives the domain a return domain of its own.
        package var returnAlias: (name: String, target: String)?
        /// Receivers, or a smart host that checks SPF, see the nodes' addresses.
        package var showsNodes = true
        /// The nodes connect to the receivers themselves.
        package var isDirect = true
        /// The domains of the SPF records that the smart hosts need to have included.
        package var includes: [String] = []
        /// A smart host whose SPF term is not known.
        package var unknownHost: String?
        /// The possible names of the operator's record for accounts' domains, the best one first.
        package var includeNames: [String] = []
        package var isOfAccount = false
        /// The plan's reader may learn the names of the nodes.
        package var mayNameNodes = true
        /// What follows a command about the domain, such as " --account shop".
        package var owner = ""

        package init(domain: String) {
            self.domain = domain
            self.envelopeDomain = domain
        }
    }

    let mail: Mail
    let sources: SendingSources
    let zone: Zone

    package init(_ mail: Mail, from sources: SendingSources, _ zone: Zone) {
        self.mail = mail
        self.sources = sources
        self.zone = zone
    }

    /// The records in the domain's own zone.
    package var domainEntries: [Entry] {
        var entries = self.mail.keys.map(self.key)
        let isOwnEnvelope = self.mail.envelopeDomain == self.mail.domain
        if let other = self.mail.envelopeDomain, !isOwnEnvelope {
            entries.append(self.spf(at: other))
        }
        entries += self.spfEntries(at: self.mail.domain, isUsed: isOwnEnvelope)
        entries.append(self.dmarc)
        if let (name, target) = self.mail.returnAlias {
            entries.append(self.returnAlias(name, target))
        }
        return entries + self.incoming
    }

    /// `domainEntries` for a reader who has not shown control of the domain. The domain may be an
    /// internal zone of the operator, so nothing that the zone has is repeated.
    package var unverifiedEntries: [Entry] {
        var seen: Set<Purpose> = []
        return self.domainEntries.compactMap { found -> Entry? in
            var entry = found
            entry.current = []
            if entry.purpose == .dkim || entry.purpose == .returnPath { return entry }
            guard entry.purpose != .mx, seen.insert(entry.purpose).inserted else { return nil }
            if entry.action == .add, entry.value == DMARCRecord.proposal { return entry }
            return entry.ask(
                "this record is checked once \(self.mail.domain) is verified", .warning,
                advice: "publish the DKIM record, and then check the domain again")
        }
    }

    /// The records of the nodes and of the return domain, which only the operator can publish.
    package var clusterEntries: [Entry] {
        let gaps = self.mail.showsNodes ? self.sources.gaps : []
        guard self.mail.isDirect else { return gaps }
        return gaps + self.sources.all.flatMap(self.host) + self.returnEntries
            + self.includeEntries
    }

    package var returnEntries: [Entry] {
        guard let domain = self.mail.returnDomain else { return [] }
        return self.returnHosts(domain) + self.spfEntries(at: domain, isUsed: true)
    }

    /// Turns a failed lookup into the entry's result.
    func checking(_ entry: Entry, _ body: (inout Entry) throws(Zone.Failure) -> Entry) -> Entry {
        var entry = entry
        do { return try body(&entry) } catch { return entry.unknown(error) }
    }

    private func key(_ key: Key) -> Entry {
        let name = key.known.name
        var entry = self.checking(Entry(.dkim, name.recordName, "TXT")) {
            entry throws(Zone.Failure) in
            let texts = try self.zone.texts(entry.name)
            let record = KeyRecord(texts, for: key.known)
            entry.current = texts.filter(KeyRecord.isOfKey)
            let level: Level = key.isNext ? .warning : .error
            var finding: String
            switch record {
            case .fits(isTesting: false): return entry.keep("the key \(name) is published")
            case .fits:
                finding = "the record is in test mode (t=y): receivers treat the mail as unsigned"
            case .missing: finding = "there is no record for the key \(name)"
            case .differs(let why): finding = why
            }
            let rotate =
                "another sender may use this selector; if so, run posthouse domain rotate "
                + "\(name.domain)\(self.mail.owner). Otherwise replace the record with \(key.value)"
            if let target = try self.zone.alias(of: entry.name) {
                return entry.ask("\(entry.name) is an alias of \(target)", level, advice: rotate)
            }
            if try self.zone.isWildcard(entry.name, Zone.Question.texts) {
                entry.current = []
                finding = "there is no record for the key \(name); only a wildcard answers for it"
            }
            let isForeign = entry.current.contains {
                KeyRecord.key(in: $0).map { $0.fingerprint != key.known.fingerprint } == true
            }
            if isForeign { return entry.ask(finding, level, advice: rotate) }
            return entry.publish(key.value, finding, level)
        }
        // The selector was made for this key, so its record is safe whatever the zone has.
        if entry.action == .unknown || entry.action == .keep { entry.value = key.value }
        return entry
    }

    private func returnAlias(_ name: String, _ target: String) -> Entry {
        self.checking(Entry(.returnPath, name, "CNAME")) { entry throws(Zone.Failure) in
            entry.current = try self.zone.alias(of: name).map { [$0] } ?? []
            if entry.current == [target] { return entry.keep("bounces return to \(name)") }
            return entry.publish(
                target, "this optional record lets SPF pass for \(self.mail.domain) too", .warning)
        }
    }
}
