// DomainService+Files.swift - what the commands know about keys from files, and their adoption.
//
// A key that a file provides is changed through that file, so the commands refuse its domain.
// `config adopt` hands all such keys over to the commands. Their files are then no inputs any more.
//
// See       KeyFileInput.swift; Docs/Internals/Secrets.md#key-files.

package import API
import Cluster
import DKIM
package import Directories
import MailQueue
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
package import Settings
package import Tables
import Tenants

/// A key that a file provides or has provided.
struct KeyOfFile {
    let key: KnownKey
    /// The path is nil if this node has no such file.
    let path: String?
    let origin: KeyOrigin

    var isInUse: Bool { self.origin == .file || self.origin == .unsubmitted }
}

/// The keys from files as of one instant. An account has none.
struct KeysOfFiles {
    fileprivate(set) var own: [String: [KeyFile]] = [:]
    fileprivate var stored: StoredKeys?

    subscript(domain: String) -> [KeyOfFile] {
        guard let stored else { return [] }
        var found: [KeyOfFile] = (self.own[domain] ?? []).compactMap { file in
            guard let key = file.content?.dated.key else { return nil }
            return KeyOfFile(key: key, path: file.path, origin: key.origin(in: stored))
        }
        for key in stored[domain].map(stored.keysFromFiles) ?? []
        where !found.contains(where: { $0.key == key }) {
            found.append(KeyOfFile(key: key, path: nil, origin: .file))
        }
        return found.sorted { $0.key.name.selector < $1.key.name.selector }
    }
}

extension DomainService {
    /// An adoption changes this many domains in one entry of the log.
    private static let adoptionsPerBatch = 32
    private static let adoptedNamesMax = 5

    func keysOfFiles(of account: String?) async -> KeysOfFiles {
        guard account == nil else { return KeysOfFiles() }
        return KeysOfFiles(own: await self.input?.filesByDomain ?? [:], stored: await self.stored())
    }

    func stored() async -> StoredKeys {
        await self.node.peek { queue, _ in StoredKeys(queue.records.tables) }
    }

    /// Returns the records with which a command may change a domain that has keys from files.
    ///
    /// `domain add --key` adopts the key of a file. `domain remove` is allowed on a node that has
    /// none of the files, because the node that submitted them may no longer exist.
    func recordsOfFiles(for wanted: RequestedDKIMKey, _ command: DomainChange) async throws
        -> [AdoptedObject]
    {
        let files = await self.keysOfFiles(of: wanted.account)[wanted.domain].filter(\.isInUse)
        if command == .add, let file = files.first(where: { $0.key == wanted.known }) {
            return [file.key.adoptionRecord]
        }
        let path = files.compactMap(\.path).first
        if command == .remove, path == nil {
            return files.map { $0.key.removalRecord(at: SystemClock.wallTime().milliseconds) }
        }
        guard let first = files.first else { return [] }
        let place = path ?? "\(first.key.name) on another node"
        throw APIError(
            .fromFile,
            "\(wanted.domain) has the key file \(place); nothing changed. Change or delete the "
                + "file, or hand its key over to the commands with posthouse config adopt")
    }

    // MARK: Adoption.

    package func adoptable(again: Bool) async throws -> ConfigChangeDocument.Adopted {
        let keys = try await self.adoptableKeys(again: again).flatMap(\.keys)
        var list = ConfigChangeDocument.Adopted()
        list.kind = AdoptedObject.Kind.domain.rawValue
        list.count = keys.count
        list.names = keys.prefix(Self.adoptedNamesMax).map { "\($0.name)" }
        return list
    }

    /// - Parameter again: also restore lost private keys from this node's adopted files.
    package func adopt(again: Bool) async throws {
        let domains = try await self.adoptableKeys(again: again)
        let files = await self.keysOfFiles(of: nil).own
        for slice in domains.slices(of: Self.adoptionsPerBatch) {
            var batch = TableBatch()
            for (name, keys) in slice {
                for key in keys { batch.put(key.adoptionRecord) }
                let rowKey = SigningDomain.key(name)
                guard let found = try await self.node.tables.row(SigningDomain.self, rowKey) else {
                    continue
                }
                var row = found.row
                let secrets = (files[name] ?? []).compactMap { $0.content?.key }
                try await self.mendLostKeys(of: &row, with: secrets)
                // From now on, the newest confirmed key retires the older ones.
                row.learn([:], at: SystemClock.wallTime())
                if row != found.row { batch.put(row, if: .version(found.version)) }
            }
            try await self.node.tables.commit(batch)
        }
        await self.node.waitUntilPeersApply()
    }

    private func adoptableKeys(again: Bool) async throws -> [(domain: String, keys: [KnownKey])] {
        if let fault = await self.input?.files.faults.first {
            throw NodeError.conflict("\(fault); fix or delete it, and run the command again")
        }
        let files = await self.keysOfFiles(of: nil)
        let rows = await self.stored().domains.all(prefix: RowKey(""))
        return rows.compactMap { row in
            let present = row.keys.compactMap { $0.known(in: row.name) }
            let keys = files[row.name].filter { file in
                file.origin == .file
                    || (again && file.origin == .adopted && present.contains(file.key))
            }
            return keys.isEmpty ? nil : (row.name, keys.map(\.key))
        }
    }
}

extension DomainService: KeyFileSet {
    package func scanKeyFiles(_ pattern: KeyPattern) async { await self.input?.scan(pattern) }

    package func compareKeyFiles() async throws -> KeyFileComparison {
        try await self.input?.compare() ?? KeyFileComparison()
    }

    package func storeKeyFiles(if conditions: TableBatch) async throws {
        try await self.input?.store(if: conditions)
    }

    package func expectKeyFiles(_ isExpected: Bool) async { await self.input?.expect(isExpected) }
}
