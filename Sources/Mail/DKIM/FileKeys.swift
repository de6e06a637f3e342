// FileKeys.swift - the keys in the files of all nodes, by domain, for operators' requests.

package import Primitives

/// What the signer knows of key files.
package protocol KeyFileSource: Sendable {
    func fileKeys() async -> FileKeys

    /// This node's files as of the last scan, so that no other reader parses them again. Blocks.
    func scannedFiles() -> KeyFiles
}

package struct FileKeys: Sendable {
    package struct Key: Sendable {
        package let key: KnownKey
        /// Nil if only peers have it.
        package var path: String?
        package var peers: [NodeName] = []
        /// `config adopt` has moved it into the cluster, so the file does not count.
        package let isAdopted: Bool

        package init(_ key: KnownKey, isAdopted: Bool) {
            (self.key, self.isAdopted) = (key, isAdopted)
        }
    }

    /// Sorted.
    package let domains: [String]
    private let keys: [String: [Key]]

    package init(_ keys: [Key] = []) {
        self.keys = Dictionary(grouping: keys, by: \.key.name.domain)
        self.domains = self.keys.keys.sorted()
    }

    package subscript(domain: String) -> [Key] {
        (self.keys[domain] ?? []).sorted { $0.key.adoptedName < $1.key.adoptedName }
    }
}

extension KnownKey {
    /// The name of its `AdoptedObject`. Another key under the same selector is another object.
    package var adoptedName: String {
        "\(self.name)#\(Base64.text(Array(self.fingerprint.prefix(12))))"
    }
}
