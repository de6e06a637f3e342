// EventStore+Reading.swift - the stream of events, traces, and blocks for peers.
//
// Limits    each call reads a bounded number of blocks, since new events wait meanwhile.
// Fails     a damaged segment is repaired, and the call starts again.

package import Primitives
package import QueueModel
package import SMTP

/// A file cannot be read now, for example for want of descriptors.
package struct HistoryFault: Error, Sendable {
    package var reason: String
}

extension EventStore {
    private enum Limit {
        static let pageBlocks = 128
        static let traceBlocks = 2048
        static let exportBytes = 256 << 10
        static let repairs = 16
        static let resends = 100
    }

    private struct Damage: Error {
        // `unsafe`: thrown and caught on the store's thread.
        nonisolated(unsafe) var segment: Segment
        var error: any Error
    }

    func reading<R>(_ segment: Segment, _ body: () throws -> R) throws -> R {
        do {
            return try body()
        } catch let error where Self.isDamage(error) {
            throw Damage(segment: segment, error: error)
        }
    }

    func repairing<R>(_ body: () throws -> R) throws(HistoryFault) -> R {
        guard self.isLoaded else { throw HistoryFault(reason: "see the node's log") }
        for _ in 0..<Limit.repairs {
            do {
                return try body()
            } catch let damage as Damage {
                self.repair(damage.segment, after: damage.error)
            } catch {
                throw error as? HistoryFault ?? HistoryFault(reason: "\(error)")
            }
        }
        throw HistoryFault(reason: "damaged files are being repaired")
    }

    // MARK: The stream.

    /// - Parameter lost: ranges that no peer has. Any other gap ends the page.
    package func page(
        after position: EventPosition, _ filter: EventFilter, limit: Int, lost: [IndexRange]
    ) throws(HistoryFault) -> EventPage {
        try self.repairing {
            var page = EventPage(next: position)
            var blocks = Limit.pageBlocks
            let own = self.own
            while page.next.index < self.end, page.events.count < limit, blocks > 0 {
                let after = page.next.index
                let later = own.lazy.filter { $0.last > after }
                if let segment = later.first(where: { $0.after <= after }) {
                    try self.reading(segment) {
                        try self.read(segment, filter, limit, &blocks, into: &page)
                    }
                    continue
                }
                let last = after < self.floor ? self.floor : later.map(\.after).min() ?? self.end
                let range = IndexRange(after: after, last: last)
                let isLost = self.isSettled && lost.contains { $0.contains(range) }
                page.isBlocked = after >= self.floor && !isLost
                if page.isBlocked { break }
                page.gaps.append(self.gap(range))
                page.next = EventPosition(index: last)
            }
            page.isAtEnd = page.next.index >= self.end
            let passed = IndexRange(after: max(position.index, self.floor), last: page.next.index)
            let names: Set<String>? = filter.account.map { [$0.name] } ?? filter.accounts
            if let gap = self.thinnedGap(in: passed, of: names) { page.gaps.append(gap) }
            return page
        }
    }

    private func read(
        _ segment: Segment, _ filter: EventFilter, _ limit: Int, _ blocks: inout Int,
        into page: inout EventPage
    ) throws {
        let since = filter.since?.milliseconds ?? 1
        let keys = filter.keys
        let blockKeys = keys ?? filter.account?.searchKey.map { [$0] }
        let wanted = segment.index.newest < since ? [] : try blockKeys.map { try segment.find($0) }
        let table = wanted?.isEmpty == true ? [] : try segment.table()
        for (number, row) in table.enumerated() where row.last > page.next.index {
            guard blocks > 0, page.events.count < limit else { return }
            if row.newest >= since, wanted?.contains(number) != false {
                blocks -= 1
                let bytes = try segment.block(number, of: table).entries
                var entries = EntryReader(bytes)
                while let entry = try entries.next() {
                    guard entry.index > page.next.index, entry.time >= since else { continue }
                    guard try self.read(entry, in: bytes, filter, keys, limit, into: &page) else {
                        return
                    }
                }
            }
            page.next = EventPosition(index: row.last)
        }
        page.next = EventPosition(index: segment.last)
    }

    /// Returns false if the page became full before the entry's end.
    private func read(
        _ entry: EntrySpan, in bytes: [UInt8], _ filter: EventFilter, _ keys: [UInt64]?,
        _ limit: Int, into page: inout EventPage
    ) throws -> Bool {
        if entry.index > page.next.index + 1 { page.next = EventPosition(index: entry.index - 1) }
        var (records, count) = (RecordReader(entry, in: bytes), 0)
        while try records.next() {
            count += 1
            guard count > page.next.skipped else { continue }
            guard page.events.count < limit else { return false }
            page.next.skipped = count
            guard
                filter.kinds.isEmpty
                    || filter.kinds.contains(where: { $0.rawValue == records.kind }),
                keys?.contains(where: records.has) != false,
                filter.hasAccount(of: records),
                let event = try records.event(of: self.cluster), filter.matches(event)
            else { continue }
            page.events.append(event)
            page.positions.append(page.next)
        }
        page.next = EventPosition(index: entry.index)
        return true
    }

    // MARK: Traces.

    /// The messages whose queue id, Message-ID, sender or recipient is one of `texts`. A
    /// recipient's address gives only that recipient's events.
    ///
    /// - Parameter since: messages without an event from this time on are left out.
    package func search(
        for texts: [String], since: WallTime?, limit: Int, account: AccountID? = nil,
        recipient: Int? = nil, local: LocalAddresses? = nil,
        scope: AccountScope? = nil
    ) throws(HistoryFault) -> Search {
        let ids = texts.compactMap { QueueID(text: $0) }
        let keys = texts.flatMap { SearchAddress($0, local: local).keys }
        func begin(_ ids: [QueueID]) -> Search {
            var search = Search(keys, ids: ids, since: since?.milliseconds ?? 1, limit: limit)
            search.account = account
            search.scope = scope
            search.recipient = recipient
            return search
        }
        var found = try self.run(begin(ids))
        // A Message-ID without a domain can look like a queue id.
        if found.trace.messages.isEmpty, !ids.isEmpty {
            let byName = try self.run(begin([]))
            if !byName.trace.messages.isEmpty { found = byName }
        }
        let messages = found.trace.messages
        var names: Set<String>? = (account?.name ?? scope?.owner).map { [$0] }
        var start = since
        // A queue id names one message, which only its own account's later losses can affect.
        if ids.count == 1, messages.count == 1, let event = messages[0].first, event.id == ids[0] {
            names = [event.message.account.name]
            start = event.kind == .accepted ? event.time : nil
        }
        found.extent = self.extent(since: since, of: [])
        found.extent.gaps = self.thinnedGaps(since: start, of: names) + found.extent.gaps
        return found
    }

    private func run(_ given: Search) throws(HistoryFault) -> Search {
        try self.repairing {
            var search = given
            var blocks = Limit.traceBlocks
            for segment in self.segments.reversed()
            where !search.completed.contains(segment.cluster) {
                if segment.index.newest < search.since, search.unfinished.isEmpty { continue }
                try self.reading(segment) { try self.search(segment, &search, &blocks) }
            }
            return search
        }
    }

    private func search(_ segment: Segment, _ search: inout Search, _ blocks: inout Int) throws {
        var table: [BlockRow] = []
        var before = SegmentIndex.blocksMax
        var keys: Set<UInt64> = []
        var numbers: [Int] = []
        let owned = try search.account?.searchKey.map { try segment.find([$0]) }
        while true {
            // Once no new message is wanted, the ids of those that were found narrow the search.
            let newest = before < table.count ? table[before].newest : segment.index.newest
            let wanted = search.keys(at: newest)
            if !wanted.isSubset(of: keys) || wanted.isEmpty {
                keys = wanted
                numbers = keys.isEmpty ? [] : try segment.find(keys).filter { $0 < before }.sorted()
                if let owned { numbers.removeAll { !owned.contains($0) } }
            }
            guard let number = numbers.popLast() else { return }
            guard blocks > 0 else { return search.cut() }
            if table.isEmpty { table = try segment.table() }
            guard number < table.count else { continue }
            (before, blocks) = (number, blocks - 1)
            try search.take(try segment.block(number, of: table), of: segment.cluster)
        }
    }

    /// The events of one recipient, the newest first, back to its delivery or its acceptance.
    ///
    /// - Parameter isSame: tells the message from others that had its id before a recovery.
    package func events(
        of id: QueueID, recipient: Int, where isSame: (Event) -> Bool
    ) throws(HistoryFault) -> [Event] {
        try self.repairing {
            var (found, blocks) = ([Event](), Limit.traceBlocks)
            for segment in self.segments.reversed() {
                let isComplete = try self.reading(segment) {
                    let numbers = try segment.find([SearchKey.of(id)]).sorted(by: >)
                    let table = numbers.isEmpty ? [] : try segment.table()
                    for number in numbers where number < table.count && blocks > 0 {
                        blocks -= 1
                        let events = try segment.block(number, of: table)
                            .events(of: segment.cluster) {
                                try $0.id == id && $0.recipient() == recipient
                            }
                        for event in events.reversed() where isSame(event) {
                            found.append(event)
                            if event.kind == .delivered || event.kind == .accepted { return true }
                        }
                    }
                    return false
                }
                if isComplete { break }
            }
            return found
        }
    }

    /// The last resends of a message since this event of it, the oldest first.
    package func resends(of original: Event) throws(HistoryFault) -> [QueueID] {
        let text = original.id.text
        return try self.repairing {
            var (ids, blocks) = ([QueueID](), Limit.traceBlocks)
            for segment in self.segments.reversed()
            where segment.cluster == original.cluster && segment.last >= original.index {
                try self.reading(segment) {
                    let numbers = try segment.find([SearchKey.of(text)]).sorted(by: >)
                    let table = numbers.isEmpty ? [] : try segment.table()
                    for number in numbers where number < table.count && blocks > 0 {
                        blocks -= 1
                        let events = try segment.block(number, of: table)
                            .events(of: segment.cluster) { !$0.detailSpans.resendOf.isEmpty }
                        for event in events.reversed()
                        where event.message.resendOf == text && ids.count < Limit.resends {
                            if event.kind == .accepted, !ids.contains(event.id) {
                                ids.append(event.id)
                            }
                        }
                    }
                }
            }
            return ids.reversed()
        }
    }

    /// The events in the history of former clusters that have ended recipients of these messages.
    package func formerEnds(of ids: [QueueID]) throws(HistoryFault) -> [Event] {
        let (wanted, keys) = (Set(ids), ids.map(SearchKey.of))
        let kinds = [EventKind.delivered, .returned, .expired, .dropped].map(\.rawValue)
        return try self.repairing {
            guard self.isSettled else { throw HistoryFault(reason: "some files cannot be stored") }
            var events: [Event] = []
            for segment in self.segments where segment.cluster != self.cluster {
                try self.reading(segment) {
                    let numbers = try segment.find(keys).sorted()
                    let table = numbers.isEmpty ? [] : try segment.table()
                    for number in numbers where number < table.count {
                        events += try segment.block(number, of: table).events(of: segment.cluster) {
                            kinds.contains($0.kind) && wanted.contains($0.id)
                        }
                    }
                }
            }
            return events
        }
    }

    // MARK: For peers.

    /// The first blocks that have entries of `wanted`; none if this node has none.
    package func export(_ wanted: IndexRange, bytesMax: Int) throws(HistoryFault) -> [UInt8] {
        // The peer would take a block without the largest owners' events for a complete one.
        let thinned = self.thinning.last
        let range = IndexRange(after: max(wanted.after, thinned), last: wanted.last)
        guard range.after < range.last else { return [] }
        return try self.repairing {
            var out: [UInt8] = []
            for segment in self.own
            where segment.last > range.after && segment.after < range.last
                && out.count < Limit.exportBytes
            {
                try self.reading(segment) {
                    let table = try segment.table()
                    for number in table.indices where table[number].last > range.after {
                        var block = try segment.block(number, of: table)
                        if block.range.after < thinned {
                            block.entries = try block.bytes { $0 > thinned }
                            block.range.after = thinned
                        }
                        let bytes = self.encode(block)
                        if out.count + bytes.count <= bytesMax { out += bytes }
                        if table[number].last >= range.last || out.count >= Limit.exportBytes {
                            break
                        }
                    }
                }
            }
            return out
        }
    }
}
