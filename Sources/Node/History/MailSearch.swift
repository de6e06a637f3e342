// MailSearch.swift - the criteria, results and cursor of one search of the history.
//
// A search answers "what happened to this mail?" with one row for each recipient, newest first, and
// one more row for each late event, such as a complaint. The history can be too large for one
// request, so a request ends after 2 seconds or with a full page, and returns a cursor. The cursor
// is a position in the log, so any node can continue the search.
//
// Three tests of increasing cost select the events. `keys` selects blocks through the index, if the
// search has an indexed term. `mayMatch` compares the stored bytes without decoding them. `matches`
// compares the decoded event as the reader may see it, so an account cannot confirm a hidden
// address by searching for it.
//
// For example, a search for bounces to ann@example.com reads only the blocks that contain her
// address, and decodes only her bounces. An operator's search for a message tag alone must read
// every block, and may need several requests.
//
// EventStore+Searching.swift reads the blocks. See Docs/Internals/History.md#searches.

package import Primitives
import QueueModel

/// A cursor says where a search continues. It is valid on every node.
package struct SearchCursor: Hashable, Sendable {
    package enum Phase: Character, Sendable {
        /// The text is looked up in the index. If that finds nothing, `start` follows.
        case trying = "t"
        case whole = "w"
        case start = "s"
    }

    package var phase: Phase
    /// Only the events before this position are left. The position is nil if all events are left.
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
    /// No log reaches this index, so a search from here begins with the newest event.
    private static let indexBeyondLog: UInt64 = 1 << 62

    /// A cursor with this cluster lies in the queued mail; see EventStore+Queued.swift.
    static let queue = ClusterID(raw: .max)

    /// One request may search for this long.
    package static let timeMax = Duration.seconds(2)
    /// A search occupies the store for this long at a time.
    package static let sliceTime = Duration.milliseconds(20)
    /// Bounds the answer, as `Search.bytesMax` does.
    static let bytesMax = 512 << 10
    private static let jsonBytes = 900
    private static let seenMax = 16384

    struct Recipient: Hashable {
        var id: QueueID
        var index: Int
    }

    /// The filter's `kinds` are the outcomes that the search wants.
    let filter: EventFilter
    let period: ClosedRange<Int64>
    private let text: SearchText?
    private let prefilter: RecordPrefilter
    /// The kinds of events that can make a row, as bits.
    private let kinds: UInt64
    private let limit: Int
    private var bytes = 0
    /// A newer event of these recipients was read. The sets only save lookups, so they may forget.
    private var seen: (new: Set<Recipient>, old: Set<Recipient>) = ([], [])

    /// If this is set, the caller must search the queue whenever `queuePosition` is not nil.
    package var includesQueue = false
    /// The newest row comes first.
    package private(set) var rows: [Event] = []
    package internal(set) var cursor: SearchCursor
    /// All events after this time are read.
    package internal(set) var reached: WallTime?
    package private(set) var isAtEnd = false
    /// This count measures the cost of the search.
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
        // Any outcome supersedes a temporary one, so a search for those must read all outcomes.
        self.kinds = (wanted.contains(where: \.isPassing) ? EventKind.outcomes : wanted)
            .reduce(0) { $0 | 1 << UInt64($1.rawValue) }
    }

    package var isFull: Bool { self.rows.count >= self.limit || self.bytes >= Self.bytesMax }

    /// The log index of the newest queued message that is still to be searched.
    package var queuePosition: UInt64? {
        self.cursor.before.flatMap { $0.cluster == Self.queue ? $0.position.index + 1 : nil }
    }

    /// This many further rows fit into the page.
    var room: Int { max(1, self.limit - self.rows.count) }

    /// A block can have a match only if it has one key of each list.
    var keys: [[UInt64]] {
        let whole = self.cursor.phase == .start ? nil : self.text?.keys
        return [whole, self.filter.keys, self.filter.account?.searchKey.map { [$0] }]
            .compactMap { $0 }
    }

    /// Tests an event without decoding it. Every event that `matches` accepts passes this test.
    func mayMatch(_ records: RecordReader) -> Bool {
        guard self.kinds >> UInt64(records.kind) & 1 == 1 else { return false }
        let texts = SearchedTexts(records, for: self.filter)
        // This comes first, so that the time of a search cannot depend on foreign subjects.
        guard self.filter.scope?.includes(texts.account) != false else { return false }
        guard self.filter.scope?.isTestOnly != true || texts.details.isTest else { return false }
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
        self.cursor.before = EventCursor(
            cluster: cluster, position: EventPosition(index: Self.indexBeyondLog))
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
        $0 != .reportSent && $0 != .possibleDuplicate && $0 != .repeated && !$0.isAboutAccount
    }

    /// The recipient is in the queue, and another outcome will replace this one.
    package var isPassing: Bool {
        self == .accepted || self == .deferred || self == .held || self == .released
    }
}
