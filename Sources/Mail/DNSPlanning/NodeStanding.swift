// NodeStanding.swift - whether the DNS makes one node a worse sender than another node.
//
// Problem   a node that has just joined delivers at once, before its name has a reverse record and
//           before SPF lists its address. Providers refuse that mail, although it need not have
//           left from there.
// Rule      a problem counts only if another node is known to be free of it. So a cluster whose
//           nodes are all wrong, or whose lookups fail, sends as it would without this check.
// Example   SPF allows the addresses of a and b. Node c has a problem for that domain, and the
//           cluster places the domain's mail on a and b until the record lists c.

package import Primitives
import Settings

package struct NodeStanding {
    package struct Problem: Equatable, Sendable {
        /// Nil: the node's address is not known.
        package let address: IPAddress?
        /// The domain whose SPF record lacks the address; nil: the problem is the host name.
        package let domain: String?
        package let text: String

        package init(address: IPAddress?, domain: String?, text: String) {
            self.address = address
            self.domain = domain
            self.text = text
        }

        package init(_ address: IPAddress, forbiddenBy domain: String) {
            let text = "the SPF record of \(domain) does not allow \(address)"
            self.init(address: address, domain: domain, text: text)
        }
    }

    /// How well a host name serves, from the worst to the best.
    private enum Grade: Comparable { case notPublic, lacksRecords, sound }

    private struct Name {
        let node: String?
        let address: IPAddress?
        let helo: String
        let grade: Grade
    }

    private let node: String
    private let zone: Zone
    private let gaps: [DNSPlan.Entry]
    /// A provider that refuses IPv6 gets the mail by IPv4, so only IPv4 is judged.
    private let sources: [SendingSources.Source]

    package init(of node: String, among sources: SendingSources, _ zone: Zone) {
        self.node = node
        self.zone = zone
        self.gaps = sources.gaps
        self.sources = sources.all.filter(\.address.isV4)
    }

    /// - Parameter domains: the domains whose SPF records receivers read.
    package func problems(forSPFOf domains: [String]) -> [Problem] {
        self.nameProblems + domains.flatMap(self.spfProblems)
    }

    /// Whether a failed lookup may hide a problem, so that an earlier finding must stand.
    ///
    /// - Parameter domain: the domain whose SPF record is meant; nil: the host name is meant.
    package func isUndecided(_ domain: String?) -> Bool {
        let results = self.sources.map { (node: $0.node, isRight: self.isRight($0, for: domain)) }
        let own = results.filter { $0.node == self.node }
        if !own.isEmpty, own.allSatisfy({ $0.isRight == true }) { return false }
        return results.contains { $0.isRight == nil }
            || self.gaps.contains { $0.action == .unknown }
    }

    /// Nil if a lookup has failed.
    private func isRight(_ source: SendingSources.Source, for domain: String?) -> Bool? {
        guard let domain else { return self.grade(source).map { $0 == .sound } }
        let outcome = source.spf(of: domain, self.zone)
        return outcome.isTemporary ? nil : outcome == .pass
    }

    private var nameProblems: [Problem] {
        // A node without a known address has no source, but its name can be judged.
        var all = self.gaps.filter { $0.node != nil }.map { gap in
            let grade: Grade = Settings.isPublic(hostname: gap.name) ? .lacksRecords : .notPublic
            return Name(node: gap.node, address: nil, helo: gap.name, grade: grade)
        }
        for source in self.sources {
            guard let grade = self.grade(source) else { continue }
            all.append(
                Name(node: source.node, address: source.address, helo: source.helo, grade: grade))
        }
        guard let best = all.filter({ $0.node != self.node }).map(\.grade).max() else { return [] }
        return all.filter { $0.node == self.node && $0.grade < best }.compactMap { name in
            // Behind NAT, the resolver may see an internal zone, so missing records prove nothing.
            guard name.address != nil || name.grade == .notPublic else { return nil }
            let fault = name.grade == .notPublic ? "is not public" : "lacks its A or PTR record"
            return Problem(
                address: name.address, domain: nil, text: "the host name \(name.helo) \(fault)")
        }
    }

    /// Nil if a lookup has failed.
    private func grade(_ source: SendingSources.Source) -> Grade? {
        guard Settings.isPublic(hostname: source.helo) else { return .notPublic }
        do {
            let isSound =
                try self.zone.addresses(source.helo).contains(source.address)
                && self.zone.confirmedName(of: source.address) != nil
            return isSound ? .sound : .lacksRecords
        } catch {
            return nil
        }
    }

    private func spfProblems(_ domain: String) -> [Problem] {
        let outcomes = self.sources.map { (source: $0, outcome: $0.spf(of: domain, self.zone)) }
        guard outcomes.contains(where: { $0.source.node != self.node && $0.outcome == .pass })
        else { return [] }
        return outcomes.filter { $0.source.node == self.node && $0.outcome.excludesAddress }.map {
            Problem($0.source.address, forbiddenBy: domain)
        }
    }
}

extension SendingSources {
    /// Returns the IPv4 sources that the domain's SPF record leaves out, if it allows another one.
    /// The result is nil if a lookup has failed.
    package func forbidden(by domain: String, _ zone: Zone) -> [Source]? {
        let sources = self.all.filter(\.address.isV4)
        let outcomes = sources.map { $0.spf(of: domain, zone) }
        if outcomes.contains(where: \.isTemporary) { return nil }
        guard outcomes.contains(.pass) else { return [] }
        return zip(sources, outcomes).filter(\.1.excludesAddress).map(\.0)
    }
}
