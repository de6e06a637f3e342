// KeyFileSet.swift - the DKIM keys of a node's files, as a part of its set of files.
//
// See       Operations' InputSubmitter, which decides; Management's KeyFileInput, which stores.

package import OpenSSL
package import Settings
package import Tables

package protocol KeyFileSet: Sendable {
    /// Reads the files that are new or have changed.
    func scanKeyFiles(_ pattern: KeyPattern) async
    /// Compares the files of the last scan with the keys that the cluster has from files.
    func compareKeyFiles() async throws -> KeyFileComparison
    /// Makes the cluster's keys match the files, in batches that each begin with `conditions`.
    func storeKeyFiles(if conditions: TableBatch) async throws
    /// Sets whether mail waits for the keys in the files that the cluster has not stored.
    func expectKeyFiles(_ isExpected: Bool) async
}

package struct KeyFileComparison: Sendable {
    /// Nodes with the same keys have the same digest.
    package var digest = SHA256.digest([UInt8]())
    /// No file has a key that counts.
    package var isEmpty = true
    /// Whether the files lack a key that the cluster has from files.
    package var removesKeys = false
    /// Whether the cluster has any key from a file.
    package var hasStoredKeys = false
    /// The keys that only the files have, and then those that only the cluster has.
    package var differing: [String] = []

    package init() {}
}
