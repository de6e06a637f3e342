// HistoryThread.swift - runs all work on the event history's files on one thread.
//
// `EventStore` compresses events and blocks on the disk, which no event loop may do. So the node's
// loop only appends each log entry's events to a buffer, at the cost of one lock and one copy. The
// thread swaps that buffer for a spare one when 256 KiB are waiting, when a job arrives, or after a
// second. A job is a closure that uses the store, and sees all entries that were added before it.
//
// For example, a message is delivered, and an operator searches for it a millisecond later. The
// search's job wakes the thread, which stores the waiting events first, so the search finds the
// delivery.
//
// If the disk hangs, at most 64 MiB of events wait. Later entries are dropped and become one gap in
// the history, which peers can fill. A shutdown waits at most 5 seconds for the thread.

package import Primitives
package import Storage

package final class HistoryThread: Sendable {
    /// A buffer that has held this many batches is freed instead of reused.
    private static let spareBatchesMax: Int = 8

    private static let waitingBytesMax = 64 << 20
    /// Fewer waiting bytes do not wake the thread.
    private static let batchBytes = 256 << 10
    /// Beyond this many waiting jobs, readers are refused.
    package static let jobsMax = 1024
    private static let closeTime = Duration.seconds(5)
    private static let upkeepInterval = Duration.seconds(1)

    /// A run is a range of consecutive log entries.
    private struct Run {
        var cluster: ClusterID
        var range: IndexRange
        /// The run begins at this offset in `Inbox.entries`.
        var start: Int
    }

    private struct Inbox {
        var entries = ByteWriter()
        /// The runs before `run`.
        var runs: [Run] = []
        var run: Run?
        var jobs: [@Sendable (EventStore) -> Void] = []
        var newest: UInt64 = 0
        var erasureVersion = 0
        /// An entry did not fit. All later ones are left out too, until the thread takes the rest.
        var hasOverflowed = false
        var isClosed = false
        var hasEnded = false
    }

    private let inbox = Monitor(Inbox())
    private let thread = Monitor<StorageThread?>(nil)
    private let searches = Monitor<[String?: Int]>([:])

    /// - Parameter status: called on the thread, about once a second.
    package init(
        directory: String, files: any FileSystem, limits: HistoryLimits,
        wallClock: @escaping @Sendable () -> WallTime,
        status: @escaping @Sendable (HistoryStatus) -> Void
    ) {
        let thread = StorageThread("history") {
            let store = EventStore(
                directory: directory, files: files, limits: limits, now: wallClock())
            var (spare, keptAt) = (ByteWriter(), wallClock())
            while self.work(store, &spare) {
                let now = wallClock()
                guard now < keptAt || now - keptAt >= Self.upkeepInterval else { continue }
                keptAt = now
                status(store.upkeep(at: now))
            }
            store.close()
            self.inbox.withLock { $0.hasEnded = true }
            self.inbox.signal()
        }
        self.thread.withLock { $0 = thread }
    }

    /// The last entry with events that was added.
    package var newest: UInt64 { self.inbox.withLock { $0.newest } }

    /// - Parameter records: see `EventRecorder`; empty for an entry without events.
    package func add(
        _ index: UInt64, of cluster: ClusterID, at time: WallTime, node: NodeName,
        _ records: [UInt8]
    ) {
        let isBatch = self.inbox.withLock { inbox in
            let before = inbox.entries.count
            if before + records.count > Self.waitingBytesMax { inbox.hasOverflowed = true }
            let fits = !inbox.hasOverflowed
            let after = fits ? index - 1 : index
            if let run = inbox.run, run.range.last != after {
                if run.range.after < run.range.last { inbox.runs.append(run) }
                inbox.run = nil
            }
            if inbox.run == nil {
                inbox.run = Run(
                    cluster: cluster, range: IndexRange(after: after, last: after), start: before)
            }
            inbox.run?.range.last = index
            guard records.count > 0 else { return false }
            inbox.newest = index
            if fits { inbox.entries.entry(index, at: time, node: node, records) }
            return before < Self.batchBytes && inbox.entries.count >= Self.batchBytes
        }
        if isBatch { self.inbox.signal() }
    }

    /// The state is that of `index`, from a checkpoint or a snapshot.
    package func skip(to index: UInt64, of cluster: ClusterID) {
        self.inbox.withLock { inbox in
            if let run = inbox.run { inbox.runs.append(run) }
            let range = IndexRange(after: index, last: index)
            inbox.run = Run(cluster: cluster, range: range, start: inbox.entries.count)
            inbox.newest = index
        }
    }

    /// Returns false, and does not run the job, after `close`, or if `waitingMax` jobs wait.
    @discardableResult
    package func run(
        waitingMax: Int = .max, _ job: @escaping @Sendable (EventStore) -> Void
    ) -> Bool {
        defer { self.inbox.signal() }
        return self.inbox.withLock { inbox in
            guard !inbox.isClosed, inbox.jobs.count < waitingMax else { return false }
            inbox.jobs.append(job)
            return true
        }
    }

    /// Changes whenever an erasure begins, reaches the history, or ends. Whoever keeps events in
    /// memory must read them again after a change.
    package var erasureVersion: Int { self.inbox.withLock { $0.erasureVersion } }

    /// Runs a job that tells the store of erasures. A reader who sees the new `erasureVersion` has
    /// its own job run after this one.
    package func runForErasures(_ job: @escaping @Sendable (EventStore) -> Void) {
        self.run(job)
        self.inbox.withLock { $0.erasureVersion += 1 }
    }

    /// Changes the number of an account's searches in progress, and returns it.
    @discardableResult
    package func countSearches(_ change: Int, of account: String?) -> Int {
        self.searches.withLock { counts in
            let count = counts[account, default: 0] + change
            counts[account] = count > 0 ? count : nil
            return count
        }
    }

    /// Blocks until the files are complete, or for `closeTime` if the disk hangs.
    package func close() {
        self.inbox.withLock { $0.isClosed = true }
        self.inbox.signal()
        guard self.inbox.wait(timeout: Self.closeTime, { $0.hasEnded ? true : nil }) != nil else {
            return
        }
        self.thread.withLock { $0.take() }?.join()
    }

    /// Returns false after the last round.
    private func work(_ store: EventStore, _ spare: inout ByteWriter) -> Bool {
        let rest = min(store.eraseIfDue() ?? Self.upkeepInterval, Self.upkeepInterval)
        _ = self.inbox.wait(timeout: rest) { inbox in
            rest == .zero || inbox.isClosed || !inbox.jobs.isEmpty
                || inbox.entries.count >= Self.batchBytes
                ? true : nil
        }
        let (runs, jobs, isClosed) = self.inbox.withLock { inbox in
            swap(&inbox.entries, &spare)
            inbox.hasOverflowed = false
            if let run = inbox.run.take() { inbox.runs.append(run) }
            defer { (inbox.runs, inbox.jobs) = ([], []) }
            return (inbox.runs, inbox.jobs, inbox.isClosed)
        }
        for (place, run) in runs.enumerated() {
            let end = place + 1 < runs.count ? runs[place + 1].start : spare.count
            store.add(run.range, of: run.cluster, spare.bytes, span: run.start..<end)
        }
        spare.bytes.removeAll(keepingCapacity: spare.count < Self.spareBatchesMax * Self.batchBytes)
        for job in jobs { job(store) }
        return !isClosed
    }
}
