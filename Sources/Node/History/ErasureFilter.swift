// ErasureFilter.swift - takes erased addresses out of a block of events.
//
// Gives     for a recipient's event, an empty record in the same place, since cursors count the
//           events of an entry. A sender's events are the recipients' too: they lose what the
//           sender has written. So do the operator's copies, if no other recipient is left. In all
//           other events of the message, its reports and its resends, the address is masked.

import Primitives
package import QueueModel
import SMTP

extension Person {
    /// See `HistoryErasure.searchKey`. The index folds only ASCII, and ORCPT may have U-labels.
    package var searchKey: UInt32? {
        self.isASCII && !self.address.contains("xn--")
            ? UInt32(SearchKey.of(self.address) >> 32) : nil
    }
}

struct ErasureFilter {
    /// Each goes through all segments. Only a person's own events lead to the related ones, so
    /// they go last, and a crash loses no lead.
    enum Stage { case finding, related, own }

    /// What all events of a message lose.
    private struct Loss {
        var addresses: Set<String> = []
        var includesDetails = false

        mutating func add(_ other: Loss) {
            self.addresses.formUnion(other.addresses)
            if other.includesDetails { self.includesDetails = true }
        }
    }

    /// Bounds the memory for an address with very much mail.
    private static let relatedMax = 200_000
    /// With more, it is cheaper to read all blocks.
    private static let lookupsMax = 10_000

    private(set) var stage = Stage.finding
    private let ownKeys: [UInt64]?
    private let addressKeys: Set<AddressKey>
    private let byHash: [UInt64: [HistoryErasure]]
    /// The messages that the erasures list. Their events need not name the erased author.
    private let authored: Set<QueueID>
    private let copyAddresses: Set<String>
    private let accounts: HistoryErasure.AccountLookup
    private var related: [ClusterID: [QueueID: Loss]] = [:]

    init(
        _ erasures: [HistoryErasure], copyAddresses: [String],
        accounts: @escaping HistoryErasure.AccountLookup
    ) {
        self.accounts = accounts
        let keys = erasures.compactMap { $0.searchKey.map { UInt64($0) << 32 } }
        self.authored = Set(erasures.flatMap(\.messages))
        let isIndexed = keys.count == erasures.count && self.authored.count <= Self.lookupsMax
        self.ownKeys = isIndexed ? keys + self.authored.map(SearchKey.of) : nil
        self.addressKeys = Set(erasures.map(\.addressKey))
        self.byHash = Dictionary(grouping: erasures, by: \.hash)
        self.copyAddresses = Set(copyAddresses.map(Suppression.folded))
    }

    /// The keys of all blocks that this stage needs; nil if it needs all.
    func searchKeys(in cluster: ClusterID) -> [UInt64]? {
        guard self.stage == .related else { return self.ownKeys }
        let ids = self.related[cluster, default: [:]].keys
        // The second key finds resends.
        return ids.count > Self.lookupsMax
            ? nil : ids.flatMap { [SearchKey.of($0), SearchKey.of($0.text)] }
    }

    /// Returns false after the last stage.
    mutating func advance() -> Bool {
        guard self.stage != .own else { return false }
        self.stage = self.stage == .finding && !self.related.isEmpty ? .related : .own
        return true
    }

    /// Notes the messages that may have events which the person's key does not find.
    mutating func find(in block: Block, of cluster: ClusterID, isFormer: Bool) throws(CodecError) {
        _ = try Self.map(block) { old, index throws(CodecError) in
            let (new, loss) = try self.withoutOwn(old, at: isFormer ? 0 : index)
            guard !loss.addresses.isEmpty else { return old }
            if new.records != old.records, try old.readDetails().recipients != 1 {
                self.note(loss, for: old.id, of: cluster)
            }
            for record in old.records where record.isEvent {
                guard let other = QueueID(text: record.event?.related ?? "") else { continue }
                self.note(Loss(addresses: loss.addresses), for: other, of: cluster)
            }
            return old
        }
    }

    private mutating func note(_ loss: Loss, for id: QueueID, of cluster: ClusterID) {
        guard self.related[cluster]?.count ?? 0 < Self.relatedMax else { return }
        self.related[cluster, default: [:]][id, default: Loss()].add(loss)
    }

    /// - Parameter isFormer: the block is from before a recovery, so it precedes every erasure.
    func entries(in block: Block, of cluster: ClusterID, isFormer: Bool) throws(CodecError)
        -> [UInt8]
    {
        try Self.map(block) { old, index throws(CodecError) in
            var (new, loss) = try self.withoutOwn(old, at: isFormer ? 0 : index)
            guard self.stage == .own || loss.addresses.isEmpty else { return old }
            guard new.records.contains(where: \.isEvent) else {
                return Message(id: old.id, records: new.records)
            }
            let details = try old.readDetails()
            for case let id? in [old.id, QueueID(text: details.resendOf ?? "")] {
                loss.add(self.related[cluster]?[id] ?? Loss())
            }
            // A recorded Reply-To decides by itself, since an id may be that of a former cluster.
            if !isFormer, !details.furtherFacts.has(.replyTo), self.authored.contains(old.id) {
                loss.includesDetails = true
            }
            if loss.includesDetails { new.details = details.withoutSender.bytesOfRecord }
            for address in loss.addresses.sorted() { try new.mask(Person(address, account: nil)) }
            return new
        }
    }

    /// - Parameter change: also gets the index of the message's entry.
    private static func map(
        _ block: Block, _ change: (Message, UInt64) throws(CodecError) -> Message
    ) throws(CodecError) -> [UInt8] {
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
                try change(message, entry.index).encode(into: &records)
            }
            out.bytes += block.entries[entry.whole.lowerBound..<entry.node.upperBound]
            out.blob(records.bytes)
        }
        return out.bytes
    }

    /// Takes out the erased recipients and the erased sender.
    private func withoutOwn(_ old: Message, at index: UInt64) throws(CodecError) -> (Message, Loss)
    {
        let details = try old.readDetails()
        func isErased(_ bytes: some Collection<UInt8>, isHidden: Bool = false) -> Bool {
            let address = String(decoding: bytes, as: UTF8.self)
            return self.covers(address, details.account, at: index, isHidden: isHidden)
        }
        var new = old
        new.records = []
        var loss = Loss()
        for record in old.records {
            let original = new.records.last.flatMap { $0.kind == EventRecord.original ? $0 : nil }
            let hasRole = record.isEvent && !details.roles.bytes.isEmpty
            let role = hasRole ? details.roles[record.event?.recipient ?? 0] : .given
            let isOwn = record.isEvent && isErased(record.address, isHidden: role != .given)
            guard record.isEvent,
                isOwn || isErased(original?.address ?? [], isHidden: role == .copy)
            else {
                new.records.append(record)
                continue
            }
            if original != nil { new.records.removeLast() }
            let name = isOwn ? record.address : original?.address ?? []
            loss.addresses.insert(String(decoding: name, as: UTF8.self))
            loss.addresses.insert(String(decoding: record.address, as: UTF8.self))
            // Readers take the recipient's number from the details before they know the kind.
            new.records.append(Record(kind: EventRecord.erased, address: [], details: [0]))
        }
        // Only the entry that accepts a message is sure to have all its recipients.
        if !loss.addresses.isEmpty,
            old.records.contains(where: { $0.kind == EventKind.accepted.rawValue })
        {
            loss.includesDetails = new.records.allSatisfy {
                !$0.isEvent || self.isCopy($0, details)
            }
        }
        let sender = String(decoding: old.sender, as: UTF8.self)
        for case let name? in [sender, details.givenSender, details.author]
        where isErased(name.utf8) {
            loss.add(Loss(addresses: [name], includesDetails: true))
            if name == sender || name == details.givenSender {
                new.sender = Array(Person.placeholder.utf8)
            }
        }
        for name in details.replyTo
        where self.covers(name, details.account, at: index, inReplyToOf: old.id) {
            loss.add(Loss(addresses: [name], includesDetails: true))
        }
        return (new, loss)
    }

    /// Only the events of a customer always say so themselves.
    private func isCopy(_ record: Record, _ details: MessageDetails) -> Bool {
        if details.account.isCustomer {
            return details.roles[record.event?.recipient ?? 0] == .copy
        }
        let address = String(decoding: record.address, as: UTF8.self)
        return self.copyAddresses.contains(Suppression.folded(address))
    }

    /// - Parameter id: the message, if the address stands in its Reply-To.
    /// - Parameter isHidden: the operator has added the address, so no customer can erase it.
    private func covers(
        _ address: String, _ account: AccountID, at index: UInt64, inReplyToOf id: QueueID? = nil,
        isHidden: Bool = false
    ) -> Bool {
        guard !address.isEmpty else { return false }
        return self.addressKeys.contains { key in
            self.byHash[key.hash(of: address), default: []].contains { row in
                guard index <= row.index else { return false }
                if let scope = row.scope(in: self.accounts) {
                    guard !isHidden, scope.includes(account) else { return false }
                } else if !row.account.isEmpty, row.account != account.name.lowercased() {
                    return false
                }
                guard let id else { return !row.isOnlyMessages }
                return row.includesReplyTo || row.messages.contains(id)
            }
        }
    }
}

private struct Record: Equatable {
    var kind: UInt8
    var address: [UInt8]
    var details: [UInt8]

    var isEvent: Bool { self.kind < EventRecord.erased }

    var event: EventDetails? {
        var reader = ByteReader(self.details)
        return try? EventDetails(from: &reader)  // `try?`: damaged details must not stop erasing
    }
}

/// A message record, and the records up to the next one.
private struct Message {
    var id: QueueID
    var messageID: [UInt8] = []
    var sender: [UInt8] = []
    var details: [UInt8] = []
    var records: [Record] = []

    func readDetails() throws(CodecError) -> MessageDetails {
        var reader = ByteReader(self.details)
        return try MessageDetails(from: &reader)
    }

    mutating func mask(_ person: Person) throws(CodecError) {
        func masked(address: [UInt8]) -> [UInt8] {
            Array(person.masked(address: String(decoding: address, as: UTF8.self)).utf8)
        }
        let old = try self.readDetails()
        let new = old.masking(person)
        if new != old { self.details = new.bytesOfRecord }
        self.messageID = person.masked(self.messageID)
        self.sender = masked(address: self.sender)
        for (index, record) in self.records.enumerated() {
            if old.isReport { self.records[index].address = masked(address: record.address) }
            if record.isEvent { self.records[index].details = person.masked(record.details) }
        }
    }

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
