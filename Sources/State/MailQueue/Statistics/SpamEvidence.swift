// SpamEvidence.swift - decides whether an account is at fault for its refusals as spam.
//
// A provider may call everybody's mail spam for a while, and that must pause nobody. So a refusal
// stays open until the provider accepts somebody else's mail. Another node may deliver that mail,
// and only `apply` sees the results of all nodes in one order.
//
// For example, Gmail refuses 40 recipients of shop at node a, and then accepts a message of club
// from node b. The 40 refusals are confirmed. If Gmail has refused club too in the meantime, the
// refusals of both accounts are excused. Both are then suspects for an hour, and further refusals
// of a suspect are confirmed. So two senders of spam do not excuse each other for long.
//
// A node's judge also excuses the refusals that one source address explains; see `SpamRuling`.
//
// Format    varint the number of entries, and the members of each `Entry`.
// See       Brake; Docs/Internals/History.md#statistics.

import Primitives
import QueueModel
import SMTP
import Tables

struct SpamEvidence: Sendable {
    /// The entry with the oldest refusal gives way to a new one beyond this number.
    static let entriesMax = 256
    /// An older result says nothing about a provider's present state.
    static let memory = Duration.seconds(3600)

    struct Decision {
        let owner: AccountID
        let stream: MailStream
        let ruling: SpamRuling
    }

    /// The refusals of one stream of an account at one provider.
    private struct Entry {
        let provider: UInt64
        let owner: AccountID
        let stream: MailStream
        /// This many refused recipients are neither confirmed nor excused.
        var open: UInt64 = 0
        var refusedAt = QueueTime.zero
        var suspectUntil = QueueTime.zero

        mutating func close(_ count: UInt64, isConfirmed: Bool) -> Decision {
            self.open -= count
            let ruling = SpamRuling(
                account: self.owner.name, isConfirmed: isConfirmed, recipients: count)
            return Decision(owner: self.owner, stream: self.stream, ruling: ruling)
        }
    }

    /// The entry with the newest refusal comes last.
    private var entries: [Entry] = []

    init() {}

    var isEmpty: Bool { self.entries.isEmpty }

    mutating func addRefusal(_ event: CountedEvent, at now: QueueTime) {
        self.forgetOld(at: now)
        let provider = StableHash.of(event.provider)
        let stream: MailStream = event.stream == .bulk ? .bulk : .transactional
        let known = self.entries.firstIndex {
            $0.provider == provider && $0.owner == event.owner && $0.stream == stream
        }
        var entry =
            known.map { self.entries.remove(at: $0) }
            ?? Entry(provider: provider, owner: event.owner, stream: stream)
        entry.open += 1
        entry.refusedAt = now
        if self.entries.count == Self.entriesMax { self.entries.removeFirst() }
        self.entries.append(entry)
    }

    /// Returns the decisions for which this delivery was the missing evidence.
    mutating func addDelivery(_ event: CountedEvent, at now: QueueTime) -> [Decision] {
        guard !self.entries.isEmpty else { return [] }
        let found = self.openEntries(at: event.provider, now)
        guard let first = found.first else { return [] }
        let isShared = found.contains { self.entries[$0].owner != self.entries[first].owner }
        var decisions: [Decision] = []
        for index in found {
            let entry = self.entries[index]
            let isConfirmed = !isShared || now < entry.suspectUntil
            // A spam filter lets some spam pass, so the account's own delivery proves nothing.
            if isConfirmed, entry.owner == event.owner { continue }
            decisions.append(self.entries[index].close(entry.open, isConfirmed: isConfirmed))
            self.entries[index].suspectUntil = now + Self.memory
        }
        return decisions
    }

    /// Divides a judge's excuse among the account's streams, the one refused last first.
    mutating func excuse(
        _ recipients: UInt64, of account: String, at provider: String, _ now: QueueTime
    ) -> [Decision] {
        var rest = recipients
        var decisions: [Decision] = []
        for index in self.openEntries(at: provider, now).reversed()
        where self.entries[index].owner.name == account {
            let count = min(rest, self.entries[index].open)
            rest -= count
            decisions.append(self.entries[index].close(count, isConfirmed: false))
        }
        return decisions
    }

    private func openEntries(at provider: String, _ now: QueueTime) -> [Int] {
        let id = StableHash.of(provider)
        return self.entries.indices.filter {
            self.entries[$0].provider == id && self.entries[$0].open > 0
                && now - self.entries[$0].refusedAt <= Self.memory
        }
    }

    mutating func forget(_ owner: AccountID) { self.entries.removeAll { $0.owner == owner } }

    mutating func forgetOld(at now: QueueTime) {
        self.entries.removeAll { now - $0.refusedAt > Self.memory }
    }

    func encode(into writer: inout ByteWriter) {
        guard !self.entries.isEmpty else { return }
        writer.varint(self.entries.count)
        for entry in self.entries {
            writer.u64(entry.provider)
            writer.string(entry.owner.name)
            writer.varint(entry.owner.storedIndex)
            writer.bool(entry.stream == .bulk)
            writer.varint(entry.open)
            writer.time(entry.refusedAt)
            writer.time(entry.suspectUntil)
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        guard reader.remaining > 0 else { return }
        for _ in 0..<(try reader.count(atMost: Self.entriesMax)) {
            self.entries.append(
                Entry(
                    provider: try reader.u64(),
                    owner: AccountID(name: try reader.string(), storedIndex: try reader.varint()),
                    stream: try reader.bool() ? .bulk : .transactional, open: try reader.varint(),
                    refusedAt: try reader.time(), suspectUntil: try reader.time()))
        }
    }
}
