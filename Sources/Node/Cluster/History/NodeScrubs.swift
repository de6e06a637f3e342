// NodeScrubs.swift - starts scrubs often enough for `history.scrub_within`.
//
// Why       text waits for the next scrub to begin, and then for its end. Each gets half the time.
// See       Docs/Internals/Storage.md#scrubbing.

import Logging
import NIOCore
import Networking
import Primitives
import Storage

/// `@unchecked Sendable`: confined to the node's loop.
final class NodeScrubs: @unchecked Sendable {
    /// After a start, which does not know when the last scrub was.
    private static let shortWait = Duration.seconds(900)

    private let context: NodeContext
    private var begunAt = SystemClock.bootTime()
    /// When the last complete scrub began, or the process.
    private var cleanAt = SystemClock.bootTime()
    private var hasRun = false
    private var isRunning = false
    private var hasWarned = false

    init(_ context: NodeContext) { self.context = context }

    /// Call once a second.
    func keep(within limit: Duration, at now: Instant) {
        if now - self.cleanAt > max(limit, Self.shortWait), !self.hasWarned {
            self.hasWarned = true
            self.context.logger.warning(
                "deleted text stays on the disk beyond history.scrub_within: check the free space")
        }
        let wait = self.hasRun ? limit / 2 : min(limit / 2, Self.shortWait)
        guard !self.isRunning, now - self.begunAt >= wait, self.context.phase == .ready,
            !FileQuota.isExhausted
        else { return }
        self.isRunning = true
        self.begunAt = now
        self.context.storage.scrub { result in self.context.loop.execute { self.ended(result) } }
    }

    private func ended(_ result: Result<Void, SnapshotError>) {
        self.isRunning = false
        // A failure is not retried sooner: each scrub may copy most of the queue's bodies.
        self.hasRun = true
        switch result {
        case .success, .failure(.absent):
            self.hasWarned = false
            self.cleanAt = self.begunAt
            self.context.logger.info("deleted text is scrubbed from the disk")
        case .failure(.closed): break
        case .failure(let error):
            self.context.logger.warning(
                "the checkpoint cannot be scrubbed", metadata: ["error": "\(error)"])
        }
    }
}
