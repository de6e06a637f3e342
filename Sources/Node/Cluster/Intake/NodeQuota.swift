// NodeQuota.swift - enforces the queue quota: refusal of new mail, a problem and a metric.

import Logging
import MailQueue
import Metrics
import NodeAPI
import Replication
import Settings

extension Node {
    private static let quotaUsed = Gauge(label: "posthouse_queue_quota_used_ratio")

    var isQueueFull: Bool { self.owners.quota.isOver || self.memory.isFull }

    /// Runs after each batch of entries, so that a full queue refuses the next MAIL.
    func checkQuota() {
        self.memory.check()
        let load = self.context.machine.queue.load
        guard self.owners.quota.update(messages: UInt64(load.messages), bytes: load.storedBytes)
        else {
            return
        }
        self.updateObstacle()
        if self.owners.quota.isOver {
            self.logger.error(
                "the queue is full: new mail is refused with 452",
                metadata: ["messages": "\(load.messages)", "bytes": "\(load.storedBytes)"])
            self.context.raise(.quota, "the queue is full: new mail is refused with 452")
        } else {
            self.logger.notice("the queue has room again")
            self.context.end(.quota)
        }
    }

    func sampleQuota() {
        let load = self.context.machine.queue.load
        Self.quotaUsed.record(
            self.owners.quota.usedRatio(messages: UInt64(load.messages), bytes: load.storedBytes))
    }

    /// Applies new limits immediately.
    func useQuota(_ relay: Settings.Relay) {
        self.owners.statedMessagesMax = relay.maxQueuedMessages
        self.owners.quota.bytesMax = UInt64(relay.maxQueuedBytes)
        self.owners.keep()
        self.checkQuota()
    }
}
