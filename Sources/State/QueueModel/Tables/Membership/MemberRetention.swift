// MemberRetention.swift - the table of the members' host names, and of the limits of kept content.
//
// Why       a host name must be known while its node is down, and a limit must outlast its removal
//           from the settings. Each node writes its row.
// Format    key: the node's name. Value: varint version and the host name; then for each setting
//           its name, its account, u8 source (255 for an inherited limit) and varint amount. Unless
//           the limit is inherited, u8 unit and an unused varint follow.
// Never     read by `apply`.
// See       Cluster's RetentionRecorder; Docs/Internals/Storage.md#which-limits-delete.

package import Primitives
package import Tables

package struct MemberRetention: TableRow {
    package static let table = Table(
        id: 150, name: "member retention", level: FeatureLevel.memberRetention, rowsMax: 4096,
        kind: .resident(bytesMax: 32 << 20), backup: .omitted)

    package struct Setting: Hashable, Comparable, Sendable {
        /// The key with its table, such as `history.keep_content`.
        package let name: String
        /// The name of the `[[account]]` that has the key; empty for other tables.
        package let account: String

        package init(_ name: String, of account: String = "") {
            self.name = name
            self.account = account
        }

        package static func < (a: Self, b: Self) -> Bool {
            (a.account, a.name) < (b.account, b.name)
        }
    }

    package struct Value: Equatable, Sendable {
        /// Raw values are stored.
        package enum Unit: UInt8, Sendable { case milliseconds, bytes }

        /// Raw values are stored. Every stated value is `file`; only 0.6.0 writes `cluster`.
        package enum Source: UInt8, Sendable { case file, cluster, preset }

        package let amount: Int
        package let unit: Unit
        package let source: Source

        package init(_ amount: Int, _ unit: Unit, from source: Source) {
            self.amount = amount
            self.unit = unit
            self.source = source
        }
    }

    private static let inheritedMark: UInt8 = 255

    package let node: NodeName
    /// The version of the cluster's settings with which the node runs; 0 without one.
    package var version: UInt64 = 0
    package var hostname = ""
    /// Never iterated in its own order.
    package var values: [Setting: Value] = [:]
    /// The limits of kept content, in milliseconds or bytes, that the settings have stated
    /// last, and no longer state. Never iterated in its own order.
    package var inherited: [Setting: Int] = [:]

    package init(node: NodeName) { self.node = node }

    package var key: RowKey { RowKey(self.node) }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.version)
        writer.string(self.hostname)
        for (setting, value) in self.values.sorted(by: { $0.key < $1.key }) {
            writer.string(setting.name)
            writer.string(setting.account)
            writer.u8(value.source.rawValue)
            writer.varint(value.amount)
            writer.u8(value.unit.rawValue)
            writer.varint(0)
        }
        for (setting, amount) in self.inherited.sorted(by: { $0.key < $1.key }) {
            writer.string(setting.name)
            writer.string(setting.account)
            writer.u8(Self.inheritedMark)
            writer.varint(amount)
        }
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.init(node: try key.text())
        self.version = try reader.varint()
        self.hostname = try reader.string()
        while reader.remaining > 0 {
            let setting = Setting(try reader.string(), of: try reader.string())
            let mark = try reader.u8()
            let amount = try reader.count(atMost: 1 << 60)
            if mark == Self.inheritedMark {
                self.inherited[setting] = amount
                continue
            }
            guard let source = Value.Source(rawValue: mark) else { throw .unknown("source") }
            let unit: Value.Unit = try reader.tag("unit")
            _ = try reader.count(atMost: 1 << 60)
            self.values[setting] = Value(amount, unit, from: source)
        }
    }
}
