// EventStore+Searching.swift - reads the history from new to old for a `MailSearch`.
//
// A recipient has many events, but a search shows one row for it. No node remembers the earlier
// pages of a search, so the choice of that row must not depend on them. A final event is always a
// row, since a recipient has only one. A temporary event, such as a deferral, is a row only if the
// index shows no later event in the searched period. That lookup stops at the next event, and is
// skipped if the same request has already read a later event.
//
// For example, Ann's message was accepted, deferred and delivered. Page 1 shows the delivery. Page
// 2 reaches the deferral, looks up the queue id, finds the delivery, and adds no row.
//
// New events wait while a search runs, so the caller can pause the search after each step. A step
// reads a segment's index, a block, or the later events of the recipients of a page. This
// cluster's events are read first, and then those of the clusters before a recovery.

package import Primitives
import QueueModel

extension EventStore {
    private static let lookupsPerStep = 1024

    /// - Parameter mustPause: asked after each step.
    package func advance(
        _ given: MailSearch, mustPause: () -> Bool
    ) throws(HistoryFault) -> MailSearch {
        try self.repairing {
            var search = given
            let clusters = self.clusters
            while !search.isAtEnd, !search.isFull, search.queuePosition == nil {
                if search.cursor.before == nil { search.enter(self.cluster) }
                let cluster = search.cursor.before?.cluster
                let segments = self.segments.filter { $0.cluster == cluster }
                for place in segments.indices.reversed() {
                    let goesOn = try self.reading(segments[place]) {
                        try self.search(segments[place...], &search, mustPause)
                    }
                    guard goesOn else { return search }
                }
                if let next = clusters.drop(while: { $0 != cluster }).dropFirst().first {
                    search.enter(next)
                } else if search.includesQueue {
                    search.enter(MailSearch.queue)
                } else {
                    search.endPhase()
                }
            }
            return search
        }
    }

    /// Returns the gaps and the oldest event's time, which tell whether an empty result is
    /// reliable.
    ///
    /// - Parameter accounts: the accounts that the reader asks about, or nil for all.
    package func extent(since: WallTime?, of accounts: Set<String>? = nil)
        -> (gaps: [Gap], oldest: WallTime?)
    {
        let start = since?.milliseconds ?? 0
        let oldest = self.segments.map(\.index.oldest).filter { $0 > 0 }.min()
        return (
            self.thinnedGaps(since: since, of: accounts)
                + self.gaps.filter { ($0.until?.milliseconds ?? start) >= start },
            oldest.map { WallTime(milliseconds: $0) }
        )
    }

    /// The range in which these accounts have lost events early, if it reaches to `since`.
    func thinnedGaps(since: WallTime?, of accounts: Set<String>?) -> [Gap] {
        let all = IndexRange(after: self.floor, last: self.end)
        guard let gap = self.thinnedGap(in: all, of: accounts) else { return [] }
        if let since, let until = gap.until, until < since { return [] }
        return [gap]
    }

    /// - Parameter owners: `platform:NAME` stands for all accounts of that platform.
    func thinnedGap(in range: IndexRange, of owners: Set<String>?) -> Gap? {
        var names = owners
        for (name, loss) in self.thinning.losses where loss.index > range.after {
            let owner = Platform.owner(self.platformOfAccount(name))
            if owners?.contains(owner) == true { names?.insert(name) }
        }
        return self.thinning.gap(in: range, of: names)
    }

    private var clusters: [ClusterID] {
        var clusters = [self.cluster]
        let former = self.segments.filter { $0.cluster != self.cluster }
        for segment in former.sorted(by: { $0.index.newest > $1.index.newest })
        where !clusters.contains(segment.cluster) {
            clusters.append(segment.cluster)
        }
        return clusters
    }

    /// Searches the first of `segments`; the others follow it. Returns false for a pause.
    private func search(
        _ segments: ArraySlice<Segment>, _ search: inout MailSearch, _ mustPause: () -> Bool
    ) throws -> Bool {
        guard let segment = segments.first, search.hasLeft(after: segment.after),
            segment.index.newest >= search.period.lowerBound,
            segment.index.oldest <= search.period.upperBound
        else { return true }
        var wanted: Set<Int>?
        for keys in search.keys where wanted?.isEmpty != true {
            let found = try segment.find(keys)
            wanted = wanted?.intersection(found) ?? found
        }
        let table = wanted?.isEmpty == true ? [] : try segment.table()
        for number in table.indices.reversed() where wanted?.contains(number) != false {
            let after = number > 0 ? table[number - 1].last : segment.after
            let begins = number > 0 ? table[number - 1].newest : segment.index.oldest
            guard search.hasLeft(after: after), table[number].newest >= search.period.lowerBound,
                min(begins, table[number].newest) <= search.period.upperBound
            else { continue }
            let block = try segment.block(number, of: table)
            search.blocksRead += 1
            guard try self.search(block, in: segments, &search, mustPause) else { return false }
            search.pass(EventPosition(index: after), at: begins)
            if mustPause() { return false }
        }
        search.pass(EventPosition(index: segment.after), at: segment.index.oldest)
        return !mustPause()
    }

    private func search(
        _ block: Block, in segments: ArraySlice<Segment>, _ search: inout MailSearch,
        _ mustPause: () -> Bool
    ) throws -> Bool {
        guard let cluster = segments.first?.cluster else { return true }
        var rest = try search.candidates(in: block)[...]
        // The lookups of one step are bounded, however many segments follow.
        let most = max(1, Self.lookupsPerStep / segments.count)
        while !rest.isEmpty {
            var (matches, last) = ([Match](), Match?.none)
            while matches.count < min(most, search.room), let (position, found) = rest.popLast() {
                var records = found
                guard let kind = EventKind(rawValue: records.kind) else { continue }
                let recipient = MailSearch.Recipient(id: records.id, index: try records.recipient())
                guard search.see(recipient) || !kind.isPassing, search.wants(kind),
                    let event = try records.event(of: cluster)
                else { continue }
                let match = Match(event, of: recipient, at: position, bytes: records.size)
                if search.matches(event) { matches.append(match) }
                last = match
            }
            try self.follow(&matches, in: segments, &search)
            for match in matches {
                guard let row = match.row, search.wants(row.kind) else { continue }
                search.add(row, bytes: match.bytes)
            }
            if let last { search.pass(last.position, at: last.time) }
            if search.isFull || last != nil && mustPause() { return false }
        }
        return true
    }

    /// Replaces each temporary event by its recipient's current state. A match loses its row if a
    /// later event in the searched period provides that row.
    private func follow(
        _ matches: inout [Match], in segments: ArraySlice<Segment>, _ search: inout MailSearch
    ) throws {
        var open: [MailSearch.Recipient: Int] = [:]
        for (place, match) in matches.enumerated() where match.row?.kind.isPassing == true {
            open[match.recipient] = place
        }
        guard let oldest = matches.last?.row else { return }
        for segment in segments where !open.isEmpty {
            let keys = Set(open.keys.map { SearchKey.of($0.id) })
            let numbers = try self.reading(segment) { try segment.find(Array(keys)) }
            let table = numbers.isEmpty ? [] : try self.reading(segment, segment.table)
            for number in numbers.sorted()
            where number < table.count && table[number].last >= oldest.index && !open.isEmpty {
                search.blocksRead += 1
                let later = try self.reading(segment) {
                    try segment.block(number, of: table).events(in: oldest.cluster) { who, start in
                        open[who].map { matches[$0].position.precedes(start) } ?? false
                    }
                }
                for (recipient, next) in later where next.kind.isPassing || next.kind.isFinal {
                    guard let place = open[recipient] else { continue }
                    let isBeyondPeriod = next.time.milliseconds > search.period.upperBound
                    matches[place].row = isBeyondPeriod ? next : nil
                    if !isBeyondPeriod || next.kind.isFinal { open[recipient] = nil }
                }
            }
        }
    }
}

/// An event that the search has read, and the row that it yields.
private struct Match {
    let recipient: MailSearch.Recipient
    let position: EventPosition
    let time: Int64
    let bytes: Int
    var row: Event?

    init(_ event: Event, of recipient: MailSearch.Recipient, at position: EventPosition, bytes: Int)
    {
        (self.recipient, self.position, self.bytes) = (recipient, position, bytes)
        (self.time, self.row) = (event.time.milliseconds, event)
    }
}

extension MailSearch {
    /// Whether events of entries above this index are still to be read.
    fileprivate func hasLeft(after index: UInt64) -> Bool {
        self.isLeft(EventPosition(index: index))
    }

    private func isLeft(_ position: EventPosition) -> Bool {
        self.cursor.before.map { position.precedes($0.position) } ?? true
    }

    mutating func pass(_ position: EventPosition, at time: Int64) {
        guard self.isLeft(position) else { return }
        self.cursor.before?.position = position
        if time > 0 { self.reached = WallTime(milliseconds: time) }
    }

    /// Returns the events that may match, each with the position in front of it.
    func candidates(in block: Block) throws -> [(EventPosition, RecordReader)] {
        var (entries, found) = (EntryReader(block.entries), [(EventPosition, RecordReader)]())
        while let entry = try entries.next() {
            guard entry.index > 0, self.period.contains(entry.time) else { continue }
            var records = RecordReader(entry, in: block.entries)
            var position = EventPosition(index: entry.index - 1)
            while try records.next(), self.isLeft(position) {
                if self.mayMatch(records) { found.append((position, records)) }
                position.skipped += 1
            }
        }
        return found
    }
}

extension Block {
    /// Returns the wanted events in their order, and decodes no others.
    fileprivate func events(
        in cluster: ClusterID, where isWanted: (MailSearch.Recipient, EventPosition) -> Bool
    ) throws -> [(MailSearch.Recipient, Event)] {
        var entries = EntryReader(self.entries)
        var found: [(MailSearch.Recipient, Event)] = []
        while let entry = try entries.next() {
            guard entry.index > 0 else { continue }
            var records = RecordReader(entry, in: self.entries)
            var position = EventPosition(index: entry.index - 1)
            while try records.next() {
                defer { position.skipped += 1 }
                guard EventKind(rawValue: records.kind) != nil else { continue }
                let recipient = MailSearch.Recipient(id: records.id, index: try records.recipient())
                if isWanted(recipient, position), let next = try records.event(of: cluster) {
                    found.append((recipient, next))
                }
            }
        }
        return found
    }
}

extension EventPosition {
    fileprivate func precedes(_ other: Self) -> Bool {
        self.index < other.index || self.index == other.index && self.skipped < other.skipped
    }
}
