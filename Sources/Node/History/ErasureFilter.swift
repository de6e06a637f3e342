// ErasureFilter.swift - takes erased addresses out of a block of events.
//
// Gives     for a recipient's event, an empty record in the same place, since cursors count the
//           events of an entry. A sender's events are the recipients' too: they lose what the
//           sender has written.

package import MailQueue
import Primitives

extension Person {
    /// See `HistoryErasure.searchKey`. The index folds only ASCII, and ORCPT may have U-labels.
    package var searchKey: UInt32? {
        self.isASCII && !self.address.contains("xn--")
            ? UInt32(SearchKey.of(self.address) >> 32) : nil
    }
}

struct ErasureFilter {
    /// The keys of all blocks that may change; nil if any may.
    let searchKeys: [UInt64]?
    private let addressKeys: Set<AddressKey>
    private let byHash: [UInt64: [HistoryErasure]]

    init(_ erasures: [HistoryErasure]) {
        let keys = erasures.compactMap { $0.searchKey.map { UInt64($0) << 32 } }
        self.searchKeys = keys.count == erasures.count ? keys : nil
        self.addressKeys = Set(erasures.map(\.addressKey))
        self.byHash = Dictionary(grouping: erasures, by: \.hash)
    }

    /// - Parameter isFormer: the block is from before a recovery, so it precedes every erasure.
    func entries(of block: Block, isFormer: Bool) throws(CodecError) -> [UInt8] {
        var entries = EntryReader(block.entries)
        var out = ByteWriter(capacity: block.entries.count)
        while let entry = try entries.next() {
            var reader = ByteReader(Array(block.entries[entry.records]))
            var messages: [Message] = []
            while reader.remaining > 0 {
                let kind = try reader.u8()
                if kind == EventRecord.message {
                    messages.append(try Message(from: &reader))
                    continue
                }
                guard !messages.isEmpty else { throw .unknown("event without a message") }
                messages[messages.count - 1].records.append(
                    Record(kind: kind, address: try reader.blob(), details: try reader.blob()))
            }
            var records = ByteWriter()
            for message in messages {
                try self.filtered(message, at: isFormer ? 0 : entry.index).encode(into: &records)
            }
            out.bytes += block.entries[entry.whole.lowerBound..<entry.node.upperBound]
            out.blob(records.bytes)
        }
        return out.bytes
    }

    private func filtered(_ old: Message, at index: UInt64) throws(CodecError) -> Message {
        var reader = ByteReader(old.details)
        let details = try MessageDetails(from: &reader)
        func isErased(_ bytes: some Collection<UInt8>) -> Bool {
            self.covers(String(decoding: bytes, as: UTF8.self), details.account.name, at: index)
        }
        var new = old
        new.records = []
        var gone: Set<[UInt8]> = []
        for record in old.records {
            let original = new.records.last.flatMap { $0.kind == EventRecord.original ? $0 : nil }
            guard record.isEvent, isErased(record.address) || isErased(original?.address ?? [])
            else {
                new.records.append(record)
                continue
            }
            if original != nil { new.records.removeLast() }
            gone.insert(record.address)
            // Readers take the recipient's number from the details before they know the kind.
            new.records.append(Record(kind: EventRecord.erased, address: [], details: [0]))
        }
        if !new.records.contains(where: \.isEvent) {
            return Message(id: old.id, records: new.records)
        }
        // The recipients of one transaction share its last reply, which may name any of them.
        for address in gone.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            let person = Person(String(decoding: address, as: UTF8.self), account: nil)
            for index in new.records.indices where new.records[index].isEvent {
                new.records[index].details = person.masked(new.records[index].details)
            }
        }
        let isSender = isErased(old.sender) || isErased((details.givenSender ?? "").utf8)
        guard isSender || isErased((details.author ?? "").utf8) else { return new }
        new.details = details.withoutSender.bytesOfRecord
        if isSender { new.sender = Array(Person.placeholder.utf8) }
        return new
    }

    private func covers(_ address: String, _ account: String, at index: UInt64) -> Bool {
        guard !address.isEmpty else { return false }
        return self.addressKeys.contains { key in
            self.byHash[key.hash(of: address), default: []].contains {
                index <= $0.index && ($0.account.isEmpty || $0.account == account.lowercased())
            }
        }
    }
}

private struct Record {
    var kind: UInt8
    var address: [UInt8]
    var details: [UInt8]

    var isEvent: Bool { self.kind < EventRecord.erased }
}

/// A message record, and the records up to the next one.
private struct Message {
    var id: QueueID
    var messageID: [UInt8] = []
    var sender: [UInt8] = []
    var details: [UInt8] = []
    var records: [Record] = []

    func encode(into writer: inout ByteWriter) {
        writer.u8(EventRecord.message)
        self.id.encode(into: &writer)
        for part in [self.messageID, self.sender, self.details] { writer.blob(part) }
        for record in self.records {
            writer.u8(record.kind)
            writer.blob(record.address)
            writer.blob(record.details)
        }
    }
}

extension Message {
    init(from reader: inout ByteReader) throws(CodecError) {
        self.init(
            id: try QueueID(from: &reader), messageID: try reader.blob(), sender: try reader.blob(),
            details: try reader.blob())
    }
}
