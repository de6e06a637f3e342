// SigningKeyCache.swift - caches the signing keys that have recently verified an SES request.
//
// Deriving a signing key takes one decryption and four HMACs, and a client then uses the same key
// for a whole day. The cache saves that work for the later requests.
//
// The cache needs no invalidation. An API key's id never gets another secret, and only the API
// key's row decides whether the key is still valid.

import Synchronization

package final class SigningKeyCache: Sendable {
    /// Above the number of keys that a cluster can have. A full cache is emptied.
    private static let entriesMax = 131_072

    /// By key id. One scope each, so that no client can push another's out. Never iterated.
    private let entries = Mutex([String: (scope: String, key: [UInt8])]())

    package init() {}

    package subscript(signature: SignatureV4) -> [UInt8]? {
        self.entries.withLock { $0[signature.keyID] }
            .flatMap { $0.scope == signature.scope ? $0.key : nil }
    }

    /// Call it only once the signature has been found right.
    package func keep(_ key: [UInt8], for signature: SignatureV4) {
        self.entries.withLock {
            if $0.count >= Self.entriesMax { $0.removeAll() }
            $0[signature.keyID] = (signature.scope, key)
        }
    }
}
