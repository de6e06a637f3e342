// StandingRule.swift - the table of operators' verbs for mail that is not accepted yet.
//
// Format    u8 verb; from, to, domain and account, each optional; reason, by; duration in ms.
// See       Operator/StandingRules (what a rule does).

package import Primitives
package import Tables

package struct StandingRule: Hashable, Sendable {
    package let verb: QueueAction.Verb
    /// Only `from`, `to`, `domain` and `account`: the other conditions are about queued mail.
    package let filter: QueueFilter
    package let reason: String
    package let by: String
    package let duration: Duration

    package static let verbs: [QueueAction.Verb] = [.hold, .bounce, .drop]
    package static let durations = Duration.seconds(1)...Duration.seconds(30 * 86_400)
    /// Rules in force at one time. Each is matched against every new message.
    package static let countMax = 64
    /// The size limit of each text.
    package static let textBytesMax = 1000

    package init(
        _ verb: QueueAction.Verb, _ filter: QueueFilter, for duration: Duration,
        reason: String = "", by: String = ""
    ) {
        var lasting = QueueFilter(from: filter.from, to: filter.to, domain: filter.domain)
        lasting.account = filter.account
        (self.verb, self.filter, self.duration) = (verb, lasting, duration)
        (self.reason, self.by) = (reason, by)
    }

    package var isWellFormed: Bool {
        Self.verbs.contains(self.verb) && Self.durations.contains(self.duration)
            && (self.conditions + [self.reason, self.by]).allSatisfy {
                ($0?.utf8.count ?? 0) <= Self.textBytesMax
            }
    }

    /// A rule with the same verb and filter renews this one.
    package func isRenewed(by other: StandingRule) -> Bool {
        self.verb == other.verb && self.filter == other.filter
    }

    fileprivate var conditions: [String?] {
        [self.filter.from, self.filter.to, self.filter.domain, self.filter.account]
    }

    func encode(into writer: inout ByteWriter) {
        writer.u8(self.verb.rawValue)
        for text in self.conditions { writer.optional(text) { $0.string($1) } }
        writer.string(self.reason)
        writer.string(self.by)
        writer.milliseconds(self.duration)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        guard let verb = QueueAction.Verb(rawValue: try reader.u8()) else { throw .unknown("verb") }
        var filter = QueueFilter()
        filter.from = try reader.optional { r throws(CodecError) in try r.string() }
        filter.to = try reader.optional { r throws(CodecError) in try r.string() }
        filter.domain = try reader.optional { r throws(CodecError) in try r.string() }
        filter.account = try reader.optional { r throws(CodecError) in try r.string() }
        let reason = try reader.string()
        let by = try reader.string()
        self.init(verb, filter, for: try reader.milliseconds(), reason: reason, by: by)
    }
}

/// A rule in the replicated state.
package struct RuleRow: Hashable, Sendable {
    /// The log index of the entry that first set it.
    package internal(set) var id: UInt64
    package var rule: StandingRule
    /// The log index of the entry that set it last. The rule has seen every later message.
    package var setAt: UInt64
    package var until: QueueTime
    /// What it has caught.
    package var messages: UInt64 = 0
    package var recipients: UInt64 = 0
}

extension RuleRow {
    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.id)
        self.rule.encode(into: &writer)
        for number in [self.setAt, self.until.milliseconds, self.messages, self.recipients] {
            writer.varint(number)
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.id = try reader.varint()
        self.rule = try StandingRule(from: &reader)
        self.setAt = try reader.varint()
        self.until = try reader.time()
        self.messages = try reader.varint()
        self.recipients = try reader.varint()
    }
}

extension RuleRow: TableRow {
    package static let table = Table(
        id: 9, name: "standing rules", level: FeatureLevel.tables, rowsMax: StandingRule.countMax,
        kind: .resident(bytesMax: 1 << 20), expires: true, backup: .included)

    /// Verb and filter, so that the same rule again renews this one.
    package var key: RowKey {
        self.rule.conditions.reduce(RowKey(number: UInt64(self.rule.verb.rawValue))) {
            $0 + RowKey($1.map { "=" + $0 } ?? "")
        }
    }

    package var expiry: QueueTime? { self.until }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        RuleRow(
            id: old?.id ?? entry.index, rule: self.rule, setAt: entry.index,
            until: entry.time + self.rule.duration, messages: old?.messages ?? 0,
            recipients: old?.recipients ?? 0)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        try self.init(from: &reader)
        guard self.rule.isWellFormed else { throw .outOfRange("rule") }
    }

    fileprivate init(_ rule: StandingRule) { self.init(id: 0, rule: rule, setAt: 0, until: .zero) }

    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let filter = QueueFilter(to: "\(number)@sample.invalid")
        return Self(StandingRule(.hold, filter, for: .seconds(1 + generator.below(60))))
    }
}

extension MailQueue {
    /// The rules in force, in the order in which they act.
    package func standingRules(at now: QueueTime) -> [RuleRow] {
        guard self.usesTables else { return self.legacy.rules.rows.filter { now < $0.until } }
        guard self.tables.count(of: RuleRow.table) > 0 else { return [] }
        return self.tables.rows(RuleRow.self, at: now).all().sorted { $0.id < $1.id }
    }

    package func action(setting rule: StandingRule) -> Command.Action {
        guard self.usesTables else { return .setRule(rule) }
        var batch = TableBatch(put: RuleRow(rule))
        // The table is small, so a rule that has ended must not wait for the leader's sweep.
        for row in self.tables.rows(RuleRow.self, at: .zero).all() {
            batch.delete(RuleRow.self, row.key, if: .expired, else: .skip)
        }
        return .change(batch)
    }

    package func action(cancelling row: RuleRow) -> Command.Action {
        guard self.usesTables else { return .cancelRule(row.id) }
        var batch = TableBatch()
        batch.delete(RuleRow.self, row.key)
        return .change(batch)
    }
}
