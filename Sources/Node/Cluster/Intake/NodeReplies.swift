// NodeReplies.swift - tells the queue which clients have had their 250, and which have not.
//
// A reply that was just written can still be lost with the machine or with a load balancer's
// connection. So the node reports it only after it has lived on for a while. The replies that a
// dead node has not reported are those of about its last two seconds.
//
// Cost      one command a second at most, for which no client waits.
// See       MailQueue's Repeats.swift.

import DequeModule
import Primitives
import QueueModel
import Replication

struct UnreportedReplies {
    /// The report follows within one more second.
    private static let proofTime = Duration.milliseconds(1500)

    private var written = Deque<(id: QueueID, at: Instant)>()
    private var unanswered = Deque<QueueID>()

    mutating func noteVerdict(_ id: QueueID, at now: Instant) { self.written.append((id, now)) }

    /// The verdict has not reached the client.
    mutating func noteUnanswered(_ id: QueueID) {
        guard let index = self.written.lastIndex(where: { $0.id == id }) else { return }
        self.written.remove(at: index)
        self.unanswered.append(id)
    }

    /// Returns nil if nothing is due.
    mutating func takeReport(at now: Instant) -> ReplyReport? {
        var report = ReplyReport()
        while let first = self.written.first, now - first.at >= Self.proofTime,
            report.answered.count < ReplyReport.idsMax
        {
            report.answered.append(self.written.removeFirst().id)
        }
        while report.unanswered.count < ReplyReport.idsMax, let id = self.unanswered.popFirst() {
            report.unanswered.append(id)
        }
        return report == ReplyReport() ? nil : report
    }
}

extension Node {
    /// Call each second, and before the session is closed.
    func reportReplies(at now: Instant) {
        while let report = self.replies.takeReport(at: now) {
            if self.context.machine.session == .none {
                // The others took this node for dead, and have put its last messages in doubt.
                self.context.machine.submitLate(.replies(report))
                self.planTurn()
            } else {
                self.propose(.replies(report), .nothing)
            }
        }
    }
}
