// ThrottleRecord.swift - what all nodes obey at one provider from one source.
//
// The command `setThrottle` carries a whole record, and Charges' `ThrottleTable` stores it.

package import Primitives
package import SMTP
import Tables

/// A key identifies one provider together with one source address or one sender domain.
package struct ThrottleKey: Hashable, Sendable {
    fileprivate static let senderMark = "from:"
    fileprivate static let nodeMark = "node "

    package var provider: String
    /// The source is a pool's address or a node's public address. It is empty for the limits that
    /// several addresses share. A stored block may also have the source "IPv4", "IPv6", a node, or
    /// the node's `delivery.source`.
    package var source: String

    package init(provider: String, source: String) {
        self.provider = provider
        self.source = source
    }

    /// - Parameters:
    ///   - isSigner: the key covers the mail that the domain signs, whatever its envelope.
    ///   - client: the key covers only the mail of this `Attribute.client`.
    package init(
        provider: String, senderDomain: String, isSigner: Bool = false, client: String? = nil
    ) {
        let qualifiers = (isSigner ? " dkim" : "") + (client.map { " client \($0)" } ?? "")
        self.init(provider: provider, source: Self.senderMark + senderDomain + qualifiers)
    }

    /// Returns the source that stands for the IPv4 address of a node without a configured address.
    package static func source(ofNode name: String) -> String { Self.nodeMark + name }

    package var isOfNode: Bool { self.source.hasPrefix(Self.nodeMark) }

    package var senderDomain: Substring? {
        guard self.source.hasPrefix(Self.senderMark) else { return nil }
        return self.source.dropFirst(Self.senderMark.count).prefix { $0 != " " }
    }
}

package struct ThrottleRecord: Hashable, Sendable {
    package static let stateBytesMax = 2048
    /// A warm-up's record is kept this much longer than the limits in it are valid.
    package static let lastingMemory = Duration.seconds(10 * 365 * 86_400)

    package var key: ThrottleKey
    /// The version is the log index of the last change, or 0 if the table has no such record.
    package var version: UInt64 = 0
    package var pausedUntil = QueueTime.zero
    /// Pauses have followed each other without a success since this time, unless it is zero.
    package var stoppedSince = QueueTime.zero
    /// During a warm-up, sending stops until `allowanceUntil` once `sent` reaches this number.
    package var allowance: UInt64 = 0
    package var allowanceUntil = QueueTime.zero
    package var forgetAt = QueueTime.zero
    /// This reply has caused the pause.
    package var reason: Reply?
    package var state: [UInt8] = []
    /// The table has counted these transactions since it first stored the record.
    package var sent: UInt64 = 0
    package var deferred: UInt64 = 0

    package init(_ key: ThrottleKey) { self.key = key }

    /// No record is lasting below feature level 6.
    package func isLasting(at now: QueueTime) -> Bool {
        self.forgetAt > now + Self.lastingMemory / 2
    }

    /// Returns whether the record's limits and refusals are recent enough to be valid.
    package func isCurrent(at now: QueueTime) -> Bool {
        self.forgetAt > now + (self.isLasting(at: now) ? Self.lastingMemory : .zero)
    }

    /// Returns the time until which no message may be sent, or nil if a message may be sent now.
    package func stop(at now: QueueTime) -> QueueTime? {
        let until = max(self.pausedUntil, self.sent >= self.allowance ? self.allowanceUntil : .zero)
        return until > now ? until : nil
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(self.key.provider)
        writer.string(self.key.source)
        for number in [self.version, self.allowance, self.sent, self.deferred] {
            writer.varint(number)
        }
        for time in [self.pausedUntil, self.stoppedSince, self.allowanceUntil, self.forgetAt] {
            writer.time(time)
        }
        writer.optional(self.reason)
        writer.blob(self.state)
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        let provider = try reader.string()
        self.key = ThrottleKey(provider: provider, source: try reader.string())
        self.version = try reader.varint()
        self.allowance = try reader.varint()
        self.sent = try reader.varint()
        self.deferred = try reader.varint()
        self.pausedUntil = try reader.unboundedTime()
        self.stoppedSince = try reader.unboundedTime()
        self.allowanceUntil = try reader.unboundedTime()
        self.forgetAt = try reader.unboundedTime()
        self.reason = try reader.optional(Reply.self)
        self.state = try reader.blob(atMost: Self.stateBytesMax)
    }
}

/// The records of one provider are sorted by source. With a pool, a provider may have a thousand
/// records.
extension [ThrottleRecord] {
    package subscript(source source: String) -> ThrottleRecord? {
        self.position(of: source).map { self[$0] }
    }

    package var hasSenderDomains: Bool {
        self.dropFirst(self.rowIndex(for: ThrottleKey.senderMark)).first?.key.senderDomain != nil
    }

    package var hasNodes: Bool {
        self.dropFirst(self.rowIndex(for: ThrottleKey.nodeMark)).first?.key.isOfNode == true
    }

    package func position(of source: String) -> Int? {
        let index = self.rowIndex(for: source)
        return index < self.count && self[index].key.source == source ? index : nil
    }

    /// Returns the index of the first record whose source is not below this one.
    package func rowIndex(for source: String) -> Int {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].key.source < source { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
