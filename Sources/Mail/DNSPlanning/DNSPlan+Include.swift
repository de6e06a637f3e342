// DNSPlan+Include.swift - the operator's SPF record that the domains of accounts include.
//
// If each customer listed the nodes' addresses, every added node would need a change by every
// customer. The operator therefore publishes the addresses once, and customers include that record.
//
// For example, _spf-relay.example.com has `v=spf1 ip4:203.0.113.25 ~all`, and shop.example has
// `v=spf1 include:_spf-relay.example.com ~all`. For a new node, only the first record changes.
//
// Never     proposes the `include` before its record is published, because receivers would report
//           an error for the customer's domain (RFC 7208 §5.2).

import Primitives

extension DNSPlan {
    /// Returns the name of the record in one of the operator's domains.
    package static func includeName(in domain: String) -> String { "_spf-relay.\(domain)" }

    /// The first of the possible names that has a record of its own.
    func publishedInclude() throws(Zone.Failure) -> String? {
        // All names are asked at once.
        let texts = self.mail.includeNames.map { name in
            Result { () throws(Zone.Failure) in try self.zone.texts(name) }
        }
        for (name, found) in zip(self.mail.includeNames, texts) {
            guard !SPFRecord.all(in: try found.get()).isEmpty else { continue }
            if try !self.zone.isWildcard(name, Zone.Question.texts) { return name }
        }
        return nil
    }

    /// The record, if it belongs into the zone of this plan's domain.
    var includeEntries: [Entry] {
        let name = Self.includeName(in: self.mail.domain)
        guard self.mail.includeNames.contains(name) else { return [] }
        let published: String?
        do { published = try self.publishedInclude() } catch {
            return [Entry(.spf, name, "TXT").unknown(error)]
        }
        guard published ?? self.mail.includeNames.first == name else { return [] }
        var entry = self.spf(at: name)
        if published == nil, entry.value != nil {
            entry.level = .warning
            entry.finding = "accounts' domains cannot include \(name) yet"
            entry.advice = "with this record, a new node needs no change in the accounts' domains"
        }
        return [entry]
    }
}
