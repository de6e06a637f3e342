// HistoryErasure.swift - the table that tells each node whose events to remove from its history.
//
// Why       the history is no part of the state. A node that returns by a snapshot never sees the
//           log entry, but it gets this row.
// Format    a row of level 6 ends with its additions: its place, a byte of flags (1 for
//           `includesReplyTo`, 2 for `isOnlyMessages`), and queue ids.
// Never     holds the address.

package import Primitives
package import Tables

package struct HistoryErasure: Hashable, Sendable {
    package typealias AccountLookup = @Sendable (String) -> AccountRow?

    package static let messagesMax = 1000

    /// Events up to this log index are meant, and all from before a recovery.
    package var index: UInt64 = 0
    package var madeAt = QueueTime.zero
    package let addressKey: AddressKey
    package let hash: UInt64
    /// See `Person.account`. It is empty for all mail.
    package let account: String
    /// What the history's index knows the address by. Nil: all events must be read.
    package let searchKey: UInt32?
    /// Tells apart the rows of one log entry.
    package var place = 0
    /// Whether the address counts as the author of all messages that have it in Reply-To. Only a
    /// confirmation sets this, because no count that a node has made can bound the effect.
    package var includesReplyTo = false
    /// Messages with the address in Reply-To, as whose author the address counts in any case.
    package var messages: [QueueID] = []
    /// The row only adds `messages` to an erasure. A later row covers the person's own events.
    package var isOnlyMessages = false

    package var isByCustomer: Bool { ErasingCustomer.isText(self.account) }

    /// The accounts that a customer's erasure covers, or nil for an operator's erasure.
    package func scope(in accounts: @escaping AccountLookup) -> AccountScope? {
        ErasingCustomer(text: self.account).map { AccountScope($0.holder, row: accounts) }
    }

    private var hasAdditions: Bool {
        self.place > 0 || self.includesReplyTo || self.isOnlyMessages || !self.messages.isEmpty
    }

    package init(_ person: Person, key: AddressKey, searchKey: UInt32?) {
        self.addressKey = key
        self.hash = key.hash(of: person.address)
        self.account = person.account ?? ""
        self.searchKey = searchKey
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.madeAt = try reader.time()
        self.addressKey = try AddressKey(from: &reader)
        self.hash = try reader.u64()
        self.account = try reader.string(atMost: 256)
        self.searchKey = try reader.optional { r throws(CodecError) in try r.u32() }
    }

    /// Writes what `init(from:)` reads.
    func encodeStart(into writer: inout ByteWriter) {
        writer.time(self.madeAt)
        self.addressKey.encode(into: &writer)
        writer.u64(self.hash)
        writer.string(self.account)
        writer.optional(self.searchKey) { $0.u32($1) }
    }

    func encodeAdditions(into writer: inout ByteWriter) {
        writer.varint(self.place)
        writer.u8((self.includesReplyTo ? 1 : 0) | (self.isOnlyMessages ? 2 : 0))
        writer.list(self.messages)
    }

    mutating func readAdditions(from reader: inout ByteReader) throws(CodecError) {
        self.place = try reader.count(atMost: ErasureStep.addressesMax)
        let flags = try reader.u8()
        guard flags < 4 else { throw .outOfRange("flags of an erasure") }
        self.includesReplyTo = flags & 1 != 0
        self.isOnlyMessages = flags & 2 != 0
        self.messages = try reader.list(atMost: Self.messagesMax)
    }
}

extension HistoryErasure: TableRow {
    package static let table = Table(
        id: 82, name: "erasures", level: FeatureLevel.erasure, rowsMax: 100_000,
        kind: .resident(bytesMax: 64 << 20), expires: true, backup: .omitted)

    package var key: RowKey {
        RowKey(number: self.index)
            + (self.place > 0 ? RowKey(number: UInt64(self.place)) : RowKey())
    }
    package var expiry: QueueTime? {
        self.madeAt + (self.isByCustomer ? ErasingCustomer.Limit.rowLifetime : AuditRow.lifetime)
    }
    package var evictionOrder: QueueTime? { self.madeAt }

    package func encode(into writer: inout ByteWriter) {
        self.encodeStart(into: &writer)
        if self.hasAdditions { self.encodeAdditions(into: &writer) }
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        try self.init(from: &reader)
        self.index = try key.number()
        guard reader.remaining > 0 else { return }
        try self.readAdditions(from: &reader)
        guard self.hasAdditions else { throw .outOfRange("additions of an erasure") }
    }
}
