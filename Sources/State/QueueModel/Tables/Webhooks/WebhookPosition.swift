// WebhookPosition.swift - the table of the positions of each `[[webhook]]` that has no row.
//
// A `[[webhook]]` has no row after its removal, and in the data of release 0.6.0.
//
// Order     a position only moves forward, so a former leader's late command does no harm.

import Primitives
package import Tables

/// A place in the stream of events. It is the same on all nodes.
package struct EventPosition: Hashable, Comparable, Sendable {
    /// The events of the log entries up to this index lie before the position.
    package var index: UInt64
    /// So do this many events of the next entry.
    package var skipped: Int

    package init(index: UInt64, skipped: Int = 0) {
        self.index = index
        self.skipped = skipped
    }

    package static func < (a: Self, b: Self) -> Bool { (a.index, a.skipped) < (b.index, b.skipped) }
}

package struct WebhookPosition: Hashable, Sendable {
    package var name: String
    package var position: EventPosition

    package init(name: String, position: EventPosition) {
        self.name = name
        self.position = position
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(self.name)
        writer.varint(self.position.index)
        writer.varint(self.position.skipped)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.name = try reader.string(atMost: 255)
        self.position = EventPosition(
            index: try reader.varint(), skipped: try reader.count(atMost: Int(UInt32.max)))
    }
}

struct WebhookRow: TableRow {
    /// Positions refer to this cluster's log, so they mean nothing after a restore.
    static let table = Table(
        id: 6, name: "webhook positions", level: FeatureLevel.tables, rowsMax: 65_536,
        kind: .resident(bytesMax: 32 << 20), expires: true, backup: .omitted)
    /// A position that has not moved for this long is forgotten.
    static let lifetime = Duration.seconds(30 * 86_400)

    var webhook: WebhookPosition
    var movedAt = QueueTime.zero

    var key: RowKey { RowKey(self.webhook.name) }
    var expiry: QueueTime? { self.movedAt + Self.lifetime }

    func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        if let old, self.webhook.position < old.webhook.position { return nil }
        return Self(webhook: self.webhook, movedAt: entry.time)
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.webhook.position.index)
        writer.varint(self.webhook.position.skipped)
        writer.time(self.movedAt)
    }
}

extension WebhookRow {
    init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let position = EventPosition(
            index: try reader.varint(), skipped: try reader.count(atMost: Int(UInt32.max)))
        self.webhook = WebhookPosition(name: try key.text(), position: position)
        self.movedAt = try reader.time()
    }
}

extension ClusterRecords {
    package func position(ofWebhook name: String) -> EventPosition? {
        guard self.usesTables else { return self.legacy.webhooks[name] }
        return self.row(WebhookRow.self, RowKey(name))?.webhook.position
    }
}

extension TableBatch {
    package mutating func move(_ webhook: WebhookPosition) {
        self.put(WebhookRow(webhook: webhook))
    }

    package mutating func deletePosition(ofWebhook name: String) {
        self.delete(WebhookRow.self, RowKey(name))
    }
}
