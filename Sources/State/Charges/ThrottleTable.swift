// ThrottleTable.swift - the limits, pauses and warm-ups that all nodes obey at each provider.
//
// When a mailbox provider tells one node to slow down, all nodes with that source
// address must slow down. This replicated table therefore has a record for a provider and a source
// address or sender domain. The table tells whether mail may be sent, and counts the transactions.
// It never interprets a record's `state`, whose format and rules are in
// `Throttle/Tuning/ThrottleState.swift`.
//
// Any node may propose a whole record, but the record replaces only the version from which it was
// computed. For example, three nodes get the same refusal, and each proposes half the rate of
// version 70. The table accepts the first proposal and refuses the others, so the rate halves once.
//
// Three kinds of record have separate room, so that no kind can push another out: ordinary records,
// lasting records (warm-ups and an operator's pauses), and charges, which pause the mail that
// shares the cause of a failure. If one kind is full, the table drops the record of that kind that
// would expire first.

package import Primitives
package import QueueModel
import SMTP

package struct ThrottleTable: Sendable {
    /// A full table drops the record that would expire first.
    package static let recordsMax = 4096
    /// This many lasting records, such as those of warm-ups, are kept besides the others.
    package static let lastingRecordsMax = 16_384
    /// This many charges are kept besides the others. Nodes propose fewer; see `hasRoom`.
    package static let chargesMax = 2048

    /// The key is the provider, and each list is sorted by source.
    private var providers: [String: [ThrottleRecord]] = [:]
    private var count = 0
    /// This many records have a node as their source.
    package private(set) var nodeCount = 0
    /// These are the decoded records of `Charge.provider`. `apply` must not read them.
    package private(set) var charges = ChargeBook()
    /// The revision changes whenever the records allow something else. It is not replicated.
    package private(set) var revision: UInt64 = 0

    package init() {}

    package var isEmpty: Bool { self.count == 0 }

    package subscript(provider provider: String) -> [ThrottleRecord] {
        self.providers[provider] ?? []
    }

    package subscript(key: ThrottleKey) -> ThrottleRecord? {
        self.providers[key.provider]?[source: key.source]
    }

    /// The records are sorted by provider, and then by source.
    package var allRecords: [ThrottleRecord] {
        self.providers.keys.sorted().flatMap { self[provider: $0] }
    }

    /// These are the records of real providers, without the charges.
    package var records: [ThrottleRecord] {
        self.allRecords.filter { $0.key.provider != Charge.provider }
    }

    /// Returns the providers that have a stopped source, in no particular order.
    package func stoppedProviders(at now: QueueTime) -> [String] {
        self.providers.compactMap { $1.contains { $0.stop(at: now) != nil } ? $0 : nil }
            + self.charges.all(at: now).filter(\.rule.isPause).flatMap(\.providers)
    }

    package mutating func set(_ new: ThrottleRecord, index: UInt64, now: QueueTime) -> CommandResult
    {
        let old = self[new.key]
        guard new.version == old?.version ?? 0 else { return .refused(.unknown) }
        var record = new
        record.version = index
        (record.sent, record.deferred) = (old?.sent ?? 0, old?.deferred ?? 0)
        if old == nil { self.makeRoom(now) } else { self.remove(new.key) }
        self.insert(record)
        return .done
    }

    /// Adds a record of a backup with its counts. The log of the new cluster begins far above the
    /// version that the record gets here.
    package mutating func adopt(_ saved: ThrottleRecord) {
        var record = saved
        record.version = self.revision + 1
        self.remove(record.key)
        self.insert(record)
    }

    private mutating func insert(_ record: ThrottleRecord) {
        let position = self[provider: record.key.provider].rowIndex(for: record.key.source)
        self.providers[record.key.provider, default: []].insert(record, at: position)
        self.charges.read(record)
        if record.key.isOfNode { self.nodeCount += 1 }
        self.count += 1
        self.revision += 1
    }

    /// Versions are unique, so the order of the dictionary does not matter.
    private mutating func makeRoom(_ now: QueueTime) {
        let all = self.providers.values.joined()
        var gone = Array(all.lazy.filter { $0.forgetAt <= now }.map(\.key))
        if gone.isEmpty, self.count >= Self.recordsMax {
            // Each kind makes its own room. Otherwise the warm-ups of a mailing to many domains
            // would push out every pause, and the pauses every charge.
            let limits = [Self.recordsMax, Self.lastingRecordsMax, Self.chargesMax]
            for (number, most) in limits.enumerated() {
                let kind = all.lazy.filter { Self.kind(of: $0, at: now) == number }
                guard kind.count >= most,
                    let first = kind.min(by: {
                        ($0.forgetAt, $0.version) < ($1.forgetAt, $1.version)
                    })
                else { continue }
                gone.append(first.key)
            }
        }
        for key in gone { self.remove(key) }
    }

    /// Returns 0 for an ordinary record, 1 for a lasting one, and 2 for any other charge.
    private static func kind(of record: ThrottleRecord, at now: QueueTime) -> Int {
        if record.isLasting(at: now) { return 1 }
        return record.key.provider == Charge.provider ? 2 : 0
    }

    private mutating func remove(_ key: ThrottleKey) {
        guard let index = self[provider: key.provider].position(of: key.source) else { return }
        self.providers[key.provider]?.remove(at: index)
        if self[provider: key.provider].isEmpty { self.providers[key.provider] = nil }
        self.charges.remove(key)
        if key.isOfNode { self.nodeCount -= 1 }
        self.count -= 1
    }

    /// Counts a transaction, if its provider and source have a record.
    package mutating func count(_ outcome: Outcome) {
        guard self.count > 0, let provider = outcome.facts[text: .provider] else { return }
        let own = outcome.facts.has(.sharedLimits) ? nil : outcome.facts[text: .publicAddress]
        let source = outcome.facts[text: .source] ?? own ?? ""
        guard let at = self.providers.index(forKey: provider),
            let index = self.providers.values[at].position(of: source)
        else { return }
        let kinds = outcome.lines.lazy.map(\.verdict.kind)
        if kinds.contains(where: { $0 != .deferred && $0 != .failed }) {
            self.providers.values[at][index].sent &+= 1
            let record = self.providers.values[at][index]
            if record.sent == record.allowance { self.revision += 1 }
        } else if kinds.contains(.deferred) {
            self.providers.values[at][index].deferred &+= 1
        }
    }

    /// Writes the records one after the other, without a count.
    package func encode(into writer: inout ByteWriter) {
        for record in self.allRecords { record.encode(into: &writer) }
    }

    package mutating func restore(from reader: inout ByteReader) throws(CodecError) {
        while reader.remaining > 0 {
            let record = try ThrottleRecord(from: &reader)
            self.providers[record.key.provider, default: []].append(record)
            self.charges.read(record)
            if record.key.isOfNode { self.nodeCount += 1 }
            self.count += 1
        }
    }
}
