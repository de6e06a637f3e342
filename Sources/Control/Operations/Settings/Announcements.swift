// Announcements.swift - the rows that say which set of files each node has, and whose set applies.
//
// The rows are in the table of adopted objects, whose other users never read them. So they need no
// new feature level, and files apply before an upgrade is finalized. Their names have the cluster's
// id, so a restored cluster has no announcements and no source.
//
// Format    "files/CLUSTER/NODE" has the digest of the node's set, and is absent for an empty set.
//           "files/CLUSTER" has the hash of the source's name and disk, or 0 for the majority.
// See       FileElection; Docs/Internals/Secrets.md#the-files-of-the-nodes.

import Cluster
import MailQueue
import Primitives
import QueueModel
import SettingsFiles
import Tables

struct Announcements: Equatable, Sendable {
    private static let prefix = "files/"
    private static let kind = AdoptedObject.Kind.authority

    private let sourceName: String
    /// By their names. The rows of former clusters are among them.
    private let rows: [String: Versioned<AdoptedObject>]
    /// A rebuilt machine may have any old files, so it does not inherit the role of the source.
    private let disks: [NodeName: UInt64]

    /// - Parameter cluster: the cluster's id as text.
    init(in queue: borrowing MailQueue, cluster: String) {
        self.sourceName = Self.prefix + cluster
        let disks = queue.roster.memberViews.map { ($0.name, $0.incarnation?.raw ?? 0) }
        self.disks = Dictionary(disks) { first, _ in first }
        let table = queue.records.rows(AdoptedObject.self)
        let own = table.all(prefix: RowKey(Self.kind.rawValue))
            .filter { $0.name.hasPrefix(Self.prefix) }
        self.rows = Dictionary(
            uniqueKeysWithValues: own.compactMap { row in
                table.versioned(row.key).map { (row.name, $0) }
            })
    }

    static func == (a: Self, b: Self) -> Bool {
        a.rows.mapValues(\.version) == b.rows.mapValues(\.version)
    }

    subscript(node: NodeName) -> UInt64? { self.rows[self.name(of: node)]?.row.digest }

    /// A source that is no member any more, or has a new disk, has the empty name.
    func source(among members: [NodeName]) -> FileSource? {
        guard let digest = self.rows[self.sourceName]?.row.digest else { return nil }
        let sources = [FileSource.majority] + members.map(FileSource.node)
        return sources.first { self.digest(of: $0) == digest } ?? .node("")
    }

    /// Replaces a node's announcement, and deletes those that count for nobody.
    func announcing(_ digest: UInt64?, by node: NodeName, members: [NodeName]) -> TableBatch {
        let others = members.filter { $0 != node }.map(self.name)
        var batch = self.deleting(except: Set(others + [self.sourceName]))
        if let digest { batch.put(AdoptedObject(Self.kind, self.name(of: node), digest: digest)) }
        return batch
    }

    /// A row that has changed meanwhile stays.
    func deleting(except kept: Set<String> = []) -> TableBatch {
        var batch = TableBatch()
        for name in self.rows.keys.sorted() where !kept.contains(name) {
            if let found = self.rows[name] { batch.delete(found, else: .skip) }
        }
        return batch
    }

    /// A batch that holds only while the source and these nodes' announcements are unchanged. So a
    /// slow node cannot store a set that has lost its majority.
    func conditions(on members: [NodeName]) -> TableBatch {
        var batch = TableBatch()
        for name in [self.sourceName] + members.map(self.name) {
            if let found = self.rows[name] {
                batch.require(found)
            } else {
                batch.delete(AdoptedObject.self, AdoptedObject.key(Self.kind, name), if: .absent)
            }
        }
        return batch
    }

    func row(for source: FileSource) -> AdoptedObject {
        AdoptedObject(Self.kind, self.sourceName, digest: self.digest(of: source))
    }

    private func name(of node: NodeName) -> String { "\(self.sourceName)/\(node)" }

    private func digest(of source: FileSource) -> UInt64 {
        guard case .node(let name) = source else { return 0 }
        var hash = StableHash()
        hash.add(name)
        hash.add(self.disks[name] ?? 0)
        return hash.value | 1
    }
}
