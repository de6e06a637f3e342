// MemberKey.swift - the table of the public keys with which machines may be members.
//
// Why       every member can read the authority's key, so a certificate alone proves nothing about
//           a machine that was once a member.
// See       Roster (the rules); Docs/Internals/Authority.md.

package import Primitives
package import Tables

package struct MemberKey: TableRow {
    /// Backups have it, so that the nodes of a restored cluster can return with empty disks.
    package static let table = Table(
        id: 14, name: "member keys", level: FeatureLevel.sharedAuthority, rowsMax: 4096,
        kind: .resident(bytesMax: 2 << 20), backup: .included)

    /// A secret that the node gives to all members. With it, one that has joined during the node's
    /// absence proves that it is a member.
    package struct Pass: Equatable, Sendable {
        /// The disk that has written it.
        package var disk: Incarnation
        /// The log index that the node had applied then.
        package var number: UInt64
        package var secret: [UInt8]
        /// A digest of the other members then.
        package var roster: UInt64

        package init(disk: Incarnation, number: UInt64, secret: [UInt8], roster: UInt64) {
            (self.disk, self.number, self.secret, self.roster) = (disk, number, secret, roster)
        }
    }

    package var node: NodeName
    /// SHA-256 of the public key. Empty for a member from before the table, until it writes it.
    package var fingerprint: [UInt8]
    /// If the name had been removed when this key was recorded: its last disk. That removal does
    /// not revoke this key. Else 0.
    package var afterRemovalOf = Incarnation(raw: 0)
    package var pass: Pass?

    package init(node: NodeName, fingerprint: [UInt8] = []) {
        (self.node, self.fingerprint) = (node, fingerprint)
    }

    package var key: RowKey { RowKey(self.node) }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(self.fingerprint)
        writer.u64(self.afterRemovalOf.raw)
        writer.optional(self.pass) { writer, pass in
            writer.u64(pass.disk.raw)
            writer.varint(pass.number)
            writer.blob(pass.secret)
            writer.u64(pass.roster)
        }
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.init(node: try key.text(), fingerprint: try reader.blob(atMost: 32))
        self.afterRemovalOf = Incarnation(raw: try reader.u64())
        self.pass = try reader.optional { reader throws(CodecError) in
            Pass(
                disk: Incarnation(raw: try reader.u64()), number: try reader.varint(),
                secret: try reader.blob(atMost: 32), roster: try reader.u64())
        }
    }

    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(node: "sample \(number)", fingerprint: [UInt8(generator.below(256))])
        row.pass = Pass(disk: Incarnation(raw: 1), number: 2, secret: [3], roster: generator.next())
        return row
    }
}
