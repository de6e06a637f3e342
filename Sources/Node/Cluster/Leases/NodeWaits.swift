// NodeWaits.swift - the leader makes waiting mail due when its cause has ended early.
//
// Takes     a call each second.
// Gives     commands that wake deliveries, one at a time.
// See       MailQueue's Waking.swift, which decides what to wake.

import MailQueue
import NIOCore
import Primitives
import QueueModel
import Replication

struct Waking {
    var review = WaitReview()
    fileprivate var isRunning = false
}

extension Node {

    func wakeWaitingMail() {
        if !self.waking.isRunning { self.takeWakingStep() }
    }

    private func takeWakingStep() {
        self.waking.isRunning = false
        guard self.phase == .ready, self.context.machine.isReadyLeader,
            self.context.machine.session != .none
        else {
            self.waking.review = WaitReview()
            return
        }
        let now = self.queueTime
        let deliveries = self.waking.review.step(
            at: now, in: self.context.machine.queue.core, self.context.machine.queue.roster,
            self.context.machine.queue.throttle)
        self.waking.isRunning = true
        guard !deliveries.isEmpty else { return self.endWakingStep() }
        // If the command is lost, the leader or its session has changed, and all mail is woken.
        let action = QueueAction(waking: deliveries)
        self.propose(.admin(action), .answer { _ in self.endWakingStep() })
    }

    private func endWakingStep() {
        self.waking.isRunning = self.waking.review.isSearching && self.phase == .ready
        guard self.waking.isRunning else { return }
        self.context.slices.add { self.takeWakingStep() }
    }
}
