// SealKeyring.swift - the data keys in memory: seals and opens secrets, and makes the next row.
//
// Gives     a sealed secret that opens only for the table and the key that it was sealed for.
// See       Docs/Internals/Secrets.md; SealKeyringTests.

package import MailQueue
import OpenSSL
import Primitives
package import Tables

package enum SealError: Error, Equatable, Sendable {
    /// This node lacks the seal key, and is asking its peers. Try again after `onChange`.
    case noKeyYet
    /// No key of this cluster opens it, now or later. The secret must be given again.
    case lost
}

package struct SealKeyring: Sendable {
    let row: SealKeyringRow
    /// By id. Never iterated.
    private var dataKeys: [UInt64: [UInt8]] = [:]

    /// Nil unless `keys` has the row's seal key.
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

    /// A new data key, and all of `old`, wrapped by `key`.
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

    func has(dataKey: UInt64) -> Bool { self.dataKeys[dataKey] != nil }

    private static func context(_ generations: [SealKeyringRow.Generation]) -> [UInt8] {
        var writer = ByteWriter()
        for generation in generations { writer.u64(generation.dataKey) }
        return writer.bytes
    }
}
