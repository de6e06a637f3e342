// Search.swift - collects the messages of a trace while blocks are read from new to old.

import Primitives
import QueueModel

package struct Search: Sendable {
    /// Bounds the answer. An event counts as its stored bytes and the names of its JSON members.
    static let bytesMax = 32 << 20
    private static let jsonBytes = 900

    let since: Int64
    /// Only this account's events; see `Event.selected`.
    var account: AccountID?
    /// This is set if an account or a platform asks.
    var scope: AccountScope?
    /// Only the events of the recipient with this index.
    var recipient: Int?
    private let asked: Set<UInt64>
    private let limit: Int
    private let isForOneID: Bool
    /// Clusters whose older segments cannot have more: the asked id was accepted later.
    private(set) var completed: Set<ClusterID> = []
    /// The newest first, like the events of each.
    private var ids: [QueueID] = []
    private var events: [QueueID: [Event]] = [:]
    /// Segments that an operator has copied may overlap.
    private var seen: Set<String> = []
    /// Messages whose acceptance has not been reached.
    private(set) var unfinished: Set<QueueID> = []
    private var hasMore = false
    /// What the history lacks, and when it begins.
    var extent: (gaps: [Gap], oldest: WallTime?) = ([], nil)
    private var bytes = 0

    /// - Parameter ids: if there are any, `keys` are not looked for.
    init(_ keys: [UInt64], ids: [QueueID], since: Int64, limit: Int) {
        self.asked = Set(ids.isEmpty ? keys : ids.map(SearchKey.of))
        self.isForOneID = ids.count == 1
        self.since = since
        self.limit = limit
    }

    /// What to look for in blocks whose events are no newer than `time`.
    func keys(at time: Int64) -> Set<UInt64> {
        self.hasMore || time < self.since ? Set(self.unfinished.map(SearchKey.of)) : self.asked
    }

    package mutating func cut() { (self.hasMore, self.unfinished) = (true, []) }

    /// - Parameter isQueued: the events stand for queued mail, and must repeat no stored ones.
    mutating func take(_ block: Block, of cluster: ClusterID, isQueued: Bool = false) throws {
        var bytes = self.bytes
        let found = try block.events(of: cluster) { records in
            guard bytes <= Self.bytesMax, !self.hasMore || self.events[records.id] != nil,
                self.asked.contains(where: records.has),
                try self.recipient.map({ try records.recipient() == $0 }) != false,
                try self.isShown(records, of: cluster)
            else { return false }
            bytes += records.size + Self.jsonBytes
            return true
        }
        self.bytes = bytes
        defer { if bytes > Self.bytesMax { self.cut() } }
        for event in found.reversed() where !event.kind.isAboutAccount {
            if isQueued,
                self.events[event.id]?.contains(where: {
                    $0.kind == .accepted && $0.details.recipient == event.details.recipient
                }) == true
            {
                continue
            }
            if self.events[event.id] == nil {
                guard event.time.milliseconds >= self.since else { continue }
                guard self.ids.count < self.limit else {
                    self.hasMore = true
                    continue
                }
                self.ids.append(event.id)
                self.unfinished.insert(event.id)
            }
            guard self.seen.insert(event.eventID).inserted else { continue }
            self.events[event.id, default: []].append(event)
            guard event.kind == .accepted || event.kind == .refused else { continue }
            self.unfinished.remove(event.id)
            if self.isForOneID { self.completed.insert(cluster) }
        }
    }

    /// Whether the event is the account's, and has what is asked for among the parts that it sees.
    private func isShown(_ records: RecordReader, of cluster: ClusterID) throws -> Bool {
        var records = records
        if let scope {
            let event = try records.event(of: cluster)?.shown(within: scope)
            return self.asked.contains { event?.has($0) == true }
        }
        guard let account else { return true }
        let whole = try records.event(of: cluster)
        guard let event = whole?.selected(for: account, isConfined: false) else {
            return false
        }
        return self.asked.contains(where: event.has)
    }

    /// Whether older events could add to the trace.
    package var wantsMore: Bool { self.completed.isEmpty && !self.keys(at: .max).isEmpty }

    package var trace: Trace {
        Trace(
            messages: self.ids.map { (self.events[$0] ?? []).reversed() }, hasMore: self.hasMore,
            gaps: self.extent.gaps, oldest: self.extent.oldest)
    }
}

extension Block {
    /// - Parameter thoroughly: decode each event too, which is many times slower.
    func isWellFormed(thoroughly: Bool) -> Bool {
        var (entries, last) = (EntryReader(self.entries), self.range.after)
        do {
            while let entry = try entries.next() {
                guard entry.index > last, entry.index <= self.range.last else { return false }
                last = entry.index
                var records = RecordReader(entry, in: self.entries)
                while try records.next() {
                    if thoroughly { _ = try records.event(of: ClusterID(raw: 0)) }
                }
            }
            return true
        } catch {
            return false
        }
    }

    func events(of cluster: ClusterID, where isWanted: (RecordReader) throws -> Bool) throws
        -> [Event]
    {
        var (entries, events) = (EntryReader(self.entries), [Event]())
        while let entry = try entries.next() {
            var records = RecordReader(entry, in: self.entries)
            while try records.next() {
                if try isWanted(records), let event = try records.event(of: cluster) {
                    events.append(event)
                }
            }
        }
        return events
    }
}
