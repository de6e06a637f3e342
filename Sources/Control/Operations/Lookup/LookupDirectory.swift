// LookupDirectory.swift - this node's copy of the lookup tables, for lookups from any thread.
//
// Order     a table changes in the turn that applies its head, before any later log entry. So a
//           node never delivers a message by older rows than those that have admitted it.

import Cluster
import NodeAPI
import QueueModel
import Settings
import Synchronization
import Tables

final class LookupDirectory: Sendable {
    struct Source: LookupSource {
        let directory: LookupDirectory
        let delimiters: String

        func find(_ text: String, in table: String, for use: LookupUse) -> LookupAnswer {
            self.directory[table]?.find(text, for: use, delimiters: self.delimiters)
                ?? .unavailable(table: table)
        }

        func table(named name: String) -> LookupTable? { self.directory[name] }
    }

    private let tables = Mutex<[String: LookupTable]>([:])
    private let changed = Mutex<Set<String>>([])

    init(_ node: NodeAccess) {
        // Watches are served in the order of their creation, so the pages are current below.
        let pages = node.tables.watch(LookupPage.self)
        _ = node.tables.watch(LookupHead.self) { [self] heads, keys in
            let stored = pages.rows
            for key in keys {
                let name = key.bytes.dropLast().utf8Text
                let wanted = heads[key]?.pageKeys ?? []
                let found = wanted.compactMap { stored?[$0]?.bytes }
                let table =
                    found.count == wanted.count
                    ? LookupTable(name: name, pages: found, after: self[name]) : nil
                self.tables.withLock { $0[name] = table }
                self.changed.withLock { _ = $0.insert(name) }
            }
        }
    }

    subscript(name: String) -> LookupTable? { self.tables.withLock { $0[name] } }

    /// Returns the names of the tables that have changed since the last call.
    func takeChanges() -> Set<String> {
        self.changed.withLock { exchange(&$0, with: []) }
    }
}
