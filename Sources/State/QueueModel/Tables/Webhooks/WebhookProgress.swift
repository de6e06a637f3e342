// WebhookProgress.swift - how far the webhooks have come.
//
// Rule      one watermark stands for all webhooks that keep up. Only the others have a position.
// Order     the leader writes both tables, each batch only if the watermark is unchanged.
// See       Docs/Internals/History.md#webhooks.

package import Primitives
package import Tables

/// Every webhook without a position of its own has had all its events up to here.
package struct WebhookWatermark: TableRow {
    /// Positions refer to this cluster's log, so they mean nothing after a restore.
    package static let table = Table(
        id: 42, name: "webhook marks", level: FeatureLevel.accountWebhooks, rowsMax: 1000,
        kind: .resident(bytesMax: 1 << 20), backup: .omitted)
    package static let key = RowKey(number: 0)

    package let key: RowKey
    package var position: EventPosition
    /// Random for each batch, so that its writer knows whether another has followed.
    package var stamp: UInt64

    package init(position: EventPosition, stamp: UInt64, key: RowKey = Self.key) {
        (self.key, self.position, self.stamp) = (key, position, stamp)
    }

    package func encode(into writer: inout ByteWriter) {
        self.position.encode(into: &writer)
        writer.u64(self.stamp)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.key = RowKey(number: try key.number())
        (self.position, self.stamp) = (try EventPosition(from: &reader), try reader.u64())
    }
}

package struct WebhookProgress: TableRow {
    package static let table = Table(
        id: 41, name: "webhook states", level: FeatureLevel.accountWebhooks,
        rowsMax: 2 * AccountWebhook.table.rowsMax, kind: .resident(bytesMax: 256 << 20),
        backup: .omitted)
    package static let failureBytesMax = 300

    /// That of the webhook.
    package let key: RowKey
    /// The row counts only while the webhook has this epoch.
    package let epoch: UInt64
    /// Nil: the webhook is at the watermark.
    package var position: EventPosition?
    /// The time of the oldest event that is not confirmed.
    package var waitingSince: WallTime?
    package var failingSince: WallTime?
    package var failure = ""
    /// Events before this time have left the history before they were sent.
    package var lostUntil: WallTime?

    package init(key: RowKey, epoch: UInt64) { (self.key, self.epoch) = (key, epoch) }

    /// It says no more than its absence does.
    package var isEmpty: Bool { self == Self(key: self.key, epoch: self.epoch) }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.epoch)
        writer.optional(self.position) { $1.encode(into: &$0) }
        for time in [self.waitingSince, self.failingSince, self.lostUntil] {
            writer.optional(time) { $0.wallTime($1) }
        }
        writer.string(self.failure)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        func time(_ reader: inout ByteReader) throws(CodecError) -> WallTime {
            try reader.wallTime()
        }
        self.key = RowKey(try key.text()) + RowKey(number: try key.number())
        self.epoch = try reader.varint()
        self.position = try reader.optional(EventPosition.init(from:))
        self.waitingSince = try reader.optional(time)
        self.failingSince = try reader.optional(time)
        self.lostUntil = try reader.optional(time)
        self.failure = try reader.string(atMost: 2 * Self.failureBytesMax)
    }
}

extension AccountWebhook {
    /// The webhook's endpoint has confirmed all its events up to here.
    package func position(_ progress: WebhookProgress?, watermark: EventPosition?) -> EventPosition
    {
        if progress?.epoch == self.epoch, let position = progress?.position { return position }
        // A watermark before the epoch was set by a leader that knew nothing of it.
        guard let watermark, watermark.index >= self.epoch else { return self.start }
        return watermark
    }
}

extension EventPosition {
    func encode(into writer: inout ByteWriter) {
        writer.varint(self.index)
        writer.varint(self.skipped)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.init(index: try reader.varint(), skipped: try reader.count(atMost: Int(UInt32.max)))
    }
}

extension ByteWriter {
    package mutating func wallTime(_ time: WallTime) {
        self.varint(UInt64(max(0, time.milliseconds)))
    }
}

extension ByteReader {
    package mutating func wallTime() throws(CodecError) -> WallTime {
        WallTime(milliseconds: Int64(try self.count(atMost: 1 << 50)))
    }
}
