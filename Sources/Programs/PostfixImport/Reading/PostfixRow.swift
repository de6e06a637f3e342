// PostfixRow.swift - a table's entries as patterns, in the order in which the first match wins.
//
// Postfix looks an address up by ever wider keys, while the settings take the first rule that
// matches. So each key gets the rank of its lookup, and the rows are sorted by it.
// Standard  access(5), canonical(5), transport(5), virtual(5): "Table search order".

import Primitives
import Settings

struct PostfixRow<Pattern: RulePattern> {
    /// Nil: it matches everything.
    var pattern: Pattern?
    var exceptions: [Pattern] = []
    var value: PostfixLine

    /// Whether it matches all that `other` does. Nil stands for everything.
    func covers(_ other: Pattern?) -> Bool {
        guard let other else { return self.pattern == nil && self.exceptions.isEmpty }
        return self.pattern?.covers(other) ?? true
            && !self.exceptions.contains { $0.mayOverlap(other) }
    }

    func mayOverlap(_ other: Pattern?) -> Bool {
        guard let pattern, let other else { return true }
        return pattern.mayOverlap(other)
    }
}

typealias AddressRow = PostfixRow<AddressPattern>

extension Array {
    /// Without the elements that an earlier one hides.
    func reachable<Pattern>(by row: (Element) -> PostfixRow<Pattern>) -> [Element] {
        var (kept, index): ([Element], PatternIndex<Pattern>) = ([], .init())
        for element in self {
            let row = row(element)
            if let pattern = row.pattern,
                index.first(pattern) != nil
                    || row.exceptions.contains(where: { $0.covers(pattern) }
                    )
            {
                continue
            }
            kept.append(element)
            guard row.exceptions.isEmpty else { continue }
            guard let pattern = row.pattern else { break }
            index.add(pattern, rule: kept.count)
        }
        return kept
    }
}

extension RulePattern {
    /// Nil if it is no pattern; the caller makes the note.
    init?(written text: String) { try? self.init(parsing: text) }

    /// Whether each of the two may match something that the other matches, and something else.
    func mayCross(_ other: Self) -> Bool {
        let texts = [self.description, other.description]
        return texts.allSatisfy { $0.hasPrefix("/") || $0.contains("*") }
            && !texts.allSatisfy { $0.hasPrefix("*@") }
            && !self.covers(other) && !other.covers(self)
    }

    func mayOverlap(_ other: Self) -> Bool {
        self.covers(other) || other.covers(self) || self.mayCross(other)
    }
}

extension PostfixImporter {
    /// How a table's keys name addresses.
    enum KeyForm {
        /// `ann@example.org`, `ann` at the local domains, `@example.org`.
        case address
        /// `ann` at the local domains.
        case alias
        /// `ann@example.org`, `example.org`, `.example.org`, `ann@`.
        case access
        /// As `access`, with `*` in place of `ann@`.
        case transport
    }
    private typealias Ranked = (text: String?, rank: Int)
    private static let lastRank = 1000

    func rows(of parameter: PostfixLine, _ form: KeyForm, loss: PostfixNotes.Kind) -> [AddressRow] {
        self.rows(self.files.entries(of: parameter, loss: loss), form, loss: loss)
    }

    func rows(_ entries: [PostfixFiles.Entry], _ form: KeyForm, loss: PostfixNotes.Kind)
        -> [AddressRow]
    {
        let delimiters = self.main["recipient_delimiter"].text
        let domains = Set(entries.map { $0.key.drop { $0 != "@" }.dropFirst() })
        return self.ranked(entries, loss) { entry in
            guard entry.kind == .key else { return [(entry.key, 0)] }
            // A domain's own line in virtual(5) only declares the domain.
            if form == .address && domains.contains(entry.key[...]) { return [] }
            let keys = self.patterns(forKey: entry.key, form)
            if keys.isEmpty {
                self.notes.add(.needless, entry.value, "Postfix looks no address up by this key")
            }
            // `ann+news` is looked up before `ann`.
            let hasTag = entry.key.prefix { $0 != "@" }.dropFirst().contains {
                delimiters.contains($0)
            }
            return keys.map { ($0.text, hasTag && $0.text?.first != "*" ? $0.rank - 1 : $0.rank) }
        }
    }

    private func patterns(forKey key: String, _ form: KeyForm) -> [Ranked] {
        if key == "*" && form == .transport { return [(nil, Self.lastRank)] }
        if key.contains("*") { return [] }
        if key == "<>" || key.dropFirst().dropLast().contains("@") { return [(key, 0)] }
        switch form {
        case .address, .alias:
            if key.hasPrefix("@") { return [("*" + key, 4)] }

            let local = self.localDomains
            let providers =
                form == .alias || local.contains(self.origin) ? local : [self.origin] + local
            return providers.map { ("\(key)@\($0)", 2) }
        case .access, .transport:
            if key.hasSuffix("@") { return form == .access ? [(key + "*", Self.lastRank)] : [] }
            return self.patterns(
                for: key, in: form == .access ? "smtpd_access_maps" : "transport_maps"
            )
            .map { ("*@" + $0, $0.hasPrefix("*") ? Self.lastRank - $0.utf8.count : 2) }
        }
    }

    /// The rows of a table of clients.
    func networkRows(of table: PostfixLine, loss: PostfixNotes.Kind) -> [PostfixRow<NetworkPattern>]
    {
        self.ranked(self.files.entries(of: table, loss: loss), loss) { entry in
            if entry.kind == .network { return [(entry.key, 0)] }
            // In an indexed table, a network is the first numbers of its addresses.
            let isV6 = entry.key.contains(":")
            let count = entry.key.split(separator: isV6 ? ":" : ".").count
            let zeros = isV6 ? "::" : String(repeating: ".0", count: max(0, 4 - count))
            let network = entry.key + zeros + "/\(count * (isV6 ? 16 : 8))"
            if IPAddress(entry.key) != nil { return [(entry.key, 0)] }
            if AddressRange(network) != nil { return [(network, Self.lastRank - count)] }
            guard entry.kind == .key, AddressRange(entry.key) != nil else {
                self.notes.add(loss, entry.value, "clients are not matched by name; list addresses")
                return []
            }
            self.notes.add(.needless, entry.value, "Postfix matches this form only in a cidr table")
            return []
        }
    }

    private func ranked<Pattern>(
        _ entries: [PostfixFiles.Entry], _ loss: PostfixNotes.Kind,
        _ keys: (PostfixFiles.Entry) -> [Ranked]
    ) -> [PostfixRow<Pattern>] {
        var rows: [(row: PostfixRow<Pattern>, rank: Int)] = []
        for entry in entries where entry.kind != .unreadable {
            guard !entry.value.text.isEmpty else {
                self.notes.add(.needless, entry.value, "Postfix ignores a key without a value")
                continue
            }
            for (text, rank) in entry.kind == .all ? [(nil, 0)] : keys(entry) {
                do throws(PatternFault) {
                    var row = PostfixRow<Pattern>(value: entry.value)
                    if let text { row.pattern = try Pattern(parsing: text) }
                    for other in entry.exceptions {
                        row.exceptions.append(try Pattern(parsing: other))
                    }
                    rows.append((row, rank))
                } catch {
                    self.notes.add(loss, entry.value, error.what)
                }
            }
        }
        return rows.sorted { $0.rank < $1.rank }.map(\.row).reachable { $0 }
    }
}
