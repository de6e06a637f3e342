// PostfixImporter+Rewrites.swift - the tables by which Postfix rewrites addresses, in its order.
//
// Standard  ADDRESS_REWRITING_README, canonical(5), generic(5).

import Settings

extension PostfixImporter {
    struct RewritingStage {
        var rows: [AddressRow]
        /// The addresses that it applies to, such as "envelope_sender".
        var classes: [String]
        /// Its name in `propagate_unmatched_extensions`.
        var family = "canonical"
        /// Its results are looked up again.
        var isRecursive = false
    }
    private static let allClasses = [
        "envelope_sender", "envelope_recipient", "header_sender", "header_recipient",
    ]

    /// In Postfix's order. The last is generic(5).
    func rewritingStages() -> [RewritingStage] {
        let canonical = ["sender_canonical", "recipient_canonical", "canonical"].map { name in
            let loss: PostfixNotes.Kind = name == "sender_canonical" ? .otherRoute : .moreOpen
            return RewritingStage(
                rows: self.rows(of: self.main["\(name)_maps"], .address, loss: loss),
                classes: self.main["\(name)_classes"].words, isRecursive: true)
        }
        let generic = self.rows(of: self.main["smtp_generic_maps"], .address, loss: .moreOpen)
        return [RewritingStage(rows: self.completion(), classes: ["envelope_recipient"])]
            + canonical + [
                RewritingStage(
                    rows: self.masquerading(), classes: self.main["masquerade_classes"].words),
                RewritingStage(rows: generic, classes: Self.allClasses, family: "generic"),
            ]
    }

    /// `append_dot_mydomain`.
    func completion() -> [AddressRow] {
        let line = self.main["append_dot_mydomain"]
        guard line.isYes else { return [] }
        let target = "$1@$2." + self.main["mydomain"].text
        return [
            AddressRow(
                pattern: .init(written: "/^(.+)@([^.@\\[]+)$/"), value: line.with(target[...]))
        ]
    }

    private func masquerading() -> [AddressRow] {
        let line = self.main["masquerade_domains"]
        let exempt = self.files.patterns(of: self.main["masquerade_exceptions"], loss: .otherRoute)
        let domains = line.words.map { $0.lowercased() }
        return domains.flatMap { word -> [(String, String)] in
            let domain = word.trimmingPrefix("!")
            let own = domains.contains { domain.hasSuffix("." + $0) } ? [("*@\(domain)", "@*")] : []
            if word.hasPrefix("!") { return own + [("*@*.\(domain)", "@*")] }
            return own + exempt.map { ("\($0.line.text)@*.\(domain)", "@*") }
                + [("*@*.\(domain)", "@\(domain)")]
        }.compactMap { from, to in
            guard let pattern = AddressPattern(written: from) else {
                self.notes.add(.omitted, line, "\(from) is no address")
                return nil
            }
            return AddressRow(pattern: pattern, value: line.with(to[...]))
        }.reachable { $0 }
    }
}
