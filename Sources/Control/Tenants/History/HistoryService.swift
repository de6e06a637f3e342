// HistoryService.swift - the stream of events and traces, for the admin interface and webhooks.
//
// Never     passes a gap while a peer may have its events, or calls a cursor false because this
//           node is behind.

package import API
package import Cluster
package import Directories
package import History
import MailQueue
import NIOCore
import Networking
package import Primitives
package import QueueModel
import Raft
import SMTP
import Synchronization

package enum HistoryFailure: Error, Equatable, Sendable {
    case off
    case otherCluster
    case future
    /// This node is behind, or is fetching events.
    case catchingUp
    case noQuorum
    case stopping
    case unreadable(String)
}

package enum EventStart: Equatable, Sendable {
    case oldest, now
    case after(EventCursor)
}

package final class HistoryService: Sendable {
    private enum Limit {
        static let poll = Duration.milliseconds(50)
        /// For this node to catch up with a cursor, or to fill a gap.
        static let catchUp = Duration.seconds(2)
        /// For a search that finds less than a page.
        static let search = Duration.seconds(5)
        /// For this node to carry out an erasure that the other nodes have finished.
        static let erasure = Duration.seconds(10)
        /// For the history's thread to answer.
        static let answer = TimeAmount.seconds(30)
    }

    let node: NodeAccess
    let accounts: ClusterAccounts
    let keys: APIKeyDirectory
    let queue: any TenantQueue  // `any`: Operations is beside this target
    let searchLock = KeyedLock()
    let keepsSubjects = Mutex(false)
    let localAddresses = Mutex<LocalAddresses?>(nil)

    package init(
        _ node: NodeAccess, accounts: ClusterAccounts, keys: APIKeyDirectory, queue: any TenantQueue
    ) {
        self.node = node
        self.accounts = accounts
        self.keys = keys
        self.queue = queue
    }

    /// Runs the job once the history has no address that is said to be erased.
    ///
    /// - Parameter index: the job reads only events after this log index.
    func ask<R: Sendable>(
        after index: UInt64 = 0, _ job: @escaping @Sendable (EventStore) throws(HistoryFault) -> R
    ) async throws(HistoryFailure) -> R {
        let end = SystemClock.bootTime() + Limit.erasure
        while true {
            let result = try await self.askUnerased { store throws(HistoryFault) -> R? in
                store.mayHaveErasedEvents(after: index) ? nil : .some(try job(store))
            }
            if let result { return result }
            guard SystemClock.bootTime() < end else { throw .catchingUp }
            try await self.rest()
        }
    }

    /// Runs the job at once. Only the code that shows and erases addresses may use it.
    package func askUnerased<R: Sendable>(
        _ job: @escaping @Sendable (EventStore) throws(HistoryFault) -> R
    ) async throws(HistoryFailure) -> R {
        guard let thread = self.node.history else { throw .off }
        // Only the first completion of a promise counts.
        let promise = self.node.loop.makePromise(of: R.self)
        let hangs = HistoryFailure.unreadable("its disk is too slow, or hangs")
        let timer = self.node.loop.scheduleTask(in: Limit.answer) { promise.fail(hangs) }
        defer { timer.cancel() }
        let isTaken = thread.run(waitingMax: HistoryThread.jobsMax) { store in
            do throws(HistoryFault) {
                promise.succeed(try job(store))
            } catch {
                promise.fail(HistoryFailure.unreadable(error.reason))
            }
        }
        if !isTaken { promise.fail(HistoryFailure.unreadable("it is overloaded, or closed")) }
        do {
            return try await withTaskCancellationHandler {
                try await promise.futureResult.get()
            } onCancel: {
                promise.fail(HistoryFailure.stopping)
            }
        } catch {
            throw error as? HistoryFailure ?? .stopping
        }
    }

    private func rest() async throws(HistoryFailure) {
        guard await Periodic.wait(Limit.poll) else { throw .stopping }
    }

    /// Up to `limit` events. Waits up to `wait` for the first.
    package func events(
        _ start: EventStart, _ filter: EventFilter, limit: Int, wait: Duration
    ) async throws(HistoryFailure) -> (cluster: ClusterID, page: EventPage) {
        guard let thread = self.node.history else { throw .off }
        var all = EventPage(next: try await self.position(of: start))
        let began = SystemClock.bootTime()
        while true {
            let (state, newest) = (await self.node.state(), thread.newest)
            let (next, room) = (all.next, limit - all.events.count)
            let page = try await self.ask(after: next.index) { store throws(HistoryFault) in
                try store.page(after: next, filter, limit: room, lost: state.lostEvents)
            }
            all.events += page.events
            all.positions += page.positions
            all.gaps += page.gaps.filter { gap in
                let isEarlier = filter.since.map { gap.until ?? $0 < $0 } ?? false
                return !isEarlier && !(start == .oldest && gap.isFirst && gap.accounts == nil)
            }
            (all.next, all.isAtEnd) = (page.next, page.isAtEnd)
            let passed = SystemClock.bootTime() - began
            guard page.isAtEnd || page.isBlocked else {
                if all.events.count < limit, passed < Limit.search { continue }
                return (state.cluster, all)
            }
            if !all.events.isEmpty || !all.gaps.isEmpty { return (state.cluster, all) }
            if page.isBlocked {
                guard passed < max(wait, Limit.catchUp) else { throw .catchingUp }
                try await self.rest()
                continue
            }
            guard passed < wait else {
                // The consumer should wait at a node that hears of new events.
                if wait > .zero, !state.hasQuorum { throw .noQuorum }
                return (state.cluster, all)
            }
            repeat {
                try await self.rest()
            } while thread.newest == newest && SystemClock.bootTime() - began < wait
        }
    }

    private func position(of start: EventStart) async throws(HistoryFailure) -> EventPosition {
        let state = await self.node.state()
        guard state.cluster.raw != 0 else { throw .catchingUp }
        switch start {
        case .oldest: return EventPosition(index: 0)
        case .now:
            guard state.unavailability == nil else { throw .catchingUp }
            return EventPosition(index: state.applied.index)
        case .after(let cursor):
            guard cursor.cluster == state.cluster else { throw .otherCluster }
            let index = cursor.position.index + (cursor.position.skipped > 0 ? 1 : 0)
            if index <= state.applied.index { return cursor.position }
            guard await self.node.tryReadBarrier() else { throw .catchingUp }
            guard await index <= self.node.state().applied.index else { throw .future }
            return cursor.position
        }
    }

    /// - Parameter text: a queue id, a Message-ID or an address.
    package func trace(
        _ text: String, since: WallTime?, limit: Int, account: AccountID? = nil,
        scope: AccountScope? = nil, recipient: Int? = nil
    ) async throws(HistoryFailure) -> (cluster: ClusterID, trace: Trace) {
        let local = self.local
        let job: @Sendable (EventStore) throws(HistoryFault) -> (Search, UInt64) = {
            store throws(HistoryFault) in
            let search = try store.search(
                for: [text], since: since, limit: limit, account: account,
                recipient: recipient, local: local, scope: scope)
            return (search, store.lastMissingIndex)
        }
        var (search, missing) = try await self.ask(job)
        // Another node may have accepted the message a moment ago.
        if search.trace.messages.isEmpty, self.node.isClustered, await self.node.tryReadBarrier() {
            (search, missing) = try await self.ask(job)
        }
        let state = await self.node.state()
        var queued = QueuedEvents(upTo: missing, only: QueueID(text: text))
        let deadline = SystemClock.bootTime() + MailSearch.timeMax
        while !queued.isDone, search.wantsMore, !Task.isCancelled {
            // An account's trace ends like its search. An operator's reads the whole queue.
            if scope != nil, SystemClock.bootTime() >= deadline {
                search.cut()
                break
            }
            let entries = await self.nextEntries(of: &queued, in: Self.lines(of: scope?.owner))
            do {
                try search.take(queued: entries, of: state.cluster)
            } catch {
                throw .unreadable(error.reason)
            }
        }
        var trace = search.trace
        trace.gaps = Self.real(trace.gaps, lost: state.lostEvents)
        return (state.cluster, trace)
    }

    /// Returns the next slice of the queued mail, in the format of the history.
    func nextEntries(of queued: inout QueuedEvents, in lines: [String]) async -> [UInt8] {
        queued = await self.searchLock.holding(lines) { [queued] in
            await self.node.peek { queue, _ in
                var next = queued
                next.readSlice(of: queue)
                return next
            }
        }
        var entries = ByteWriter()
        for message in queued.slice {
            entries.entry(message.index, at: message.time, node: "", message.records)
        }
        return entries.bytes
    }

    /// What precedes the oldest event is no gap, unless a peer may have it.
    static func real(_ gaps: [Gap], lost: [IndexRange]) -> [Gap] {
        gaps.filter { gap in
            gap.accounts != nil || !gap.isFirst || gap.until == nil
                || !lost.contains { $0.contains(gap.range) }
        }
    }

    /// The `delivered` events that a cluster before a recovery has left for these messages.
    package func formerEnds(of ids: [QueueID]) async throws(HistoryFailure) -> [Event] {
        try await self.ask { store throws(HistoryFault) in try store.formerEnds(of: ids) }
    }
}

extension HistoryFailure: APIErrorConvertible {
    package var apiError: APIError {
        switch self {
        case .off: APIError(.conflict, "this node keeps no history: history.enabled is false")
        case .otherCluster:
            APIError(.conflict, "the cursor is of another cluster, or from before a recovery")
        case .future: APIError(.conflict, "the cursor is from the future: the log ends before it")
        case .catchingUp:
            APIError(.catchingUp, "this node does not have these events yet; try again, or another")
        case .noQuorum: APIError(.noQuorum, "this node has no leader, so it hears of no new events")
        case .stopping: APIError(.stopping, "the node is stopping")
        case .unreadable(let reason): APIError(.disk, "the history cannot be read: \(reason)")
        }
    }
}
