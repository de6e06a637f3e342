// PostfixRewriteChain.swift - makes one list of rules of the tables that an address passes.
//
// Postfix takes an address through several tables, and the settings take the first match. So each
// rule gets the address that the later tables would make of its own.
// Standard  ADDRESS_REWRITING_README, canonical(5), generic(5).

import Settings

struct PostfixRewriteChain {
    private struct Table {
        var rows: [AddressRow]
        var isRecursive: Bool
        var keepsTag: Bool
        var index = PatternIndex<AddressPattern>()

        func first(overlapping subject: AddressPattern?) -> AddressRow? {
            guard let subject, subject.address != nil else {
                return self.rows.first { $0.mayOverlap(subject) }
            }
            return self.index.first(subject).map { self.rows[$0] }
        }
    }
    static let everybody = PostfixImporter.addresses(at: ["*"])[0]
    /// As in cleanup(8).
    private static let lookupsMax = 10
    /// Each needs a regular expression, and those are tried one by one.
    private static let taggedMax = 100

    private let postfix: PostfixImporter
    private var tables: [Table] = []

    init(_ postfix: PostfixImporter, _ stages: [PostfixImporter.RewritingStage]) {
        self.postfix = postfix
        let tags = postfix.main["propagate_unmatched_extensions"].words
        for stage in stages {
            var table = Table(
                rows: self.withWholeTargets(stage.rows), isRecursive: stage.isRecursive,
                keepsTag: tags.contains(stage.family))
            for (number, row) in table.rows.enumerated() {
                table.index.add(row.pattern ?? Self.everybody, rule: number)
            }
            self.tables.append(table)
        }
    }

    /// Each value is a template for the last address.
    func rows() -> [AddressRow] {
        let line = self.postfix.main["recipient_delimiter"]
        var rows: [AddressRow] = []
        var taggedCount = 0
        for (stage, table) in self.tables.enumerated() {
            for var row in table.rows {
                var keepsTag = table.keepsTag
                if let address = row.pattern?.address {
                    row.value.text = Self.result(of: row, for: address)
                }
                if table.isRecursive, Self.mayRepeat(row, in: table) {
                    self.apply(table, to: &row, keepsTag: &keepsTag)
                }
                for later in self.tables[(stage + 1)...] {
                    self.apply(later, to: &row, keepsTag: &keepsTag)
                }
                rows.append(row)
                guard taggedCount <= Self.taggedMax,
                    let tagged = Self.tagged(row, delimiters: line.text, keepsTag: keepsTag)
                else { continue }
                taggedCount += 1
                if taggedCount <= Self.taggedMax { rows.append(tagged) }
            }
        }
        if taggedCount > Self.taggedMax {
            self.postfix.notes.add(
                .otherRoute, line,
                "only the first \(Self.taggedMax) senders are also rewritten when they have a tag")
        }
        return rows.reachable { $0 }
    }

    static func result(of row: AddressRow, for address: String) -> String {
        AddressTemplate(row.value.text)?
            .filled(from: address, matching: row.pattern ?? Self.everybody) ?? address
    }

    /// Whether the row's own table may change its result. An expression is judged by a sample.
    private static func mayRepeat(_ row: AddressRow, in table: Table) -> Bool {
        guard row.value.text.contains("$") else { return row.value.text != "*@*" }
        let sample = row.value.text.filter { !"${}".contains($0) }
        guard let next = table.first(overlapping: AddressPattern(address: sample)) else {
            return false
        }
        return Self.result(of: next, for: sample) != sample
    }

    private func apply(_ table: Table, to row: inout AddressRow, keepsTag: inout Bool) {
        for _ in 0..<(table.isRecursive ? Self.lookupsMax : 1) {
            let target = row.value.text
            let subject =
                target == "*@*"
                ? row.pattern : target.contains("$") ? nil : AddressPattern(written: target)
            guard let next = table.first(overlapping: subject) else { return }
            guard next.covers(subject), subject?.address != nil || !next.value.text.contains("$")
            else {
                self.postfix.notes.add(.otherRoute, row.value, "its result is not rewritten again")
                return
            }
            if !next.value.text.hasPrefix("*@") {
                keepsTag = keepsTag && table.keepsTag && next.pattern?.address != nil
            }
            row.value.text = Self.result(of: next, for: target)
            if row.value.text == target { return }
        }
    }

    /// Postfix finds the line of `ann` for `ann+news` too, which a `[[rewrite]]` does not.
    private static func tagged(_ row: AddressRow, delimiters: String, keepsTag: Bool) -> AddressRow?
    {
        guard !delimiters.isEmpty, let halves = row.pattern?.address?.split(separator: "@"),
            halves.count == 2, !halves[0].contains(where: { delimiters.contains($0) })
        else { return nil }
        let texts = [halves[0], delimiters[...], halves[1]].map { text in
            text.map { $0.isLetter || $0.isNumber || $0 == "_" ? "\($0)" : "\\\($0)" }.joined()
        }
        let target = keepsTag ? row.value.text.replacing("@", with: "$1@") : row.value.text
        return AddressPattern(written: "/^\(texts[0])([\(texts[1])].*)@\(texts[2])$/").map {
            AddressRow(pattern: $0, value: row.value.with(target[...]))
        }
    }

    /// Each value becomes a template with a domain, and each exception a row that changes nothing.
    private func withWholeTargets(_ rows: [AddressRow]) -> [AddressRow] {
        rows.flatMap { row -> [AddressRow] in
            let text = row.value.text
            let target = self.postfix.wholeTarget(text)
            guard AddressTemplate(target) != nil, target.allSatisfy(\.isASCII),
                text.contains("@") || !text.contains("$"), row.pattern?.address != ""
            else {
                self.postfix.notes.add(
                    .otherRoute, row.value, "senders are not rewritten by this line")
                return []
            }
            return row.exceptions.map { AddressRow(pattern: $0, value: row.value.with("*@*")) }
                + [AddressRow(pattern: row.pattern, value: row.value.with(target[...]))]
        }
    }
}

extension PostfixImporter {
    /// A table's result as a template with a domain.
    func wholeTarget(_ text: String) -> String {
        text.hasPrefix("@") ? "*" + text : text.contains("@") ? text : "\(text)@\(self.origin)"
    }
}
