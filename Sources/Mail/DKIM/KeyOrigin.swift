// KeyOrigin.swift - records which of the cluster's DKIM keys came from key files.
//
// A domain's row has keys from files and keys from commands, and does not say which is which. So
// each key that a file has provided also has a record in the table of adopted objects. If a command
// removes the key, the record stays, so that a file that is still there does not bring it back.
//
// Format    the record's name is "file:" and the key's `adoptedName`. Its digest is 0 while the key
//           is in use, and afterwards the wall time of the removal in milliseconds.
// See       KeySubmission.swift; Docs/Internals/Secrets.md#key-files.

package import Primitives
package import QueueModel
import Tables

package enum KeyOrigin: Equatable, Sendable {
    /// No node has submitted a file with this key.
    case unsubmitted
    case file
    /// The key was removed this many milliseconds after 1970.
    case removed(at: Int64)
    /// The key was handed over to the commands, so its files are no inputs.
    case adopted

    package var isRemoved: Bool { if case .removed = self { true } else { false } }

    /// Whether a file with this key counts. A removed key needs a file that has appeared since.
    package func admits(fileOf appeared: WallTime?) -> Bool {
        switch self {
        case .unsubmitted, .file: true
        case .removed(let time): appeared.map { $0.milliseconds >= time } == true
        case .adopted: false
        }
    }
}

extension KnownKey {
    /// Another key under the same selector has another name.
    private var adoptedName: String {
        "\(self.name)#\(Base64.text(Array(self.fingerprint.prefix(12))))"
    }

    private var fileName: String { "file:\(self.adoptedName)" }

    package var adoptionRecord: AdoptedObject {
        let digest: UInt64 = self.fingerprint.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return AdoptedObject(.domain, self.adoptedName, digest: digest)
    }

    package var fileRecord: AdoptedObject { AdoptedObject(.domain, self.fileName, digest: 0) }

    package func removalRecord(at milliseconds: Int64) -> AdoptedObject {
        AdoptedObject(.domain, self.fileName, digest: UInt64(max(1, milliseconds)))
    }

    package func origin(in stored: StoredKeys) -> KeyOrigin {
        guard stored.record(named: self.adoptedName) == nil else { return .adopted }
        guard let record = stored.record(named: self.fileName) else { return .unsubmitted }
        return record.digest == 0 ? .file : .removed(at: Int64(clamping: record.digest))
    }
}

extension StoredKeys {
    /// Returns the keys of a row that files provide.
    package func keysFromFiles(in row: SigningDomain) -> [KnownKey] {
        guard row.account.isEmpty else { return [] }
        return row.keys.compactMap { $0.known(in: row.name) }
            .filter { $0.origin(in: self) == .file }
    }

    /// Returns the operator's keys that may sign for a domain, newest first.
    ///
    /// - Parameter files: keys that are known to be in some node's files. Those that the cluster
    ///   has not stored yet are listed too, so that their mail waits instead of leaving unsigned.
    package func signingKeys(of domain: String, expecting files: [DatedKey]) -> [StoredKey] {
        let row = self[domain] ?? SigningDomain(domain)
        let stored = row.signingKeys
        if files.isEmpty, stored.count <= 1 { return stored }
        let expected = files.filter { $0.key.origin(in: self) == .unsubmitted }
        if expected.isEmpty, stored.count <= 1 { return stored }
        let submitted: [DatedKey] = row.keys.compactMap { entry in
            guard let key = entry.known(in: domain), key.origin(in: self) == .file else {
                return nil
            }
            return DatedKey(key, time: entry.created)
        }
        let fromFiles = DatedKey.newestFirst(submitted + expected).map { dated in
            var key = stored.first { $0.key == dated.key } ?? StoredKey(fileOf: dated.key)
            key.isFromFile = true
            return key
        }
        return fromFiles + stored.filter { key in !submitted.contains { $0.key == key.key } }
    }
}
