// SPFRecord.swift - the terms of an SPF record, and the changes that a DNS plan makes to them.
//
// Rule      a change only adds senders. The terms of other senders keep their order, and the
//           result for all other addresses stays what it was.
// Standard  RFC 7208 §4.5 (one record), §4.6.4 (ten lookups), §5.1 (`all`), §6.1 (`redirect`).

import Primitives

struct SPFRecord: Equatable {
    /// What a receiver reads for an address that matches no term.
    struct Reach {
        var lookups = 0
        /// The domains whose records can allow an address.
        var included: [String] = []
        /// The ranges that these records allow.
        var ranges: [AddressRange] = []
        /// The included domains that have no SPF record, or several. Receivers stop there.
        var broken: [String] = []
    }

    /// From the strictest to the weakest.
    private static let endings = ["-all", "~all", "?all", "+all", "all"]
    /// A walk ends here, since a record may include itself.
    private static let walkedLookupsMax = 2 * SPFCheck.Limit.lookups

    /// The terms after the version.
    var terms: [String]

    /// The SPF records among the TXT records of a name.
    static func all(in texts: [String]) -> [SPFRecord] {
        texts.sorted().map { $0.split(separator: " ").map(String.init) }
            .filter { $0.first?.lowercased() == "v=spf1" }
            .map { SPFRecord(terms: Array($0.dropFirst())) }
    }

    var text: String { (["v=spf1"] + self.terms).joined(separator: " ") }
    var allowsEverybody: Bool { ["+all", "all"].contains(self.ending) }

    private var endingIndex: Int? {
        self.terms.firstIndex { Self.endings.contains($0.lowercased()) }
    }

    private var ending: String? { self.endingIndex.map { self.terms[$0].lowercased() } }

    /// One record with the senders of all records, and the strictest of their endings.
    static func merging(_ records: [SPFRecord]) -> SPFRecord {
        if records.count == 1 { return records[0] }
        var terms: [String] = []
        for record in records {
            for term in record.terms[..<(record.endingIndex ?? record.terms.endIndex)] {
                let isRedirect = term.lowercased().hasPrefix("redirect=")
                // A receiver ignores `redirect` beside `all`, and `exp` may occur only once.
                if isRedirect && record.ending != nil || term.lowercased().hasPrefix("exp=") {
                    continue
                }
                let kept = isRedirect ? "include:\(term.dropFirst("redirect=".count))" : term
                if !terms.contains(kept) { terms.append(kept) }
            }
        }
        let ending = Self.endings.first(where: records.map(\.ending).contains) ?? "~all"
        return SPFRecord(terms: terms + [ending])
    }

    /// - Parameters:
    ///   - first: terms that cost no lookup. They match before any limit is reached.
    ///   - last: terms that cost lookups. They follow the other senders' terms, whose lookups
    ///     therefore stay within the limit.
    func adding(first: [String], last: [String]) -> SPFRecord {
        var terms = self.terms
        terms.insert(contentsOf: last, at: self.endingIndex ?? terms.endIndex)
        return SPFRecord(terms: first + terms.filter { !first.contains($0) })
    }

    func reach(in zone: Zone) throws(Zone.Failure) -> Reach {
        var reach = Reach()
        try self.walk(zone, allows: true, &reach)
        return reach
    }

    private func walk(_ zone: Zone, allows: Bool, _ reach: inout Reach) throws(Zone.Failure) {
        let read = self.terms[..<(self.endingIndex ?? self.terms.endIndex)]
        for term in read.compactMap(SPFTerm.init) where reach.lookups < Self.walkedLookupsMax {
            switch term {
            case .directive(let qualifier, .range(let range?)):
                if allows, qualifier == .pass { reach.ranges.append(range) }
            case .directive(let qualifier, .include(let target)):
                try Self.walk(target, zone, allows: allows && qualifier == .pass, &reach)
            case .redirect(let target):
                if self.ending == nil { try Self.walk(target, zone, allows: allows, &reach) }
            case .directive(_, .a), .directive(_, .mx), .directive(_, .ptr), .directive(_, .exists):
                reach.lookups += 1
            case .directive(_, .all), .directive(_, .range(nil)), .explanation, .unknownModifier:
                continue
            }
        }
    }

    private static func walk(
        _ target: SPFDomainSpec, _ zone: Zone, allows: Bool, _ reach: inout Reach
    ) throws(Zone.Failure) {
        reach.lookups += 1
        // With a macro, each sender may be led to another record.
        guard let name = target.fixedName else { return }
        if allows { reach.included.append(name) }
        let records = Self.all(in: try zone.texts(name))
        if records.count != 1 { reach.broken.append(name) }
        try records.first?.walk(zone, allows: allows, &reach)
    }

    /// The terms for exactly these addresses. A complete block of IPv4 addresses becomes one range.
    static func terms(for addresses: [IPAddress]) -> [String] {
        let sorted = Set(addresses.filter(\.isV4).map(\.low)).sorted()
        var terms: [String] = []
        var index = 0
        while index < sorted.count {
            let start = sorted[index]
            var size = 1
            while start.isMultiple(of: UInt64(2 * size)), index + 2 * size <= sorted.count,
                sorted[index + 2 * size - 1] == start + UInt64(2 * size - 1)
            {
                size *= 2
            }
            let prefix = size == 1 ? "" : "/\(32 - size.trailingZeroBitCount)"
            terms.append("ip4:\(IPAddress(v4: UInt32(start)))\(prefix)")
            index += size
        }
        return terms + Set(addresses.filter { !$0.isV4 }.map { "ip6:\($0)" }).sorted()
    }
}
