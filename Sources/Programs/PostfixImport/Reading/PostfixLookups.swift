// PostfixLookups.swift - the tables of Postfix that become lookup tables.
//
// Problem   most tables are copied into the settings. That fails for a table in a database, and for
//           a file that a list manager writes again whenever a list is created.
// Example   `virtual_alias_maps = pgsql:/etc/postfix/virtual.cf` becomes an alias with
//           `table = "virtual"`, and a note asks the operator to load that table.
// Never     opens a database, or reads the file that has its password.

import Primitives

final class PostfixLookups {
    private static let databases = ["mysql", "pgsql", "sqlite", "ldap", "mongodb"]
    private static let listManagers = ["/mailman", "/sympa"]
    private static let nameCharactersMax = 28
    /// The import translates the lookup tables of these parameters, and those of restrictions.
    private static let parameters = [
        "virtual_alias_domains", "virtual_mailbox_domains", "relay_domains", "virtual_alias_maps",
        "virtual_mailbox_maps", "relay_recipient_maps", "local_recipient_maps", "transport_maps",
    ]

    private let notes: PostfixNotes
    /// The names of the lookup tables, by their sources.
    private var names: [String: String] = [:]
    /// There is one `[[table]]` for each watched file.
    private(set) var watched: [PrintedTable] = []

    init(_ notes: PostfixNotes) { self.notes = notes }

    static func isDatabase(_ item: PostfixLine) -> Bool {
        Self.databases.contains(PostfixFiles.table(item).type)
    }

    /// Whether this table of a parameter becomes a lookup table.
    static func takes(_ item: PostfixLine) -> Bool {
        guard Self.parameters.contains(item.subject) else { return false }
        let (type, path) = PostfixFiles.table(item)
        let isFile = (PostfixFiles.indexed + ["regexp", "pcre"]).contains(type)
        let isGenerated =
            path.text.hasPrefix("/") && Self.listManagers.contains { path.text.contains($0) }
        return Self.isDatabase(item) || isFile && isGenerated
    }

    /// Returns the names of a parameter's lookup tables, which the settings must then use.
    func use(in parameter: PostfixLine) -> [String] {
        return parameter.items.filter(Self.takes).map(self.use).withoutDuplicates
    }

    func use(_ item: PostfixLine) -> String {
        let path = PostfixFiles.table(item).name.text
        guard Self.isDatabase(item) else { return self.watch(path, item) }
        // One query can answer for domains and for addresses, but these need a table each.
        let hasDomains = item.subject.hasSuffix("_domains")
        let name = self.name(for: hasDomains ? item.subject : path)
        self.notes.add(
            .stopsMail, item,
            "mail gets 451 until you export the \(hasDomains ? "domains" : "rows") of \(path) and "
                + "run posthouse table load \(name) FILE; see Docs/Guides/Tables.md")
        return name
    }

    private func watch(_ path: String, _ item: PostfixLine) -> String {
        let name = self.name(for: path)
        var table = PrintedTable("[[table]]")
        table.set("name", name)
        table.set("file", path)
        guard !self.watched.contains(table) else { return name }
        self.watched.append(table)
        self.notes.add(
            .stopsMail, item, "\(path) is watched, so the user posthouse must be able to read it")
        return name
    }

    private func name(for source: String) -> String {
        if let known = self.names[source] { return known }
        let file = (source.split(separator: "/").last ?? "").prefix { $0 != "." }.lowercased()
        let words = file.prefix(Self.nameCharactersMax).split {
            !$0.isASCII || !$0.isLetter && !$0.isNumber
        }
        let stem = words.isEmpty ? "table" : words.joined(separator: "-")
        let candidates = [stem] + (0..<self.names.count).map { "\(stem)-\($0 + 2)" }
        let name = candidates.first { !self.names.values.contains($0) } ?? stem
        self.names[source] = name
        return name
    }
}
