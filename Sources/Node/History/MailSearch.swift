// MailSearch.swift - a search for recipients, from new to old: what it wants, and how far it is.
//
// Gives     one row for each recipient, and one more for each late event. Which event makes the
//           row does not depend on where a page ends, so pages neither repeat nor skip a row.
// See       EventStore+Searching.swift, Docs/Internals/History.md.

import MailQueue
package import Primitives

/// Where a search goes on. It is valid on every node.
package struct SearchCursor: Hashable, Sendable {
    package enum Phase: Character, Sendable {
        /// The text is looked up in the index. If that finds nothing, `start` follows.
        case trying = "t"
        case whole = "w"
        case start = "s"
    }

    package var phase: Phase
    /// Only events before it are left. Nil: all are.
    package var before: EventCursor?

    init(_ phase: Phase) { self.phase = phase }

    package var text: String { "\(self.phase.rawValue)\(self.before?.text ?? "")" }

    package init?(text: String) {
        guard let phase = text.first.flatMap(Phase.init) else { return nil }
        self.phase = phase
        self.before = EventCursor(text: String(text.dropFirst()))
        if self.before == nil, text.count > 1 { return nil }
    }
}

package struct MailSearch: Sendable {
    /// One request may search for this long.
    package static let timeMax = Duration.seconds(2)
    /// For which a search keeps the store to itself.
    package static let sliceTime = Duration.milliseconds(20)
    /// Bounds the answer, as `Search.bytesMax` does.
    static let bytesMax = 512 << 10
    private static let jsonBytes = 900
    private static let seenMax = 16384

    struct Recipient: Hashable {
        var id: QueueID
        var index: Int
    }

    /// Its `kinds` are the outcomes.
    let filter: EventFilter
    let period: ClosedRange<Int64>
    private let text: SearchText?
    private let prefilter: RecordPrefilter
    /// The kinds of events that can make a row, as bits.
    private let kinds: UInt64
    private let limit: Int
    private var bytes = 0
    /// Recipients of which a newer event was read. It only saves lookups, so it may forget.
    private var seen: (new: Set<Recipient>, old: Set<Recipient>) = ([], [])

    /// The newest first.
    package private(set) var rows: [Event] = []
    package internal(set) var cursor: SearchCursor
    /// All events after this time are read.
    package internal(set) var reached: WallTime?
    package private(set) var isAtEnd = false
    /// The measure of its cost.
    package internal(set) var blocksRead = 0

    package init(
        _ text: SearchText?, _ filter: EventFilter, until: WallTime? = nil, limit: Int,
        from cursor: SearchCursor? = nil
    ) {
        (self.text, self.filter, self.limit) = (text, filter, limit)
        let since = filter.since?.milliseconds ?? 1
        self.period = since...max(since, until?.milliseconds ?? .max)
        self.prefilter = RecordPrefilter(filter)
        self.cursor = cursor ?? SearchCursor(text?.firstPhase(with: filter) ?? .whole)
        let wanted = filter.kinds.isEmpty ? EventKind.outcomes : filter.kinds
        // Every outcome ends a passing one.
        self.kinds = (wanted.contains(where: \.isPassing) ? EventKind.outcomes : wanted)
            .reduce(0) { $0 | 1 << UInt64($1.rawValue) }
    }

    package var isFull: Bool { self.rows.count >= self.limit || self.bytes >= Self.bytesMax }

    /// A block can have a match only if it has one key of each list.
    var keys: [[UInt64]] {
        let whole = self.cursor.phase == .start ? nil : self.text?.keys
        return [whole, self.filter.keys, self.filter.account?.searchKey.map { [$0] }]
            .compactMap { $0 }
    }

    /// Decodes nothing. It passes every event that `matches` would.
    func mayMatch(_ records: RecordReader) -> Bool {
        guard self.kinds >> UInt64(records.kind) & 1 == 1 else { return false }
        let texts = SearchedTexts(records, for: self.filter)
        guard self.prefilter.passes(records, texts) else { return false }
        return self.text?.matches(texts, whole: self.cursor.phase != .start) { records.has($0) }
            != false
    }

    func wants(_ kind: EventKind) -> Bool {
        self.filter.kinds.isEmpty || self.filter.kinds.contains(kind)
    }

    /// Only what the reader may see can match.
    func matches(_ event: Event) -> Bool {
        guard self.filter.matches(event), let shown = self.filter.shown(event) else { return false }
        return self.text?.matches(shown, whole: self.cursor.phase != .start) != false
    }

    /// Returns false if the recipient is known to have a newer event.
    mutating func see(_ recipient: Recipient) -> Bool {
        if self.seen.new.count >= Self.seenMax { self.seen = ([], self.seen.new) }
        return self.seen.new.insert(recipient).inserted && !self.seen.old.contains(recipient)
    }

    /// Ids are used again after a recovery.
    mutating func enter(_ cluster: ClusterID) {
        self.seen = ([], [])
        self.cursor.before = EventCursor(cluster: cluster, position: EventPosition(index: 1 << 62))
    }

    mutating func add(_ event: Event, bytes: Int) {
        self.rows.append(event)
        self.bytes += bytes + Self.jsonBytes
        if self.cursor.phase == .trying { self.cursor.phase = .whole }
    }

    /// The oldest event was read.
    mutating func endPhase() {
        guard self.cursor.phase == .trying else {
            self.isAtEnd = true
            return
        }
        (self.cursor, self.reached) = (SearchCursor(.start), nil)
    }
}

extension EventKind {
    /// The events that say where a recipient stands.
    package static let outcomes = Self.allCases.filter {
        $0 != .reportSent && $0 != .possibleDuplicate && !$0.isAboutAccount
    }

    /// The recipient is in the queue, and another outcome will replace this one.
    package var isPassing: Bool {
        self == .accepted || self == .deferred || self == .held || self == .released
    }
}
