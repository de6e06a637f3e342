// SessionTimeouts.swift - ends an SMTP session that is idle, too slow or too old.
//
// Standard  RFC 5321 §4.5.3.2.7. `SessionLimits` has the times.

import NIOCore
import NodeAPI
import Primitives
import SMTP

extension SessionHandler {
    /// Timeouts take minutes. For the status, a message that stands still this long is refused.
    private static let silence = TimeAmount.seconds(10)

    /// One task per connection, which sleeps until the next deadline could have passed.
    func arm(_ context: ChannelHandlerContext) {
        self.timer?.cancel()
        var deadline = min(self.idleDeadline, context.eventLoop.now + Self.silence)
        if !self.isOverdue { deadline = min(deadline, self.sessionDeadline) }
        if self.session.hasTransaction { deadline = min(deadline, self.transactionDeadline) }
        if self.isEnding { deadline = context.eventLoop.now + Self.lastReplyTime }
        let loop = context.eventLoop.assumeIsolated()
        self.timer = loop.scheduleTask(deadline: deadline) {
            self.timer = nil
            self.wake(context)
        }
    }

    private var idleDeadline: NIODeadline {
        self.lastReadAt + TimeAmount(self.rules.limits.idle)
    }

    private var sessionDeadline: NIODeadline {
        self.renewal.time + TimeAmount(self.rules.limits.session)
    }

    private var transactionDeadline: NIODeadline {
        let limit = self.rules.limits.transaction(bytes: self.session.contentBytes)
        return self.transactionAt + TimeAmount(limit)
    }

    private func wake(_ context: ChannelHandlerContext) {
        if self.isEnding {
            // The client did not read its last reply.
            return context.close(promise: nil)
        }
        let now = context.eventLoop.now
        if now >= self.sessionDeadline, self.session.messages > self.renewal.messages,
            !self.isOverdue, self.mayStillRelay
        {
            self.renewal = (now, self.session.messages)
        }
        if !self.isOverdue, now >= self.sessionDeadline {
            self.isOverdue = true
            if self.session.stop(.sessionTooLong, into: &self.out) == .close {
                self.close(context)
            }
        }
        self.countSilence(now - self.lastReadAt)
        // The delay is ours, not the client's. Queue and filters have their own timeouts.
        if self.session.isAwaitingAnswer || self.isQueueFull { self.lastReadAt = now }
        if self.session.isAwaitingVerdict || self.isQueueFull {
            self.transactionAt = now
        } else if now >= self.idleDeadline {
            self.expire(.idle, context)
        } else if self.session.hasTransaction, now >= self.transactionDeadline {
            self.expire(.sessionTooLong, context)
        }
        if !self.isEnding { self.arm(context) }
    }

    private func countSilence(_ time: TimeAmount) {
        guard time >= Self.silence else { return }
        if self.session.isAwaitingAnswer {
            self.countRefusal(IntakeMeter.noAnswer)
        } else if self.stalledAt != self.lastReadAt, !self.isQueueFull,
            self.session.unfinishedMessage != nil
        {
            // Only once, since a single connection that hangs is no outage.
            self.stalledAt = self.lastReadAt
            self.countRefusal(IntakeMeter.noContent)
        }
    }

    private func expire(_ reply: ServerReply, _ context: ChannelHandlerContext) {
        guard !self.isEnding else { return }
        self.session.expire(reply, into: &self.out)
        self.close(context)
    }
}
