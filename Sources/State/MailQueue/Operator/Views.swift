// Views.swift - what operators see: the counts of the queue, and lists by filter.
//
// Cost      counts are maintained incrementally. Lists walk messages in arrival order, in slices
//           sized by the caller, so a million messages never block the loop.

package import Primitives
package import QueueModel
package import SMTP

/// Sums over the whole queue.
package struct QueueCounts: Equatable, Sendable {
    package var messages = 0
    /// Pending recipients.
    package var recipients = 0
    /// Deliveries that wait only for a lease.
    package var due = 0
    package var leased = 0
    /// Waiting for their time, or for the end of their destination's suspension.
    package var deferred = 0
    package var held = 0
    package var scheduled = 0
    package var reportsOwed = 0
    package var storedBytes: UInt64 = 0
    package var originalBytes: UInt64 = 0
    /// Since when the oldest message waits, queue time; nil: none does.
    package var oldest: QueueTime?

    /// What operators see: as `counts`, but mail that a provider's pause stops is deferred, not
    /// due. Due mail of a paused account is held.
    package static func shown(at now: QueueTime, in queue: MailQueue) -> QueueCounts {
        var counts = queue.core.counts
        for slot in queue.stoppedDestinations(at: now)
        where !queue.core.destinations[slot].isSuspended {
            let paused = queue.pausedCount(ofDestination: slot, at: now)
            counts.due -= paused
            counts.deferred += paused
        }
        guard queue.core.turns.pausedSenders > 0 else { return counts }
        for lane in queue.core.turns.lanes.unordered {
            let paused = queue.pausedCounts(of: queue.core.turns.lanes[lane], at: now)
            counts.due -= paused.due
            counts.deferred -= paused.stopped
            counts.held += paused.due + paused.stopped
        }
        return counts
    }
}

package struct DeliveryView: Equatable, Sendable {
    package var id: DeliveryID
    package var destination: String
    /// The pending addresses that match the filter.
    package var recipients: [String]
    /// Their envelope indexes, ascending.
    package var indexes: [UInt16]
    /// Whether these are all of the delivery's pending recipients.
    package var isWhole: Bool
    /// A due delivery of a suspended destination or a paused provider shows as deferred.
    package var state: DeliveryState
    /// Counted attempts only.
    package var attempts: UInt32
    /// Queue time; nil: in flight, held, or due. `WaitForecast` adds estimates.
    package var nextAttempt: QueueTime?
    /// Who holds the lease.
    package var node: NodeName?
    package var lastReply: Reply?
    package var stop: DeliveryStop?
    package var cause: WaitCause?
    /// What holds its first recipient.
    package var heldBy: HoldCause?
    /// Only the samples of `posthouse why` have this value.
    package var deferral: Deferral?
    /// The move and the limits that apply to it.
    package var rules: [Rule] = []
    /// False for mail that only shows as held, because its account is paused.
    package var isOnHold: Bool {
        if case .account = self.stop { false } else { self.state == .held }
    }
    /// `lastReply` as one line for people.
    package var lastReplyText: String? { self.lastReply?.summary }

    package struct Rule: Equatable, Sendable {
        package var id: UInt64
        package var order: SteeringOrder
    }
}

package struct MessageView: Equatable, Sendable {
    package var queueID: QueueID
    package var sender: String
    package var originalBytes: UInt64
    package var acceptedAt: WallTime
    package var receivedFrom: String
    /// The matching deliveries; all of them for `view(_:)`.
    package var deliveries: [DeliveryView]
    /// Recipients that have ended, whatever the filter.
    package var ended: Int
    package var reportsOwed: Int
    /// The subject among these facts is only for those who may read content.
    package var facts = Facts<MessageFact>()
    /// It has come with a test key.
    package var isTest = false
    /// The sender's times; see `Timing`.
    package var sendAt: WallTime?
    package var expiresAt: WallTime?
    /// Its place in the order of arrival, the same on all nodes.
    package var order: UInt64 = 0

    package var account: String? { self.facts[text: .account] }
}

package enum MailListing {
    /// The whole message; nil: not in the queue (any more).
    package static func view(_ queueID: QueueID, in queue: MailQueue) -> MessageView? {
        let slot = queue.core.find(queueID)
        return slot == Slot.none ? nil : Self.view(slot, Selection.all, in: queue)
    }

    /// Visits at most `steps` messages, and returns `limit` of the matches and their number.
    package static func list(
        _ filter: QueueFilter, cursor: inout QueueCursor, steps: Int, limit: Int,
        in queue: MailQueue
    ) -> (messages: [MessageView], total: Int) {
        var views: [MessageView] = []
        var total = 0
        let selection = Selection(filter, in: queue)
        queue.core.walk(filter, &cursor, steps: steps) { slot in
            if views.count < limit {
                if let view = Self.view(slot, selection, in: queue) {
                    views.append(view)
                    total += 1
                }
            } else if Self.matches(slot, selection, in: queue) {
                total += 1
            }
            return true
        }
        return (views, total)
    }

    /// Matching deliveries of the next messages, oldest first, for a `QueueAction`. Stops after the
    /// message that reaches `limit`. Advances `cursor`; its `isDone` marks the end.
    package static func match(
        _ filter: QueueFilter, cursor: inout QueueCursor, steps: Int, limit: Int,
        in queue: MailQueue
    ) -> [DeliveryView] {
        var found: [DeliveryView] = []
        let selection = Selection(filter, in: queue)
        queue.core.walk(filter, &cursor, steps: steps) { slot in
            guard let view = Self.view(slot, selection, in: queue) else { return true }
            found += view.deliveries
            return found.count < limit
        }
        return found
    }

    static func matches(_ slot: UInt32, _ selection: Selection, in queue: MailQueue) -> Bool {
        if selection.selector.conditions.isEmpty, !selection.selectsDeliveries,
            !selection.filter.steers
        {
            return Self.matchesAge(slot, selection.filter, in: queue.core, time: queue.time)
        }
        return Self.view(slot, selection, in: queue) != nil
    }

    private static func matchesAge(
        _ slot: UInt32, _ filter: QueueFilter, in core: QueueCore, time: QueueTime
    ) -> Bool {
        let age = core.age(of: slot, at: time)
        if let older = filter.older, age < older { return false }
        if let newer = filter.newer, age > newer { return false }
        if let index = filter.enqueuedBefore, core.messages[slot].order >= index { return false }
        return true
    }

    /// Nil: nothing of the message matches.
    private static func view(_ slot: UInt32, _ selection: Selection, in queue: MailQueue)
        -> MessageView?
    {
        guard Self.matchesAge(slot, selection.filter, in: queue.core, time: queue.time) else {
            return nil
        }
        let contents = queue.core.messages[slot].contents
        let row = queue.core.messages[slot]
        var mail = MailTraits(
            contents.envelope, receivedFrom: contents.receivedFrom, bytes: contents.originalBytes)
        mail.id = row.queueID
        if selection.filter.steers, queue.core.client(of: slot, contents.envelope).sender == nil {
            // A stranger has chosen the recipient and much of the text of such a report.
            if row.flags.contains(.isReport) { return nil }
            // A stranger's mail from before `FeatureLevel.incoming` has no mark of its own.
            mail.isIncoming = true
        }
        guard selection.selector.matches(mail, ignoring: .ofRecipient),
            !selection.filter.steers || selection.selector.maySteer(mail)
        else { return nil }
        let filter = selection.filter
        let spared = selection.spared.filter { $0.selector.matches(mail, ignoring: .ofRecipient) }
        var ended = 0
        var chosen = [[UInt16]](repeating: [], count: row.deliveryCount)
        let shown = Confinement.shownRecipients(of: contents.envelope, filter)
        for (index, recipient) in shown.enumerated() {
            guard let recipient else { continue }
            if row.status(index) != .pending {
                ended += 1
            } else if queue.selects(recipient, at: index, of: slot, selection),
                !spared.contains(where: {
                    queue.selects(contents.envelope.recipients[index], at: index, of: slot, $0)
                })
            {
                chosen[Int(row.delivery(of: index))].append(UInt16(index))
            }
        }
        var views: [DeliveryView] = []
        for index in 0..<row.deliveryCount where !chosen[index].isEmpty {
            let delivery = row.deliverySlot(UInt16(index))
            if filter.steers, !queue.isMovable(delivery) { continue }
            var view = Self.view(of: delivery, chosen[index], in: queue)
            if let state = filter.state, view.state != state { continue }
            WaitCause.explain(&view, of: delivery, in: queue)
            view.recipients = chosen[index].compactMap { shown[Int($0)]?.address }
            if filter.isConfined {
                Confinement.confine(&view, delivery, of: contents.envelope, in: queue.core)
            }
            views.append(view)
        }
        // A message with only pending reports has no deliveries. Only a wide filter shows it.
        let isWide = !selection.selectsDeliveries
        guard !views.isEmpty || isWide && row.liveDeliveries == 0 else { return nil }
        let timing = contents.timing
        return MessageView(
            queueID: row.queueID, sender: contents.envelope.sender,
            originalBytes: contents.originalBytes,
            acceptedAt: contents.acceptedAt, receivedFrom: contents.receivedFrom,
            deliveries: views, ended: ended, reportsOwed: row.reports.count,
            facts: contents.envelope.facts,
            isTest: contents.envelope.simulation == .all,
            sendAt: timing.isScheduled ? timing.start : nil, expiresAt: timing.end,
            order: row.order)
    }

    /// Without the addresses.
    static func view(of slot: UInt32, _ indexes: [UInt16], in queue: MailQueue) -> DeliveryView {
        let row = queue.core[slot]
        let destination = queue.core.destinations[row.destination]
        var view = DeliveryView(
            id: queue.core.id(of: slot), destination: destination.name, recipients: [],
            indexes: indexes,
            isWhole: indexes.count == Int(row.pending), state: row.state, attempts: row.attempts)
        view.heldBy = indexes.first.flatMap { queue.holdCause(of: $0, in: slot) }
        // What stops its destination today says nothing about its day.
        if row.state == .scheduled { return view }
        let now = queue.time.milliseconds
        let isDue =
            row.state == .queued || row.state == .deferred && row.payload <= now
        let stop = queue.stop(of: slot, at: queue.time)
        view.stop = stop?.cause
        let until = max(destination.suspendedUntil, stop?.until?.milliseconds ?? 0)
        if isDue, queue.core.isPaused(slot) {
            (view.state, view.lastReply) = (.held, queue.pauseReply(of: slot))
            view.stop = .account(queue.core.sender(ofLane: row.lane).name)
            return view
        }
        if isDue { view.state = until > now ? .deferred : .queued }
        if view.state == .deferred {
            let own = row.state == .deferred ? row.payload : 0
            view.nextAttempt = QueueTime(milliseconds: max(own, until))
        }
        if row.state == .leased,
            let index = queue.roster.sessionIndex(of: SessionID(raw: row.payload))
        {
            view.node = queue.roster.nodeName(at: index)
        }
        // While the destination is suspended, the reason for that is the latest reply.
        if destination.suspendedUntil > now, row.state != .leased {
            view.lastReply = queue.core.verdicts[destination.reason]?.reply
            if view.lastReply != nil { return view }
        }
        let message = queue.core.messages[row.message]
        if let heard = indexes.first(where: { message.verdict(Int($0)) != 0 }) {
            view.lastReply = queue.core.verdicts[message.verdict(Int(heard))]?.reply
        }
        if view.lastReply == nil {
            view.lastReply = queue.sharedVerdict(of: slot, level: FeatureLevel.poolExpiry)?.reply
        }
        return view
    }

    /// At most `limit` messages, oldest first, and how many match in all.
    package static func list(
        _ filter: QueueFilter, limit: Int, in queue: MailQueue
    ) -> (messages: [MessageView], total: Int) {
        var cursor = QueueCursor()
        var all: (messages: [MessageView], total: Int) = ([], 0)
        while !cursor.isDone {
            let left = limit - all.messages.count
            let slice = Self.list(filter, cursor: &cursor, steps: .max, limit: left, in: queue)
            all.messages += slice.messages
            all.total += slice.total
        }
        return all
    }
}
