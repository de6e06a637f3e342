// PatternWarnings.swift - patterns and targets that are valid, but hardly what their writer means.
//
// Gives     warnings only: a local part may have a "$", and one table may serve senders and
//           recipients alike.

extension Check {
    /// At most this many warnings of each kind are reported, since one mistake may be repeated in
    /// all lines of a large file.
    private static let doubtsMax = 10

    func doubtfulPatterns(_ settings: Settings) -> [SettingsFault] {
        Array(self.literalGroups(settings).prefix(Self.doubtsMax))
            + Array(self.nullRecipients(settings).prefix(Self.doubtsMax))
            + Array(self.lateExceptions(settings.rewrites).prefix(Self.doubtsMax))
    }

    private func literalGroups(_ settings: Settings) -> [SettingsFault] {
        var found: [SettingsFault] = []
        func check(_ target: AddressTemplate, _ patterns: [AddressPattern], at place: Place) {
            guard target.lastGroup > 0,
                patterns.isEmpty || patterns.contains(where: { $0.groupCount == nil })
            else { return }
            found.append(
                place.fault(
                    "\(target) is used as it is written: only a regular expression has groups",
                    "match by an expression between slashes, or write * for the local part"))
        }
        for rule in settings.aliasTable?.rules ?? [] {
            for case .address(let target) in rule.targets {
                check(target, rule.patterns, at: rule.origin)
            }
        }
        for (index, copy) in settings.copies.enumerated() {
            let entries = (copy.from.entries + copy.to.entries).filter { !$0.isException }
            for target in copy.bcc {
                check(target, entries.map(\.pattern), at: self.places["copy[\(index)].bcc"])
            }
        }
        for (index, rule) in settings.rewrites.enumerated() {
            guard let (pattern, target) = rule.parsed else { continue }
            check(target, [pattern], at: self.places["rewrite[\(index)].to"])
        }
        return found
    }

    private func nullRecipients(_ settings: Settings) -> [SettingsFault] {
        let tables: [(String, [PatternList<AddressPattern>])] = [
            ("access", settings.access.map(\.to)), ("route", settings.routes.map(\.to)),
            ("copy", settings.copies.map(\.to)),
        ]
        var found: [SettingsFault] = []
        for (name, lists) in tables {
            for (index, list) in lists.enumerated()
            where list.entries.contains(where: { !$0.isException && $0.pattern.shape == -1 }) {
                found.append(
                    self.places["\(name)[\(index)].to"].fault(
                        "<> never matches: no recipient is <>", "to match bounces, put it in from"))
            }
        }
        return found
    }

    /// A table for "*@*" leaves To and Cc to later tables, so it does not hide them wholly.
    private func lateExceptions(_ rules: [Settings.Rewrite]) -> [SettingsFault] {
        let first = rules.firstIndex {
            $0.from == "*@*" && $0.statedParts.isEmpty && $0.clients.isEmpty
        }
        guard let all = first else { return [] }
        var found: [SettingsFault] = []
        // A table for a local address as it is written applies wherever it stands.
        for (index, rule) in rules.enumerated()
        where index > all && rule.statedParts.isEmpty && !rule.from.contains("@localhost") {
            let path = "rewrite[\(index)]"
            let line = self.places.line(of: "rewrite[\(all)]", from: path)
            found.append(
                self.places["\(path).from"].fault(
                    "\(rule.from) never matches a sender: the table on \(line) comes first",
                    "put this table before that one, or state its parts"))
        }
        return found
    }
}
