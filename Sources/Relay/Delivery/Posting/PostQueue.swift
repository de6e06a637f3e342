// PostQueue.swift - the requests for one URL on one node, and whether the application is down.
//
// An application may hang on one message. So a message has only one request at a time, however many
// recipients it has, and retries leave some requests free for new mail.

import DequeModule
import NIOCore
import NodeAPI
import Primitives
import QueueModel

final class PostQueue {
    enum Limit {
        static let requests = 8
        static let retries = 6
        /// This many new messages must fail in a row before the application counts as down.
        static let failures = 3
        /// The least time between two retries of all mail after an outage. Each deferral adds to
        /// it, so that an application that comes and goes cannot keep the queue busy.
        static let recoveryPause = TimeAmount.seconds(60)
        static let pausePerDeferral = TimeAmount.milliseconds(10)
    }

    struct Request {
        let batch: RecipientBatch
        let lease: Lease
        let attempt: PostAttempt
        let task: Task<Void, Never>
    }

    var waiting = Deque<RecipientBatch>()
    var running: [Request] = []
    private(set) var isDown = false
    private var failed: Set<QueueID> = []
    private var deferrals: Int64 = 0
    /// The queue groups in which an outage has deferred mail.
    private var groups: Set<String> = []
    private var nextRecovery = NIODeadline.distantPast

    /// The place in `waiting` of the batch that may start now.
    var next: Int? {
        guard self.running.count < Limit.requests else { return nil }
        let retries = self.running.count { $0.lease.delivery.attempt > 1 }
        let busy = self.running.map { $0.lease.delivery.id.message }
        return self.waiting.firstIndex { batch in
            guard let lease = batch.lease else { return false }
            return (lease.delivery.attempt == 1 || retries < Limit.retries)
                && !busy.contains(lease.delivery.id.message)
        }
    }

    func isUnused(at now: NIODeadline) -> Bool {
        self.waiting.isEmpty && self.running.isEmpty && self.failed.isEmpty && self.groups.isEmpty
            && now >= self.nextRecovery
    }

    func take(where isWanted: (RecipientBatch) -> Bool) -> [RecipientBatch] {
        let taken = Array(self.waiting.filter(isWanted))
        self.waiting.removeAll(where: isWanted)
        return taken
    }

    func noteDeferral(of delivery: LeasedDelivery, concernsAllMail: Bool) {
        if delivery.attempt == 1, !self.isDown { self.failed.insert(delivery.id.message) }
        self.isDown = self.isDown || concernsAllMail || self.failed.count >= Limit.failures
        guard self.isDown else { return }
        self.deferrals += 1
        self.groups.insert(delivery.destination)
    }

    /// - Parameter retries: whether this node should then retry the mail that has waited.
    func endOutage(retries: Bool) {
        if self.isDown, !retries { self.groups = [] }
        self.isDown = false
        self.failed = []
    }

    /// Returns the groups whose mail should be retried now, because an outage has ended.
    func takeRecoveredGroups(at now: NIODeadline) -> [String] {
        guard !self.isDown, !self.groups.isEmpty, now >= self.nextRecovery else { return [] }
        self.nextRecovery = now + max(Limit.recoveryPause, Limit.pausePerDeferral * self.deferrals)
        self.deferrals = 0
        defer { self.groups = [] }
        return self.groups.sorted()
    }
}
