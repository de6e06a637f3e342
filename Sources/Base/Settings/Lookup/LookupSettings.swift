// LookupSettings.swift - `[[table]]`, and the checks of all settings that name a lookup table.

import Primitives

extension Settings {
    /// A file from which a table is loaded whenever the file changes.
    package struct WatchedTable: SettingsTable {
        package var name = ""
        package var file = ""
        package init() {}
    }

    package struct TableReference: Hashable, Sendable {
        package let table: String
        package let use: LookupUse
        /// If this is false, only the keys count.
        var readsValues = false
    }

    /// Lists each use of each table once.
    package var tableReferences: [TableReference] {
        var all = self.relay.domainTables.map { TableReference(table: $0, use: .domains) }
        all += self.relay.recipientTables.map { TableReference(table: $0, use: .recipients) }
        for case let table? in self.aliases.map(\.table) {
            all.append(TableReference(table: table, use: .aliases, readsValues: true))
        }
        for rule in self.access {
            guard let table = rule.table else { continue }
            let use: LookupUse = rule.clientsTable == nil ? .access : .clients
            all.append(TableReference(table: table, use: use, readsValues: rule.action == .table))
        }
        for route in self.routes {
            guard let table = route.table else { continue }
            all.append(
                TableReference(table: table, use: .routes, readsValues: route.viaTable != nil))
        }
        return all.withoutDuplicates
    }
}

extension Settings.Access {
    package var table: String? { self.clientsTable ?? self.fromTable ?? self.toTable }
}

extension Settings.Route {
    /// The table in which a recipient must have a row for this route to match.
    package var table: String? { self.viaTable ?? self.toTable }

    /// Returns this route with the next hop that a row of its table states.
    package func leading(to via: String, reply: StatedReply?) -> Settings.Route? {
        guard let url = Settings.Via(via) else { return nil }
        var route = self
        route.toTable = self.table
        route.url = url
        route.reply = reply
        if !route.connects || route.scheme == .lmtp { route.pool = nil }
        return route
    }
}

extension Catalogue {
    static let domainTablesKey = Key<Settings.Relay>(
        "domain_tables", .tableNames, \.domainTables,
        "Lookup tables whose keys are added to `domains`; see Docs/Guides/Tables.md."
    ).adding(to: \.domainTables)

    static let recipientTablesKey = Key<Settings.Relay>(
        "recipient_tables", .tableNames, \.recipientTables,
        "Lookup tables that list the valid addresses in all relay domains. Incoming mail for any "
            + "other address is rejected, unless the address has an alias or its route has "
            + "verify = \"rcpt\"."
    ).adding(to: \.recipientTables)

    static let recipientTablesExceptKey = Key<Settings.Relay>(
        "recipient_tables_except", .domains(allowAll: false), \.recipientTablesExcept,
        "Relay domains to which `recipient_tables` does not apply, such as the domain of a help "
            + "desk. The routes of these domains decide which recipients exist."
    ).adding(to: \.recipientTablesExcept)

    /// The cluster does not store this section, or a request could read any file of a node.
    static let watchedTable = Section<Settings.WatchedTable>(
        name: "table", storage: .many(\.watchedTables), identity: ["name"],
        check: { $0.lookupTables($1) },
        text: "Loads a lookup table from a file whenever the file changes; see "
            + "Docs/Guides/Tables.md. A table that you load with posthouse table "
            + "load does not need this entry.",
        keys: [
            Key(
                "name", Kind<String>.throttleName(), \.name, required: "\"lists\"",
                "The name by which other settings refer to the table."
            ).ofMachine,
            Key(
                "file", Kind<String>.watchedFile, \.file,
                required: "\"/var/lib/mailman3/data/postfix_lmtp\"",
                "A text file in Postfix's table format. A node that has the file loads it for "
                    + "all nodes."
            ).ofMachine,
        ], synonyms: ["path": "file"], owner: .machine)
}

extension Kind where Value == String {
    fileprivate static var watchedFile: Kind {
        .text(
            "absolute path", like: "\"/etc/postfix/virtual\"",
            rule: "an absolute path without a type such as hash:",
            { $0.hasPrefix("/") && !$0.utf8.contains { $0 < 0x20 } ? $0 : nil })
    }
}

extension Kind where Value == [String] {
    static var tableNames: Kind {
        .oneOrList(of: Kind<String>.throttleName(), limit: 100, name: "list of names")
    }
}

extension Key {
    /// A key that names one lookup table.
    static func table(
        _ name: String, _ path: any WritableKeyPath<Table, String?> & Sendable,
        _ text: String
    ) -> Key {
        Key(
            name, Kind<String?>.optional(Kind<String>.throttleName()), path, text
        )
    }
}

extension Check {
    /// With these keys, a row would choose who gets a secret, or a move would have no host.
    private static let keysOfOneHost = [
        "name", "user", "certificate", "weight", "to_table", "verify_via",
    ]

    mutating func lookupTables(_ settings: Settings) {
        self.uniqueNames(settings.watchedTables.map(\.name), of: "table")
        for (index, rule) in settings.access.enumerated() {
            if rule.action == .table, rule.table == nil {
                self.fault(
                    "access[\(index)].do", "this rule names no table",
                    "add clients_table, from_table or to_table")
            }
            if [rule.clientsTable, rule.fromTable, rule.toTable].count(where: { $0 != nil }) > 1 {
                self.fault("access[\(index)]", "a rule can use only one table", "write two rules")
            }
        }
        for (path, route) in settings.nextHosts where route.viaTable != nil {
            let remedy = "put it into a route with a name, and write route:NAME in the rows"
            if path.contains("fallback") || !route.fallbacks.isEmpty {
                self.fault("\(path).via", "a fallback does not go with a table's hosts", remedy)
            }
            for key in Catalogue.route.keys
            where Self.keysOfOneHost.contains(key.name) && key.print(route) != key.preset {
                self.fault(
                    "\(path).\(key.name)", "\(key.name) does not go with a table's hosts", remedy)
            }
        }
    }
}
