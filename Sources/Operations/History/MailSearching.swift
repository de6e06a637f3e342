// MailSearching.swift - runs a search in short slices, for a limited time.
//
// Never     keeps the history's thread from new events and other readers for longer than a slice.

import Cluster
package import History
import Networking
package import Primitives

extension OperatorService {
    /// Ends with a full page, at the oldest event, or after `MailSearch.timeMax`.
    ///
    /// - Parameter account: who asks; nil for operators. One's searches share one slice, so
    ///   that nobody gets more of the thread by asking many times at once.
    package func run(
        _ given: MailSearch, for account: String?
    ) async throws(HistoryFailure) -> MailSearch {
        guard let thread = self.node.history else { throw .off }
        thread.countSearches(1, of: account)
        defer { thread.countSearches(-1, of: account) }
        let deadline = SystemClock.bootTime() + MailSearch.timeMax
        var search = given
        repeat {
            let slice = MailSearch.sliceTime / thread.countSearches(0, of: account)
            search = try await self.ask { [search] store throws(HistoryFault) in
                let end = min(deadline, SystemClock.bootTime() + slice)
                return try store.advance(search) { SystemClock.bootTime() >= end }
            }
        } while !search.isAtEnd && !search.isFull && SystemClock.bootTime() < deadline
        return search
    }

    /// The events that this node lacks, and the time of its oldest.
    package func historyExtent(
        since: WallTime?
    ) async throws(HistoryFailure) -> (cluster: ClusterID, gaps: [Gap], oldest: WallTime?) {
        let (gaps, oldest) = try await self.ask { $0.extent(since: since) }
        let state = await self.node.state()
        return (state.cluster, Self.real(gaps, lost: state.lostEvents), oldest)
    }
}
