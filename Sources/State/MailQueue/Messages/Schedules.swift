// Schedules.swift - starts mail at its sender's time, and ends it at its sender's limit.
//
// A sender can give a message a start (`send_at`) and a time limit (`expires_in`). Both become wall
// times, but `apply` must not read a clock. The leader therefore proposes the command `keepTime`,
// with a reading of its wall clock and the deliveries that are due. Every node compares the times
// with that reading, so it does not matter how long the cluster was down.
//
// For example, a message for 09:00 is accepted at 08:00, and gets the flag `awaitsTime`. Every
// change of a delivery's state passes through `enter`, which turns `queued` into `scheduled` while
// the flag is set. So even a hold and a release at 08:30 cannot send the message early. At 09:00,
// `keepTime` clears the flag and sets the message's stamp, from which its age is measured.
//
// Two heaps index the deliveries that wait for a start or have a limit. They are empty while no
// mail has such times. One `keepTime` starts about 1,000 recipients and ends as many.
//
// Started messages keep their place in the list of messages, on which cursors and backups rely.
// Their stamps are counted separately, to find the oldest message without a scan.
//
// See       Timing; LeasedDelivery.isPastLimit (never late);
//           Docs/Internals/Delivery.md#scheduling.

package import Primitives
package import QueueModel
import SMTP

extension MessageFlags {
    /// The flags that a new message gets for its times.
    init(timingOf message: Enqueue, level: UInt8) {
        self = []
        guard level >= FeatureLevel.scheduling, message.envelope.hasTiming else { return }
        let timing = Timing(message.envelope.facts, acceptedAt: message.acceptedAt)
        if timing.isScheduled { self.formUnion([.awaitsTime, .wasScheduled]) }
        if timing.end != nil { self.insert(.hasLimit) }
    }

    /// The message was scheduled, and its stamp is the time of its start.
    var hasStarted: Bool { self.intersection([.awaitsTime, .wasScheduled]) == .wasScheduled }
}

extension StaticPart.Head {
    var timing: Timing { Timing(self.envelope.facts, acceptedAt: self.acceptedAt) }
}

extension WallTime {
    var heapKey: UInt64 { UInt64(max(0, self.milliseconds)) }
}

extension MailQueue {
    /// A `keepTime` starts messages with about this many recipients at most, and ends as many.
    static let timedRecipientsMax = 1000

    // MARK: The leader

    /// Returns the command that is due when the leader's wall clock shows `wall`, if any. Propose
    /// it before the commands of `nextWork`, so that those lease nothing that it ends.
    package func timedWork(at wall: WallTime) -> Command? {
        guard let first = self.nextTimedWork, first <= wall else { return nil }
        var ids: [DeliveryID] = []
        for heap in [self.core.timetable.ends, self.core.timetable.starts] {
            var left = Self.timedRecipientsMax
            heap.visit(upTo: wall.heapKey) { slot in
                ids.append(self.core.id(of: slot))
                left -= self.core.message(of: slot).recipientCount
                return left > 0
            }
        }
        return Command(.keepTime(wall, ids.sorted()))
    }

    /// `timedWork` next has a command at this time. The value is nil if no time is pending.
    package var nextTimedWork: WallTime? {
        let key = min(
            self.core.timetable.starts.first ?? .max, self.core.timetable.ends.first ?? .max)
        return key == .max ? nil : WallTime(milliseconds: Int64(clamping: key))
    }

    // MARK: Applying

    /// Rechecks each delivery that the leader listed.
    mutating func keepTime(
        _ wall: WallTime, _ ids: [DeliveryID]
    ) -> CommandResult {
        var changed: UInt32 = 0
        var collector = ReportCollector()
        for id in ids {
            let slot = self.core.slot(of: id)
            guard slot != Slot.none else { continue }
            if self.core.timetable.starts.key(of: slot) ?? .max <= wall.heapKey {
                self.start(self.core[slot].message)
                changed += 1
            } else if self.core.timetable.ends.key(of: slot) ?? .max <= wall.heapKey,
                let ended = self.leaveAtTimeLimit(slot)
            {
                self.endOnAccount(ended, .expired, &collector, from: .none)
                changed += 1
            }
        }
        self.settle(&collector, from: .none)
        return .changed(deliveries: changed, inFlight: 0)
    }

    /// The message's age counts from now on. Suppression and pause are checked at each grant, and
    /// the sender's domain at each attempt.
    private mutating func start(_ message: UInt32) {
        self.core.startMessage(message, time: self.time)
        self.statistics.noteStart(of: self.core.messages[message], in: self.records)
        for slot in self.liveDeliveries(of: message) where self.core[slot].state == .scheduled {
            self.leave(slot)
            self.enter(slot, .queued)
        }
    }

    func liveDeliveries(of message: UInt32) -> [UInt32] {
        (0..<self.core.messages[message].deliveryCount)
            .map { self.core.messages[message].deliverySlot(UInt16($0)) }.filter { $0 != Slot.none }
    }

    /// Drops all of a message, unless its time has come. None of it was ever leased until then.
    mutating func withdraw(
        _ queueID: QueueID, by: String
    ) -> CommandResult {
        let message = self.core.find(queueID)
        guard message != Slot.none else { return .refused(.unknown) }
        guard self.core.messages[message].flags.contains(.awaitsTime) else {
            return .late(recipients: UInt32(self.core.messages[message].recipientCount))
        }
        self.events.reason = Self.withdrawalReason
        var collector = ReportCollector()
        for slot in self.liveDeliveries(of: message) {
            self.leave(slot)
            self.endOnAccount(slot, .dropped(by: by), &collector, from: .none)
        }
        self.settle(&collector, from: .none)
        // Nobody may resend what its sender has taken back.
        self.records.dropKept(queueID)
        return .cancelled
    }

    /// The `dropped` events of a `withdraw` have this reason.
    package static let withdrawalReason = "Cancelled before its time"
}
