// UnsealedKeyCache.swift - the cluster's private keys that this node has signed with lately.
//
// Why       to unseal and parse a key costs more than a signature.
// Limits    two generations; a key that goes unused for a whole one is dropped.

import OpenSSL
import Primitives
import Synchronization

final class UnsealedKeyCache: Sendable {
    enum Limit {
        /// One generation holds this many keys.
        static let keys = 16_384
        static let age = Duration.seconds(3600)
    }

    private struct Generations {
        /// By fingerprint.
        var young: [[UInt8]: SigningKey] = [:]
        var old: [[UInt8]: SigningKey] = [:]
        var start = Instant.zero
    }

    private let generations = Mutex(Generations())

    subscript(fingerprint: [UInt8]) -> SigningKey? {
        let (young, old) = self.generations.withLock {
            ($0.young[fingerprint], $0.old[fingerprint])
        }
        if young == nil, let old { self.keep(old, as: fingerprint) }
        return young ?? old
    }

    func keep(_ key: SigningKey, as fingerprint: [UInt8]) {
        self.advance { generations in
            generations.young[fingerprint] = key
            return generations.young.count >= Limit.keys
        }
    }

    func expire(at now: Instant) {
        self.advance { generations in
            guard now - generations.start >= Limit.age else { return false }
            generations.start = now
            return true
        }
    }

    private func advance(if isDue: (inout Generations) -> Bool) {
        // The dropped keys are freed after the lock is given up.
        _ = self.generations.withLock { generations -> [[UInt8]: SigningKey] in
            guard isDue(&generations) else { return [:] }
            defer { (generations.old, generations.young) = (generations.young, [:]) }
            return generations.old
        }
    }
}
