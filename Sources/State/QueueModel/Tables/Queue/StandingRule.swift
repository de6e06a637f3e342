// StandingRule.swift - the table of operators' actions that last for a time.
//
// An action on the queue normally affects only the mail that is already there. A standing rule
// stores the action with its filter and a duration, so that it can apply to later mail too. For
// example, an operator holds all mail to example.org during two hours of maintenance.
//
// At most 64 rules are in force, each for at most 30 days. A new rule with the same kind of action
// and the same filter renews the existing rule.
//
// Format    a rule that level 3 could state: u8 verb; from, to, domain and account, each optional.
//           Any other rule: u8 (0x80 + kind); the move's target or the rate; bool; the filter.
//           Both forms end with reason, by, and the duration in ms.
// See       Operator/StandingRules (what a rule does).

package import Primitives
package import Tables

package struct StandingRule: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// One of `StandingRule.verbs`.
        case verb(QueueAction.Verb)
        /// A move or a limit.
        case steer(SteeringOrder)
        /// `apply` ignores such a rule. The nodes read it from the `RuleBook`.
        case transcribe
    }

    package let action: Action
    package let filter: QueueFilter
    /// If this is false, the filter only shows which queued mail the command has selected.
    package let appliesToFuture: Bool
    package let reason: String
    package let by: String
    package let duration: Duration

    package static let verbs: [QueueAction.Verb] = [.hold, .bounce, .drop]
    package static let durations = Duration.seconds(1)...Duration.seconds(30 * 86_400)
    /// At most this many rules are in force at one time.
    package static let countMax = 64
    /// The size limit of each text.
    package static let textBytesMax = MailCondition.textBytesMax

    private static let firstConditions: [MailCondition] = [.from, .to, .domain, .account]
    private static let extendedMark: UInt8 = 0x80

    package init(
        _ verb: QueueAction.Verb, _ filter: QueueFilter, for duration: Duration,
        reason: String = "", by: String = ""
    ) {
        self.init(action: .verb(verb), filter, for: duration, reason: reason, by: by)
    }

    package init(
        action: Action, _ filter: QueueFilter, for duration: Duration, reason: String = "",
        by: String = "", appliesToFuture: Bool = true
    ) {
        var lasting = QueueFilter()
        for (condition, text) in filter.conditions { lasting[condition] = text }
        // New mail meets every `newer`.
        if appliesToFuture { lasting.newer = nil }
        if case .steer(let order) = action { lasting.steers = order.target != nil }
        self.action = action
        self.filter = lasting
        self.appliesToFuture = appliesToFuture
        self.duration = duration
        self.reason = reason
        self.by = by
    }

    /// What the queue does to the mail that the rule catches.
    package var verb: QueueAction.Verb? {
        switch self.action {
        case .verb(let verb): verb
        case .steer(let order): order.target == nil ? .limit : .move
        case .transcribe: nil
        }
    }

    /// Whether the rule holds all mail.
    package var isPause: Bool { self.verb == .hold && self.filter == QueueFilter() }

    package var order: SteeringOrder? {
        if case .steer(let order) = self.action { order } else { nil }
    }

    /// The feature level that the rule needs.
    package var level: UInt8 {
        guard case .verb = self.action, self.appliesToFuture,
            self.filter.conditions.allSatisfy({ Self.firstConditions.contains($0.condition) })
        else { return FeatureLevel.selectors }
        return FeatureLevel.standingRules
    }

    package var isWellFormed: Bool {
        if case .verb(let verb) = self.action, !Self.verbs.contains(verb) { return false }
        let conditions = self.filter.conditions
        let texts = conditions.map { $0.text } + [self.reason, self.by]
        return Self.durations.contains(self.duration)
            && texts.allSatisfy { $0.utf8.count <= Self.textBytesMax }
    }

    /// A rule with the same kind of action and the same filter renews this one.
    package func isRenewed(by other: StandingRule) -> Bool {
        self.action.kind == other.action.kind && self.filter == other.filter
            && self.appliesToFuture == other.appliesToFuture
    }

    fileprivate var key: RowKey {
        guard self.level >= FeatureLevel.selectors else {
            return Self.firstConditions.reduce(RowKey(number: UInt64(self.action.kind))) {
                $0 + RowKey(self.filter[$1].map { "=" + $0 } ?? "")
            }
        }
        var writer = ByteWriter()
        writer.bool(self.appliesToFuture)
        self.filter.encode(into: &writer)
        let kind = RowKey(number: UInt64(Self.extendedMark | self.action.kind))
        return kind + RowKey(text: writer.bytes)
    }

    func encode(into writer: inout ByteWriter) {
        if self.level >= FeatureLevel.selectors {
            writer.u8(Self.extendedMark | self.action.kind)
            self.action.encodeDetails(into: &writer)
            writer.bool(self.appliesToFuture)
            self.filter.encode(into: &writer)
        } else {
            writer.u8(self.action.kind)
            for condition in Self.firstConditions {
                writer.optional(self.filter[condition])
            }
        }
        writer.string(self.reason)
        writer.string(self.by)
        writer.milliseconds(self.duration)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        let first = try reader.u8()
        let action = try Action(kind: first & ~Self.extendedMark, from: &reader)
        var filter = QueueFilter()
        var appliesToFuture = true
        if first & Self.extendedMark != 0 {
            appliesToFuture = try reader.bool()
            filter = try QueueFilter(decoding: &reader)
        } else {
            for condition in Self.firstConditions {
                filter[condition] = try reader.optional(String.self)
            }
        }
        let reason = try reader.string()
        let by = try reader.string()
        self.init(
            action: action, filter, for: try reader.milliseconds(), reason: reason, by: by,
            appliesToFuture: appliesToFuture)
    }
}

extension StandingRule.Action {
    /// These numbers are stored in the place of a verb's.
    private enum Kind: UInt8 {
        case move = 32
        case limit, transcribe
    }

    package var name: String {
        switch self {
        case .verb(let verb): "\(verb)"
        case .steer(let order): order.target == nil ? "limit" : "move"
        case .transcribe: "transcribe"
        }
    }

    package var place: MailCondition.Place { self == .transcribe ? .transcript : .rule }

    fileprivate var kind: UInt8 {
        switch self {
        case .verb(let verb): verb.rawValue
        case .steer(let order): (order.target == nil ? Kind.limit : Kind.move).rawValue
        case .transcribe: Kind.transcribe.rawValue
        }
    }

    fileprivate func encodeDetails(into writer: inout ByteWriter) {
        switch self {
        case .verb, .transcribe: break
        case .steer(let order): order.encode(into: &writer)
        }
    }

    fileprivate init(kind: UInt8, from reader: inout ByteReader) throws(CodecError) {
        switch Kind(rawValue: kind) {
        case .move, .limit: self = .steer(try SteeringOrder(from: &reader))
        case .transcribe: self = .transcribe
        case nil:
            guard let verb = QueueAction.Verb(rawValue: kind) else { throw .unknown("verb") }
            self = .verb(verb)
        }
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

    /// The `QueueAction.by` of the rule's actions, from which a hold takes its cause.
    package var agent: String {
        HoldCause.rule(self.id).agent + (self.rule.by.isEmpty ? "" : " of \(self.rule.by)")
    }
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
    package var key: RowKey { self.rule.key }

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

    init(_ rule: StandingRule) { self.init(id: 0, rule: rule, setAt: 0, until: .zero) }
}

extension ClusterRecords {
    /// The rules in force, in the order in which they act.
    package func standingRules(at now: QueueTime) -> [RuleRow] {
        guard self.usesTables else { return self.legacy.rules.rows.filter { now < $0.until } }
        guard self.tables.count(of: RuleRow.table) > 0 else { return [] }
        return self.tables.rows(RuleRow.self, at: now).all().sorted { $0.id < $1.id }
    }

    package func holdRules(at now: QueueTime) -> [RuleRow] {
        self.standingRules(at: now).filter { $0.rule.verb == .hold }
    }

    package func action(setting rule: StandingRule) -> Command.Action {
        var batch = TableBatch(put: RuleRow(rule))
        // The table is small, so a rule that has ended must not wait for the leader's sweep.
        for row in self.tables.rows(RuleRow.self, at: .zero).all() {
            batch.delete(RuleRow.self, row.key, if: .expired, else: .skip)
        }
        return .change(batch)
    }

    package func action(cancelling row: RuleRow) -> Command.Action {
        var batch = TableBatch()
        batch.delete(RuleRow.self, row.key)
        return .change(batch)
    }
}
