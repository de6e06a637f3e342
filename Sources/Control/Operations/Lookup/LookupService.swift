// LookupService.swift - connects the settings to the lookup tables, and shows the tables.
//
// See       Settings' LookupTables, which explains the mechanism; LookupLoading; LookupUpkeep.

import API
package import Cluster
import MailQueue
import NodeAPI
import Primitives
import QueueModel
package import Settings
import Synchronization
import Tables

package final class LookupService: Sendable {
    /// A reload replaces it.
    struct Configuration {
        let settings: Settings
        let references: [Settings.TableReference]

        init(_ settings: Settings) {
            self.settings = settings
            self.references = settings.tableReferences
        }

        var names: Set<String> {
            Set(self.references.map(\.table) + self.settings.watchedTables.map(\.name))
        }

        func uses(of table: String) -> [LookupUse] {
            LookupUse.allCases.filter { use in
                self.references.contains { $0.table == table && $0.use == use }
            }
        }
    }

    struct Stored: Sendable {
        let heads: ResidentRows<LookupHead>
        let pages: ResidentRows<LookupPage>
    }

    let node: NodeAccess
    let nodeName: String
    let directory: LookupDirectory
    private let current: Mutex<Configuration>
    private let upkeep = Mutex<Task<Void, Never>?>(nil)

    /// Call before the node starts.
    package init(_ node: NodeAccess, _ settings: Settings) {
        self.node = node
        self.nodeName = settings.node.name
        self.directory = LookupDirectory(node)
        self.current = Mutex(Configuration(settings))
        self.connect(settings)
    }

    var configuration: Configuration { self.current.withLock { $0 } }

    /// Call before any mail meets these settings.
    package func connect(_ settings: Settings) {
        settings.lookups.attach(
            LookupDirectory.Source(
                directory: self.directory, delimiters: settings.relay.recipientDelimiter))
    }

    package func use(_ settings: Settings) {
        let fresh = Configuration(settings)
        self.current.withLock { $0 = fresh }
    }

    package func start() {
        let task = Task { await LookupUpkeep(self).run() }
        self.upkeep.withLock { $0 = task }
    }

    package func stop() { self.upkeep.withLock { $0 }?.cancel() }

    func stored() async throws(NodeError) -> Stored {
        try await self.node.read { queue, now in
            Stored(
                heads: queue.records.tables.rows(LookupHead.self, at: now),
                pages: queue.records.tables.rows(LookupPage.self, at: now))
        }
    }

    func list() async throws -> TableListDocument {
        _ = await self.node.tryReadBarrier()
        let heads = try await self.stored().heads
        let configuration = self.configuration
        var document = TableListDocument()
        let names = configuration.names.union(heads.all().map(\.name))
        for name in names.subtracting([PagedParts.tableName]).sorted() {
            var entry = TableListDocument.LookupTable()
            entry.name = name
            entry.uses = configuration.uses(of: name).map(\.rawValue)
            if let head = heads[RowKey(name)], let table = self.directory[name] {
                entry.isLoaded = true
                entry.rows = head.rows
                entry.bytes = table.pages.reduce(0) { $0 + $1.count }
                entry.changedAt = head.loadedAt.rfc3339
                entry.node = head.node
                entry.file = head.file.nilIfEmpty
            }
            document.tables.append(entry)
        }
        return document
    }

    func lookUp(_ query: TableLookupQuery, in name: String) async throws -> TableRowDocument {
        _ = await self.node.tryReadBarrier()
        // A node that is catching up must not say that the table does not exist.
        _ = try await self.stored()
        guard let table = self.directory[name] else { throw Self.notLoaded(name) }
        let configuration = self.configuration
        var uses = configuration.uses(of: name)
        if uses.isEmpty { uses = [IPAddress(query.key) == nil ? .routes : .clients] }
        if let word = query.use {
            guard let use = LookupUse(rawValue: word) else {
                let words = LookupUse.allCases.map(\.rawValue).joined(separator: ", ")
                throw APIError.invalid("as must be one of \(words)")
            }
            uses = [use]
        }
        var row = query.use == nil ? table.row(written: query.key) : nil
        let delimiters = configuration.settings.relay.recipientDelimiter
        for use in uses where row == nil {
            row = table.find(query.key, for: use, delimiters: delimiters).row
        }
        var document = TableRowDocument()
        document.isFound = row != nil
        document.key = row?.key
        document.value = row?.value
        return document
    }

    static func notLoaded(_ name: String) -> APIError {
        APIError(.noSuchTable, "no table \(name) is loaded; see posthouse table list")
    }
}

extension ConfigService {
    /// A mistyped name would defer all the mail that needs the table.
    static func checkTables(of new: Settings, over old: Settings) throws(APIError) {
        let known = Set(old.tableReferences.map(\.table) + new.watchedTables.map(\.name))
        for name in new.tableReferences.map(\.table)
        where !known.contains(name) && !old.lookups.isLoaded(name) {
            throw APIError(
                .badSettings,
                "no table \(name) is loaded, so mail would be deferred; first run `posthouse "
                    + "table load \(name) FILE`, or add --force. Nothing was stored.")
        }
    }
}
