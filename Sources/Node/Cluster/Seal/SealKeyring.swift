// SealKeyring.swift - holds the data keys, which encrypt and decrypt the cluster's secrets.
//
// Operators must be able to replace the cluster's master key, the "seal key", without encrypting
// every secret again. So the seal key encrypts only a list of data keys, which is stored in one
// replicated row. This type is the decrypted form of that row. It encrypts ("seals") a secret with
// the newest data key, and stores that key's id with the result. Both levels use AES-256-GCM.
//
// Replacing the seal key adds a data key, and encrypts the whole list with the new seal key. For
// example, a password is sealed with data key 1, and the seal key is then replaced. The password's
// row is unchanged and still readable. Later secrets use data key 2, which the old seal key cannot
// decrypt. A replacement drops no data key, since a node may be about to store a secret under any
// of them.
//
// A secret's table and row key are its associated data, so the ciphertext cannot be decrypted if it
// is copied to another row.
//
// See       Docs/Internals/Secrets.md#sealing; SealKeyringTests.

import OpenSSL
import Primitives
package import QueueModel
package import Tables

package enum SealError: Error, Equatable, Sendable {
    /// This node lacks the seal key, and is asking its peers. Try again after `onChange`.
    case noKeyYet
    /// No key of this cluster will ever decrypt the secret. The operator must supply it again.
    case lost
}

package struct SealKeyring: Sendable {
    let row: SealKeyringRow
    /// The data keys are indexed by id. The dictionary is never iterated.
    private var dataKeys: [UInt64: [UInt8]] = [:]

    /// Decrypts the row. Returns nil unless `keys` contains the row's seal key.
    package init?(_ row: SealKeyringRow, keys: [SealKey]) {
        guard let key = keys.last(where: { $0.id == row.current.sealKey }),
            let all = AEAD.open(
                row.wrapped, key: key.wrappingKey, context: Self.context(row.generations)),
            all.count == row.generations.count * AEAD.keyBytes
        else { return nil }
        self.row = row
        for (index, generation) in row.generations.enumerated() {
            self.dataKeys[generation.dataKey] = Array(
                all[(index * AEAD.keyBytes)...].prefix(AEAD.keyBytes))
        }
    }

    /// Creates a keyring with the data keys of `old` and a new one, all encrypted with `key`.
    init(after old: SealKeyring?, key: SealKey, now: WallTime) {
        let new = SealKeyringRow.Generation(
            sealKey: key.id, dataKey: Secrets.randomWord(), since: now)
        let generations = (old?.row.generations ?? []) + [new]
        var dataKeys = old?.dataKeys ?? [:]
        dataKeys[new.dataKey] = Secrets.randomBytes(AEAD.keyBytes)
        let all = generations.flatMap { dataKeys[$0.dataKey] ?? [] }
        self.dataKeys = dataKeys
        self.row = SealKeyringRow(
            generations: generations,
            wrapped: AEAD.seal(all, key: key.wrappingKey, context: Self.context(generations)))
    }

    package func seal(_ secret: [UInt8], for table: Table, _ key: RowKey) -> Sealed {
        let id = self.row.current.dataKey
        guard let dataKey = self.dataKeys[id] else { unreachable("a keyring has its newest key") }
        return Sealed(
            dataKey: id, bytes: AEAD.seal(secret, key: dataKey, context: [table.id] + key.bytes))
    }

    package func open(_ sealed: Sealed, for table: Table, _ key: RowKey) throws(SealError)
        -> [UInt8]
    {
        guard let dataKey = self.dataKeys[sealed.dataKey],
            let secret = AEAD.open(sealed.bytes, key: dataKey, context: [table.id] + key.bytes)
        else { throw .lost }
        return secret
    }

    /// Names a secret without revealing it. The name changes with the newest data key.
    package func digest(of secret: [UInt8]) -> [UInt8] {
        guard let dataKey = self.dataKeys[self.row.current.dataKey] else {
            unreachable("a keyring has its newest key")
        }
        // Derived, so that no key serves two algorithms.
        let key = HMACSHA256.authenticate(Array("posthouse data key digest".utf8), key: dataKey)
        return HMACSHA256.authenticate(secret, key: key.bytes).bytes
    }

    func has(dataKey: UInt64) -> Bool { self.dataKeys[dataKey] != nil }

    private static func context(_ generations: [SealKeyringRow.Generation]) -> [UInt8] {
        var writer = ByteWriter()
        for generation in generations { writer.u64(generation.dataKey) }
        return writer.bytes
    }
}
