// IdempotencyKey.swift - the table of the message that each key of the last day has queued.
//
// Limits    the Enqueue brings the limit of its node, so that all nodes decide alike.
// See       Docs/Guides/Sending.md#send-over-http.

package import Primitives
package import Tables

/// Hashes of a client's key and of its request. The accepting node computes them.
package struct IdempotencyKey: Hashable, Sendable {
    package struct Name: Hashable, Sendable {
        var high: UInt64
        var low: UInt64

        package var key: RowKey { RowKey(number: self.high) + RowKey(number: self.low) }
    }

    package enum Answer: Equatable, Sendable {
        case unused
        /// - Parameter hasSkipped: its `AccountIdempotencyRow` names suppressed recipients.
        case queued(QueueID, hasSkipped: Bool = false)
        /// The key has queued another request.
        case reused
        /// The key is new, and there is room for it only after this time; nil: when the oldest
        /// row of `IdempotencyRow.table` has expired.
        case full(wait: Duration?)
    }

    package static let lifetime = Duration.seconds(86_400)
    /// The lifetime of an invocation id of the SES interface.
    package static let invocationLifetime = Duration.seconds(15 * 60)

    package let name: Name
    package let request: UInt64
    /// The key is refused if the table has this many.
    package let keysMax: Int
    /// The name of the account whose limit the key counts towards; nil for an operator's key.
    /// The hash in `name` tells that account from an earlier one.
    package let account: String?
    /// Whole seconds. Only an account's key can have less than `Self.lifetime`.
    package let lifetime: Duration

    package init(
        name: (UInt64, UInt64), request: UInt64, keysMax: Int, account: String? = nil,
        lifetime: Duration = Self.lifetime
    ) {
        let seconds = min(lifetime, Self.lifetime).components.seconds
        self.account = account
        self.lifetime = account == nil ? Self.lifetime : .seconds(max(1, seconds))
        self.name = Name(high: name.0, low: name.1)
        self.request = request
        self.keysMax = min(keysMax, IdempotencyRow.table.rowsMax)
    }

    /// Nil if the message has no key.
    package init?(_ facts: Facts<MessageFact>) {
        guard !facts.isEmpty, let bytes = facts[bytes: .idempotencyKey] else { return nil }
        var reader = ByteReader(bytes)
        // A damaged fact counts as absent, on all nodes alike.
        guard let high = try? reader.u64(), let low = try? reader.u64(),
            let request = facts[number: .requestHash], let keysMax = facts[number: .keysMax]
        else { return nil }
        let seconds = min(facts[number: .keyLifetime] ?? .max, 1 << 32)
        self.init(
            name: (high, low), request: request, keysMax: Int(clamping: keysMax),
            account: facts[text: .keyOwner], lifetime: .seconds(seconds))
    }

    package func add(to facts: inout Facts<MessageFact>) {
        var writer = ByteWriter()
        writer.u64(self.name.high)
        writer.u64(self.name.low)
        facts[bytes: .idempotencyKey] = writer.bytes
        facts[number: .requestHash] = self.request
        facts[number: .keysMax] = UInt64(self.keysMax)
        guard let account else { return }
        facts[text: .keyOwner] = account
        facts[number: .keyLifetime] = UInt64(self.lifetime.components.seconds)
    }
}

package struct IdempotencyRow: Equatable, Sendable {
    var name: IdempotencyKey.Name
    var request: UInt64
    var queueID: QueueID
    var end: QueueTime
}

extension IdempotencyRow: TableRow {
    /// A backup could have a key without its message, and a repeated request would then be lost.
    package static let table = Table(
        id: 7, name: "idempotency keys", level: FeatureLevel.tables, rowsMax: 50_000_000,
        kind: .large(summaryWords: 3), expires: true, backup: .omitted)

    package var key: RowKey { self.name.key }
    package var expiry: QueueTime? { self.end }
    package var summary: [UInt64] {
        [self.request, self.queueID.session.raw, self.queueID.sequence]
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(self.request)
        self.queueID.encode(into: &writer)
        writer.time(self.end)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.init(
            name: IdempotencyKey.Name(high: try key.number(), low: try key.number()),
            request: try reader.u64(), queueID: try QueueID(from: &reader), end: try reader.time())
    }
}

extension ClusterRecords {
    package var idempotencyKeyCount: Int {
        self.usesTables
            ? self.tables.count(of: IdempotencyRow.table) : self.legacy.idempotency.count
    }

    package func answer(to key: IdempotencyKey, at now: QueueTime) -> IdempotencyKey.Answer {
        guard self.usesTables else { return self.legacy.idempotency.answer(to: key, at: now) }
        if let account = key.account { return self.answer(to: key, of: account, at: now) }
        guard let used = self.tables.info(in: IdempotencyRow.table, key.name.key, at: now)?.summary
        else { return self.idempotencyKeyCount < key.keysMax ? .unused : .full(wait: nil) }
        let queueID = QueueID(session: SessionID(raw: used[1]), sequence: used[2])
        return used[0] == key.request ? .queued(queueID) : .reused
    }

    /// Stores the key of a message that has just been queued.
    package mutating func store(
        _ key: IdempotencyKey, of queueID: QueueID, _ facts: Facts<MessageFact>
    ) {
        if self.usesTables {
            let end = self.time + key.lifetime
            let row = IdempotencyRow(
                name: key.name, request: key.request, queueID: queueID, end: end)
            if let account = key.account {
                let bits = facts[bytes: .keySkipped] ?? []
                let skipped = (0..<bits.count * 8).filter { (index: Int) -> Bool in
                    let byte: UInt8 = bits[index / 8]
                    let mask: UInt8 = 1 << UInt8(index % 8)
                    return byte & mask != 0
                }
                self.store(
                    AccountIdempotencyRow(row: row, skipped: skipped), of: account,
                    lifetime: key.lifetime,
                    stream: facts.queuedStream)
            } else {
                self.tables.put(row)
            }
        } else {
            self.legacy.idempotency.insert(key, queueID, at: self.time)
        }
    }
}
