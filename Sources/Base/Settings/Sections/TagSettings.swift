// TagSettings.swift - `[[tag]]`: turns a header field into a tag when a message is accepted.
//
// Routes and standing rules cannot read a message's header, because the queue has only envelopes.
// A tag carries what they need. For example, `header = "X-Campaign"` with `name = "campaign"` lets
// an operator hold `--tag campaign=spring`.
//
// Never     copies text from a subject. A subject is content, and everybody may read tags.

extension Settings {
    package struct Tag: SettingsTable {
        package static let countMax = 100
        /// The size limit of a name and of a stated value.
        static let textBytesMax = 256

        package var header = ""
        package var name = ""
        var pattern: RegularExpression?
        var statedValue: String?
        package init() {}

        /// Filters repeat the subject in fields such as X-Original-Subject, and so does Outlook.
        var readsSubject: Bool {
            let name = self.header.lowercased()
            return name.hasSuffix("subject") || name == "thread-topic"
        }

        /// Returns the tag's value for the decoded text of the field, or nil if it gets no tag.
        package func value(for text: String) -> String? {
            var found = text
            if let pattern {
                guard let groups = pattern.groups(in: text) else { return nil }
                found = groups[min(1, groups.count - 1)]
            }
            return self.statedValue ?? (self.readsSubject ? "" : found)
        }
    }
}

extension Catalogue {
    static let tag = Section<Settings.Tag>(
        name: "tag", storage: .many(\.tags), conditions: ["name", "header", "pattern"],
        check: { $0.tags($1) },
        text: "Creates a tag from a header field when a message is accepted, so that routes and "
            + "commands can select mail by that tag; see "
            + "Docs/Guides/Rules.md#tag-mail-by-a-header-field. For each tag name, the first "
            + "matching table applies.",
        keys: tagKeys, synonyms: ["field": "header", "match": "pattern"])

    private static var tagKeys: [Key<Settings.Tag>] {
        let field = Kind<String>.tagText(
            "field name", like: "\"X-Campaign\"", rule: "a field's name without its colon"
        ) { $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: ":") }
        let size = "1 … \(Settings.Tag.textBytesMax) bytes"
        let name = Kind<String>.tagText(
            "name", like: "\"campaign\"", rule: "a name (\(size), without \"=\")"
        ) { $0 != UInt8(ascii: "=") }
        let value = Kind<String>.tagText("text", like: "\"invoice\"", rule: "a line of \(size)") {
            _ in true
        }
        return [
            Key(
                "header", field, \.header, required: "\"X-Campaign\"",
                "The name of the header field. Case is ignored."),
            Key(
                "name", name, \.name, required: "\"campaign\"",
                "The tag's name. The tag replaces any tag of the same name that the sender has "
                    + "set."),
            Key(
                "pattern", .optional(Kind<RegularExpression>.expression), \.pattern,
                "Tags a message only if the decoded field matches this RE2 expression. Case is "
                    + "ignored."),
            Key(
                "value", .optional(value), \.statedValue,
                "The tag's value. The default is the pattern's first group, or else the matched "
                    + "text, or else the whole field. For Subject, the default is empty."),
        ]
    }
}

extension Check {
    mutating func tags(_ settings: Settings) {
        if settings.tags.count > Settings.Tag.countMax {
            self.fault(
                "tag[\(Settings.Tag.countMax)].name",
                "there are more than \(Settings.Tag.countMax) [[tag]] tables",
                "let one pattern with a group give several values")
        }
        let removed = settings.relay.remove.map { $0.lowercased() } + ["bcc"]
        for (index, tag) in settings.tags.enumerated() {
            let path = "tag[\(index)]"
            let header = tag.header.lowercased()
            if tag.readsSubject, tag.pattern == nil, !self.faulty.contains("\(path).pattern") {
                self.fault(
                    "\(path).header", "a subject is content, so it cannot become a tag's value",
                    "add a pattern and a value, such as pattern = \"^invoice\" and value = \"bill\""
                )
            } else if removed.contains(header) || header.hasPrefix("posthouse-") {
                self.fault(
                    "\(path).header", "\(tag.header) is removed before tags are made",
                    "choose a field that stays in the message, and that relay.remove does not name")
            }
        }
    }
}

extension Kind where Value == String {
    fileprivate static func tagText(
        _ name: String, like example: String, rule: String,
        allows: @escaping @Sendable (UInt8) -> Bool
    ) -> Kind {
        .text(
            name, like: example, rule: rule,
            { (text: String) -> String? in
                let isText = text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F && allows($0) }
                let fits = (1...Settings.Tag.textBytesMax).contains(text.utf8.count)
                return isText && fits ? text : nil
            })
    }
}

extension Kind where Value == RegularExpression {
    fileprivate static var expression: Kind {
        let plain = Kind<String>.plain("regular expression", like: "\"^invoice\"")
        return Kind(
            name: plain.name,
            parse: { node throws(ValueFault) in
                let text = try plain.parse(node)
                // Other settings need slashes around an expression, so they are allowed here.
                let hasSlashes = text.count > 2 && text.hasPrefix("/") && text.hasSuffix("/")
                let bare = hasSlashes ? String(text.dropFirst().dropLast()) : text
                do throws(PatternFault) {
                    return try RegularExpression(bare)
                } catch {
                    throw ValueFault(what: error.what, remedy: error.remedy)
                }
            }, print: { plain.print("/\($0.text)/") })
    }
}
