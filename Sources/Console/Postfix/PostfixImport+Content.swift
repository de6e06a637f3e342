// PostfixImport+Content.swift - the header checks that settings can express.
//
// Standard  header_checks(5).

import Settings

extension PostfixImport {
    struct HeaderChecks {
        var removed: [String] = []
        /// The address that replaces every From.
        var author: PostfixLine?
        /// The old From goes into Reply-To.
        var keepsAuthor = false

        var hidesClient: Bool { self.removed.contains { $0.lowercased() == "received" } }
    }

    /// Actions that keep a message from its recipients, or may do so.
    private static let withholding: [Substring] = [
        "REJECT", "DISCARD", "HOLD", "REDIRECT", "FILTER",
    ]

    func headerChecks() -> HeaderChecks {
        // Submission often has a cleanup service of its own for this purpose.
        let cleanups = self.services.filter { $0.command == "cleanup" }.map(\.parameters)
        let lists = ([self.main] + cleanups).map { $0["header_checks"] }
        var checks = HeaderChecks()
        for item in (lists + [self.main["smtp_header_checks"]]).flatMap(\.items) {
            let (type, name) = PostfixFiles.table(item)
            guard ["regexp", "pcre"].contains(type) else {
                self.notes.add(.moreOpen, item, "a table of type \(type) is not read")
                continue
            }
            let isInline = name.text.hasPrefix("{")
            let lines =
                isInline
                ? name.unbraced.items.map(\.unbraced)
                : self.files.lines(namedBy: name, loss: .moreOpen)
            self.add(lines ?? [], to: &checks)
        }
        return checks
    }

    private func add(_ lines: [PostfixLine], to checks: inout HeaderChecks) {
        var conditions = 0
        for var line in lines {
            line.subject = line.text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            let words = line.subject.uppercased().split(separator: " ")
            if words.first == "IF" { conditions += 1 }
            if words.first == "ENDIF" { conditions = max(0, conditions - 1) }
            if conditions == 0 && self.addAuthor(of: line, to: &checks) { continue }
            guard conditions == 0, let names = Self.ignoredFields(line.text) else {
                let refuses = words.contains { Self.withholding.contains($0) }
                let copies = words.contains("BCC")
                self.notes.add(
                    refuses ? .moreOpen : copies ? .otherRoute : .omitted, line,
                    "this header check needs a filter; see Docs/Guides/Rules.md#milters")
                continue
            }
            if !line.text.contains(":") {
                self.notes.add(.changed, line, "fields with a longer name are no longer removed")
            }
            checks.removed += names
        }
    }

    /// `/^From:.*/ REPLACE From: relay@example.org` and `/^From:(.*)/ PREPEND Reply-To:$1`.
    private func addAuthor(of line: PostfixLine, to checks: inout HeaderChecks) -> Bool {
        let parts = line.subject.split(separator: "/", maxSplits: 1)
        guard parts.count == 2,
            parts[0].lowercased().trimmingPrefix("^").replacing("\\s", with: "")
                .filter({ !" ().*+$".contains($0) }) == "from:"
        else { return false }
        let action = parts[1].drop(while: \.isLetter).withoutOuterSpace
        if action.uppercased().hasPrefix("PREPEND REPLY-TO:") && action.contains("$") {
            checks.keepsAuthor = true
            self.notes.add(.changed, line, "Reply-To is set only where a [[rewrite]] takes \"*@*\"")
            return true
        }
        let words = action.split { " <>:".contains($0) }
        guard action.uppercased().hasPrefix("REPLACE FROM:"), let address = words.last,
            address.contains("@"), !address.contains("$")
        else { return false }
        if words.count > 3 { self.notes.add(.changed, line, "only the address is replaced") }
        checks.author = checks.author ?? line.with(address)
        return true
    }

    /// The names in `/^Name:/ IGNORE` or `/^\s*(One|Other):.*$/ IGNORE`.
    private static func ignoredFields(_ rule: String) -> [String]? {
        guard let delimiter = rule.first, delimiter != "!" else { return nil }
        var pattern = rule.dropFirst().prefix { $0 != delimiter }
        let tail = rule[pattern.endIndex...].dropFirst().drop(while: \.isLetter)
        let action = tail.withoutOuterSpace.prefix { !$0.isWhitespace }.uppercased()
        guard ["IGNORE", "STRIP"].contains(action), pattern.popFirst() == "^" else { return nil }
        pattern = pattern.trimmingPrefix("\\s*")
        for ending in [".*$", "(.*)$", "(.*)", ".*", "\\s*", "\\s+", " ", ":"]
        where pattern.hasSuffix(ending) {
            pattern.removeLast(ending.count)
        }
        var names = [pattern]
        if pattern.hasSuffix(")"), let open = pattern.firstIndex(of: "(") {
            names = pattern[open...].dropFirst().dropLast().trimmingPrefix("?:")
                .split(separator: "|", omittingEmptySubsequences: false).map {
                    pattern[..<open] + $0
                }
        }
        let fields = names.map { String($0).replacing("\\-", with: "-") }
        let areWhole = fields.allSatisfy {
            Syntax.isRemovableField($0) && !$0.contains(".") && !$0.hasSuffix("-")
        }
        return areWhole ? fields : nil
    }
}
