// SPFCheck.swift - the function check_host() of SPF: may an IP address send a domain's mail?
//
// Operators and nodes need to know whether their mail will pass SPF before a receiver rejects it.
// This check evaluates the record as a receiver would. It never judges incoming mail.
//
// The check parses all terms, and then the first matching term decides. For example, `v=spf1
// ip4:192.0.2.0/24 ~all` gives `pass` for 192.0.2.7, and `softfail` for 198.51.100.7.
//
// Unlike a receiver, the check reports a failed lookup for `ptr` or `%{p}` as `temperror`. The
// standard would go on without that name, so a brief DNS fault could take a node out of service.
//
// Never     fetches the explanation that `exp` names.
// Standard  RFC 7208 §4 to §7.

import Primitives

struct SPFCheck {
    enum Limit {
        /// Terms that query the DNS, in all records together.
        static let lookups = 10
        static let emptyLookups = 2
        /// The names that one `mx` or `ptr` term may lead to.
        static let hosts = 10
    }

    /// The results of RFC 7208 §2.6, and one more. Those that end the whole check are thrown.
    enum Outcome: Error, Equatable {
        case pass, fail, softfail, neutral
        /// The standard's `none`.
        case noRecord
        case permerror(String)
        case temperror(Zone.Failure)
        /// A macro needs a value that the caller does not know, so some mail may pass.
        case dependsOnMessage

        /// Whether the domain has a record, and no mail from the address can pass it.
        var excludesAddress: Bool {
            switch self {
            case .fail, .softfail, .neutral, .permerror: true
            case .pass, .noRecord, .temperror, .dependsOnMessage: false
            }
        }

        var isTemporary: Bool { if case .temperror = self { true } else { false } }
    }

    /// What a receiver knows about the mail. Nil stands for a value that is not known in advance.
    struct Sender {
        let address: IPAddress
        /// The domain of the envelope sender.
        let domain: String
        var helo: String?
        var localPart: String?
    }

    private let sender: Sender
    private let zone: Zone
    private var lookups = 0
    private var emptyLookups = 0

    /// - Parameter record: the domain's record, if the published one is not meant.
    static func checkHost(_ sender: Sender, record: SPFRecord? = nil, _ zone: Zone) -> Outcome {
        var check = SPFCheck(sender: sender, zone: zone)
        do {
            if let record { return try check.evaluate(record, at: sender.domain) }
            guard let published = try check.record(of: sender.domain) else { return .noRecord }
            return try check.evaluate(published, at: sender.domain)
        } catch {
            return error
        }
    }

    private func record(of domain: String) throws(Outcome) -> SPFRecord? {
        let records = SPFRecord.all(in: try Self.ask(self.zone.texts, domain))
        guard records.count <= 1 else { throw .permerror("\(domain) has several SPF records") }
        return records.first
    }

    private mutating func evaluate(_ record: SPFRecord, at domain: String) throws(Outcome)
        -> Outcome
    {
        let terms = try Self.parse(record, at: domain)
        for case .directive(let qualifier, let mechanism) in terms {
            guard try self.matches(mechanism, at: domain) else { continue }
            switch qualifier {
            case .pass: return .pass
            case .fail: return .fail
            case .softfail: return .softfail
            case .neutral: return .neutral
            }
        }
        for case .redirect(let target) in terms { return try self.follow(target, at: domain) }
        return .neutral
    }

    /// A mistake anywhere spoils the record, also behind the term that matches.
    private static func parse(_ record: SPFRecord, at domain: String) throws(Outcome) -> [SPFTerm] {
        for name in ["redirect=", "exp="]
        where record.terms.count(where: { $0.lowercased().hasPrefix(name) }) > 1 {
            throw .permerror("the record of \(domain) has \(name) more than once")
        }
        return try record.terms.map { text throws(Outcome) in
            if let term = SPFTerm(text) { return term }
            throw .permerror("\"\(text)\" in the record of \(domain) is malformed")
        }
    }

    /// Evaluates the record that `include` or `redirect` names.
    private mutating func follow(_ target: SPFDomainSpec, at domain: String) throws(Outcome)
        -> Outcome
    {
        let name = try self.beginLookup(of: target, at: domain)
        guard let record = try self.record(of: name) else {
            throw .permerror("\(name) has no SPF record")
        }
        return try self.evaluate(record, at: name)
    }

    private mutating func matches(_ mechanism: SPFTerm.Mechanism, at domain: String)
        throws(Outcome) -> Bool
    {
        switch mechanism {
        case .all: return true
        case .range(let range): return range?.contains(self.sender.address) == true
        case .include(let target): return try self.follow(target, at: domain) == .pass
        case .exists(let target):
            let name = try self.beginLookup(of: target, at: domain)
            return try !self.counted(Self.ask(self.zone.ipv4Addresses, name)).isEmpty
        case .a(let target, let prefixes):
            let name = try self.beginLookup(of: target, at: domain)
            return try self.isNear(self.counted(self.addresses(of: name)), prefixes)
        case .mx(let target, let prefixes):
            let name = try self.beginLookup(of: target, at: domain)
            let records = try self.counted(Self.ask(self.zone.exchangerRecords, name))
            guard records.count <= Limit.hosts else {
                throw .permerror("\(name) has more than \(Limit.hosts) MX records")
            }
            for host in try Self.ask(self.zone.exchangers, name) {
                if try self.isNear(self.addresses(of: host), prefixes) { return true }
            }
            return false
        case .ptr(let target):
            let name = try self.beginLookup(of: target, at: domain)
            let names = try self.counted(self.reverseNames())
            return try self.firstConfirmed(names.filter { ".\($0)".hasSuffix(".\(name)") }) != nil
        }
    }

    /// Counts a term that queries the DNS, and returns the name that the term is about.
    private mutating func beginLookup(of target: SPFDomainSpec?, at domain: String)
        throws(Outcome) -> String
    {
        self.lookups += 1
        guard self.lookups <= Limit.lookups else {
            throw .permerror("the record needs more than \(Limit.lookups) DNS lookups")
        }
        guard let target else { return domain }
        return try target.expanded { letter throws(Outcome) in
            guard let value = try self.value(of: letter, at: domain) else {
                throw .dependsOnMessage
            }
            return value
        }
    }

    private mutating func counted<Record>(_ found: [Record]) throws(Outcome) -> [Record] {
        if found.isEmpty { self.emptyLookups += 1 }
        guard self.emptyLookups <= Limit.emptyLookups else {
            throw .permerror("more than \(Limit.emptyLookups) names in the record do not resolve")
        }
        return found
    }

    private func value(of letter: SPFDomainSpec.Letter, at domain: String) throws(Outcome)
        -> String?
    {
        let sender = self.sender
        switch letter {
        case .sender: return sender.localPart.map { "\($0)@\(sender.domain)" }
        case .localPart: return sender.localPart
        case .senderDomain: return sender.domain
        case .domain: return domain
        case .helo: return sender.helo
        case .family: return sender.address.isV4 ? "in-addr" : "ip6"
        case .address:
            let labels = sender.address.reverseName.split(separator: ".").dropLast(2)
            return labels.reversed().joined(separator: ".")
        case .reverseName:
            let names = try self.reverseNames()
            let preferred =
                names.filter { $0 == domain } + names.filter { $0.hasSuffix(".\(domain)") }
            return try self.firstConfirmed(preferred + names) ?? "unknown"
        }
    }

    private func reverseNames() throws(Outcome) -> [String] {
        Array(try Self.ask(self.zone.names, self.sender.address).prefix(Limit.hosts))
    }

    private func firstConfirmed(_ names: [String]) throws(Outcome) -> String? {
        for name in names {
            if try self.addresses(of: name).contains(self.sender.address) { return name }
        }
        return nil
    }

    /// The addresses of the sender's family.
    private func addresses(of name: String) throws(Outcome) -> [IPAddress] {
        if self.sender.address.isV4 { return try Self.ask(self.zone.ipv4Addresses, name) }
        return try Self.ask(self.zone.addresses, name).filter { !$0.isV4 }
    }

    private func isNear(_ hosts: [IPAddress], _ prefixes: SPFTerm.Prefixes) -> Bool {
        let address = self.sender.address
        let network = AddressRange("\(address)/\(address.isV4 ? prefixes.v4 : prefixes.v6)")
        return hosts.contains { network?.contains($0) == true }
    }

    private static func ask<Name, Record>(
        _ lookup: (Name) throws(Zone.Failure) -> [Record], _ name: Name
    ) throws(Outcome) -> [Record] {
        do { return try lookup(name) } catch { throw .temperror(error) }
    }
}

extension SendingSources.Source {
    /// What the domain's SPF record says about all of the domain's mail from this source.
    func spf(of domain: String, record: SPFRecord? = nil, _ zone: Zone) -> SPFCheck.Outcome {
        let sender = SPFCheck.Sender(address: self.address, domain: domain, helo: self.helo)
        return SPFCheck.checkHost(sender, record: record, zone)
    }
}
