// DNSPlan+SPF.swift - the plan's SPF record: the published one, with the nodes or the smart host.
//
// Rule      a proposal is evaluated as a receiver would evaluate it, before it is made.
// Standard  RFC 7208 §4.6.4 (ten lookups), §8.2 (`?all` has the same effect as no record).

import Primitives

extension DNSPlan {
    /// What a record must gain so that it allows this mail.
    private struct Lack {
        var addresses: [IPAddress] = []
        var includes: [String] = []
        /// Why receivers cannot use the record.
        var fault: String?
        var dependsOnMessage = false

        var isEmpty: Bool { self.addresses.isEmpty && self.includes.isEmpty }
        var senders: String { DNSPlan.list(self.addresses.map(\.description) + self.includes) }
    }

    /// A longer record may not fit into a UDP answer (RFC 7208 §3.4).
    private static let spfBytesAdvised = 450
    private static let namedSendersMax = 4

    private static func list(_ senders: [String]) -> String {
        let more = senders.count - Self.namedSendersMax
        return senders.prefix(Self.namedSendersMax).joined(separator: ", ")
            + (more > 0 ? " and \(more) more" : "")
    }

    private var addresses: [IPAddress] { self.mail.showsNodes ? self.sources.addresses : [] }

    /// In a new record, a node's name can stand for an address that is not known yet.
    private var hostTerms: [String] {
        guard self.mail.showsNodes, self.mail.mayNameNodes else { return [] }
        return self.sources.unresolvedNames.map { "a:\($0)" }
    }

    /// Smart hosts never see the return domain.
    private func includes(at domain: String) -> [String] {
        domain == self.mail.returnDomain ? [] : self.mail.includes
    }

    func spf(at domain: String) -> Entry {
        self.checking(Entry(.spf, domain, "TXT")) { entry throws(Zone.Failure) in
            let records = SPFRecord.all(in: try self.zone.texts(domain))
            entry.current = records.map(\.text)
            let lack = try self.lack(of: records, at: domain)
            let isIncomplete = self.mail.showsNodes && !self.sources.gaps.isEmpty
            if records.count <= 1, lack.isEmpty, !(isIncomplete && self.addresses.isEmpty) {
                return try self.sufficient(records.first, entry)
            }
            let verb = records.isEmpty ? "has no SPF record for" : "does not allow"
            let senders = lack.isEmpty ? "the nodes" : lack.senders
            var finding = lack.fault ?? "\(domain) \(verb) \(senders)"
            if lack.dependsOnMessage {
                finding = "\(senders) is not checked: an SPF macro depends on the message's sender"
            }
            let level: Level = lack.dependsOnMessage ? .warning : .error
            if let target = try self.zone.alias(of: domain) {
                let terms = SPFRecord.terms(for: lack.addresses) + Self.terms(lack.includes)
                return entry.ask(
                    "\(finding); \(domain) is an alias of \(target), so it can have no record",
                    level,
                    advice: "add \(terms.joined(separator: " ")) to the SPF record of \(target), "
                        + "or send from another domain")
            }
            // A new record that lacks a node would fail that node's mail.
            let names = self.hostTerms
            if isIncomplete, !records.isEmpty || names.count < self.sources.gaps.count {
                // The record may well be right if the nodes' names only raise a doubt.
                let isDoubt = self.sources.gaps.allSatisfy { $0.level == .warning }
                let unchecked: Level = isDoubt && records.count == 1 ? .warning : .unknown
                return entry.ask(
                    lack.isEmpty ? "\(domain) is not checked, since no address is known" : finding,
                    lack.isEmpty ? unchecked : level,
                    advice: self.mail.mayNameNodes
                        ? "make the addresses of all nodes known, and then run posthouse dns"
                        : "ask the operator of this service for its SPF term")
            }
            if try self.zone.isWildcard(domain, Zone.Question.texts) { entry.current = [] }
            let draft = entry.publish("", finding, level)
            if let included = try self.proposeInclude(records, lack, draft) { return included }
            var proposal = try self.propose(records, lack, draft)
            if self.mail.isOfAccount, !self.mail.owner.isEmpty, !lack.addresses.isEmpty,
                !lack.dependsOnMessage, let name = self.mail.includeNames.first
            {
                proposal.advice =
                    proposal.advice ?? "this record must change with each new node; to avoid "
                    + "that, first publish or update \(name) as posthouse dns shows it"
            }
            return self.withheld(proposal, ifAssumed: lack.addresses)
        }
    }

    /// Returns the entry of an account's domain that can use the operator's record in place of the
    /// addresses.
    private func proposeInclude(_ records: [SPFRecord], _ lack: Lack, _ draft: Entry)
        throws(Zone.Failure) -> Entry?
    {
        guard self.mail.isOfAccount, !lack.addresses.isEmpty, !lack.dependsOnMessage,
            // After a failed lookup, the addresses themselves are proposed.
            let name = try? self.publishedInclude()
        else { return nil }
        if let record = records.only, lack.fault == nil, lack.includes.isEmpty,
            try record.reach(in: self.zone).included.contains(name)
        {
            return draft.ask(
                "\(draft.finding), because \(name) does not", .warning,
                advice: "the operator of this service must update \(name); this record can stay")
        }
        let proposal = try self.propose(records, Lack(includes: lack.includes + [name]), draft)
        return proposal.value == nil ? nil : proposal
    }

    /// A node's name may lead to a shared web host, whose other customers must not be allowed.
    private func withheld(_ proposal: Entry, ifAssumed added: [IPAddress]) -> Entry {
        let assumed = self.sources.all.first { $0.isAssumed && added.contains($0.address) }
        guard let assumed, let value = proposal.value else { return proposal }
        let question = self.sources.question(for: assumed.node, self.mail.domain)
        let other = self.mail.mayNameNodes ? question : "ask the operator of this service"
        return proposal.ask(
            "\(proposal.finding), but \(assumed.address) is only assumed to send this mail",
            proposal.level,
            advice: "if it does, publish \(proposal.name). TXT \"\(value)\". Otherwise, \(other)")
    }

    private static func terms(_ includes: [String]) -> [String] { includes.map { "include:\($0)" } }

    private func lack(of records: [SPFRecord], at domain: String) throws(Zone.Failure) -> Lack {
        var lack = Lack()
        guard !records.isEmpty else {
            return Lack(addresses: self.addresses, includes: self.includes(at: domain))
        }
        if records.count > 1 {
            lack.fault = "\(domain) has several SPF records, so receivers accept none of them"
        }
        let record = SPFRecord.merging(records)
        let sources = self.mail.showsNodes ? self.sources.all : []
        // All sources are checked first, so that the lookups of their macros run in parallel.
        let outcomes = sources.map { $0.spf(of: domain, record: record, self.zone) }
        for (source, outcome) in zip(sources, outcomes) {
            if try !Self.passes(outcome, &lack), !lack.addresses.contains(source.address) {
                lack.addresses.append(source.address)
            }
        }
        for include in self.includes(at: domain) {
            // A record may also list the provider's ranges itself, so one of them is tried.
            let provider = SPFRecord(terms: Self.terms([include]))
            if let sample = try provider.reach(in: self.zone).ranges.first?.base {
                let sender = SPFCheck.Sender(address: sample, domain: domain)
                let outcome = SPFCheck.checkHost(sender, record: record, self.zone)
                if try Self.passes(outcome, &lack) { continue }
            }
            if try !record.reach(in: self.zone).included.contains(include) || lack.fault != nil {
                lack.includes.append(include)
            }
        }
        return lack
    }

    /// Also notes in `lack` why the record has given no answer.
    private static func passes(_ outcome: SPFCheck.Outcome, _ lack: inout Lack)
        throws(Zone.Failure) -> Bool
    {
        switch outcome {
        case .pass, .fail, .softfail, .neutral, .noRecord: break
        case .permerror(let why): lack.fault = lack.fault ?? why
        case .temperror(let failure): throw failure
        case .dependsOnMessage: lack.dependsOnMessage = true
        }
        return outcome == .pass
    }

    /// The entry for a domain whose record lacks none of the senders that are known.
    private func sufficient(_ record: SPFRecord?, _ entry: Entry) throws(Zone.Failure) -> Entry {
        let domain = entry.name
        if let host = self.mail.unknownHost, domain != self.mail.returnDomain {
            let name = self.mail.mayNameNodes ? host : "this service"
            let base = record ?? SPFRecord(terms: ["?all"])
            let pattern = base.adding(first: [], last: Self.terms(["NAME"])).text
            return entry.ask(
                "not checked, nor PTR: recipients see the smart host \(host)", .warning,
                advice: "ask the operator of \(name) for the NAME of its SPF record. Unless your "
                    + "record includes it, publish \(domain). TXT \"\(pattern)\"")
        }
        guard let record else { return entry.keep("\(domain) needs no record for this mail") }
        if record.allowsEverybody {
            return entry.keep(
                "\(domain) allows every address (+all)", .warning,
                advice: "list the domain's senders in the record, and end it with ~all")
        }
        let senders = Self.list(self.addresses.map(\.description) + self.includes(at: domain))
        let finding =
            senders.isEmpty ? "this mail needs no SPF term" : "\(domain) allows \(senders)"
        if let repair = try self.repair(of: record, at: domain) {
            return entry.keep("\(finding), but fails for others", .warning, advice: repair)
        }
        guard try record.reach(in: self.zone).lookups > SPFCheck.Limit.lookups else {
            return entry.keep(finding)
        }
        return entry.keep(
            "\(finding), but needs more than \(SPFCheck.Limit.lookups) DNS lookups for others",
            .warning, advice: "remove the include terms of services that you no longer use")
    }

    /// Advice about a broken `include` of another sender. Only the operator knows whether its name
    /// is mistyped or no longer needed, so the plan keeps the term.
    private func repair(of record: SPFRecord, at domain: String) throws(Zone.Failure) -> String? {
        let own = self.includes(at: domain)
        let broken = try record.reach(in: self.zone).broken.filter { !own.contains($0) }
        guard let name = broken.first else { return nil }
        return "correct or remove the term that leads to \(name): that name has no single SPF "
            + "record, so receivers report an error for every sender after the term"
    }

    /// - Parameter draft: the entry, complete except for its value.
    private func propose(_ records: [SPFRecord], _ lack: Lack, _ draft: Entry)
        throws(Zone.Failure) -> Entry
    {
        let domain = draft.name
        var entry = draft
        var base = SPFRecord(terms: ["~all"])
        if !records.isEmpty {
            base = SPFRecord.merging(records)
        } else if try self.hasOtherServer(domain) {
            base = SPFRecord(terms: ["?all"])
            entry.advice =
                "?all leaves the domain's other senders as they are; once the record lists them "
                + "too, change it to ~all"
        }
        let included = try base.reach(in: self.zone).included
        let last =
            Self.terms(lack.includes.filter { !included.contains($0) })
            + Set(self.hostTerms).sorted()
        let record = base.adding(first: SPFRecord.terms(for: lack.addresses), last: last)
        let lookups = try record.reach(in: self.zone).lookups
        if lookups > SPFCheck.Limit.lookups, !lack.includes.isEmpty || records.count != 1 {
            return entry.ask(
                "\(entry.finding); the complete record would need \(lookups) DNS lookups, and "
                    + "receivers allow \(SPFCheck.Limit.lookups)",
                advice: "remove the include terms of services that you no longer use, or send "
                    + "from a subdomain: posthouse domain add out.\(domain)\(self.mail.owner)")
        }
        let left = try self.lack(of: [record], at: domain)
        guard left.isEmpty, !record.text.contains(where: "\"\\".contains) else {
            return entry.ask(
                entry.finding, entry.level,
                advice: "correct the record, and then run posthouse dns \(domain)\(self.mail.owner)"
            )
        }
        if record.text.utf8.count > Self.spfBytesAdvised {
            entry.advice = "the record is long; merge adjacent addresses into ranges if you can"
        }
        if let repair = try self.repair(of: base, at: domain) { entry.advice = "also \(repair)" }
        entry.value = record.text
        return entry
    }

    /// Whether the domain has a mail server that is no node, and so probably other senders.
    private func hasOtherServer(_ domain: String) throws(Zone.Failure) -> Bool {
        guard domain != self.mail.returnDomain else { return false }
        for host in try self.zone.exchangers(domain) {
            if self.sources.own.isDisjoint(with: try self.zone.addresses(host)) { return true }
        }
        return false
    }
}
