// MailSearching.swift - runs a search in short slices, for a limited time.
//
// Never     gives the history's thread more than two slices at once: an operator's, and an
//           account's.

import Cluster
package import History
import MailQueue
import Networking
package import Primitives

extension HistoryService {
    /// A slice that ends within a block has to read it again, so it must not be too short.
    private static let slicePartsMax = 4

    /// Ends with a full page, at the oldest event, or after `MailSearch.timeMax`.
    ///
    /// - Parameter account: who asks; nil for operators.
    package func run(
        _ given: MailSearch, for account: String?
    ) async throws(HistoryFailure) -> MailSearch {
        guard let thread = self.node.history else { throw .off }
        thread.countSearches(1, of: account)
        defer { thread.countSearches(-1, of: account) }
        let deadline = SystemClock.bootTime() + MailSearch.timeMax
        let lines = Self.lines(of: account)
        var search = given
        search.includesQueue = true
        var queued: (walk: QueuedEvents, entries: [UInt8]?)?
        repeat {
            if let position = search.queuePosition {
                let missing = try await self.ask { $0.lastMissingIndex }
                var walk = queued?.walk ?? QueuedEvents(upTo: min(position, missing))
                var entries = queued?.entries
                if entries == nil { entries = await self.nextEntries(of: &walk, in: lines) }
                let step = try await self.searchLock.holding(lines) { () throws(HistoryFailure) in
                    try await self.slice(
                        of: search, overQueued: entries ?? [], rest: walk.last, until: deadline)
                }
                search = step.search
                queued = !step.isSliceDone ? (walk, entries) : walk.isDone ? nil : (walk, nil)
                continue
            }
            // Shorter slices bring the turn of a quick search sooner.
            let parts = min(Self.slicePartsMax, thread.countSearches(0, of: account))
            search = try await self.searchLock.holding(lines) { () throws(HistoryFailure) in
                try await self.slice(of: search, MailSearch.sliceTime / parts, until: deadline)
            }
        } while !search.isAtEnd && !search.isFull && !Task.isCancelled
            && SystemClock.bootTime() < deadline
        return search
    }

    /// An account has one place in the line of all accounts, however often it asks.
    static func lines(of account: String?) -> [String] {
        account.map { ["account \($0)", "accounts"] } ?? ["operators"]
    }

    private func slice(
        of search: MailSearch, overQueued entries: [UInt8], rest: UInt64, until deadline: Instant
    ) async throws(HistoryFailure) -> (search: MailSearch, isSliceDone: Bool) {
        guard SystemClock.bootTime() < deadline else { return (search, false) }
        return try await self.ask { store throws(HistoryFault) in
            let end = SystemClock.bootTime() + MailSearch.sliceTime
            return try store.advance(search, overQueued: entries, rest: rest) {
                SystemClock.bootTime() >= end
            }
        }
    }

    private func slice(
        of search: MailSearch, _ time: Duration, until deadline: Instant
    ) async throws(HistoryFailure) -> MailSearch {
        // On a disk that hangs, those in line must not wait for it one after another.
        guard SystemClock.bootTime() < deadline else { return search }
        return try await self.ask { store throws(HistoryFault) in
            let end = min(deadline, SystemClock.bootTime() + time)
            return try store.advance(search) { SystemClock.bootTime() >= end }
        }
    }

    /// The events that this node lacks, and the time of its oldest.
    package func historyExtent(
        since: WallTime?, of account: String?
    ) async throws(HistoryFailure) -> (cluster: ClusterID, gaps: [Gap], oldest: WallTime?) {
        let names: Set<String>? = account.map { [$0] }
        let (gaps, oldest) = try await self.ask { $0.extent(since: since, of: names) }
        let state = await self.node.state()
        return (state.cluster, Self.real(gaps, lost: state.lostEvents), oldest)
    }
}
