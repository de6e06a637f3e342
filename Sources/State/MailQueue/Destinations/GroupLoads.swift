// GroupLoads.swift - what waits in each group of deliveries, and for what: for `posthouse why`.

package import Primitives
package import QueueModel
package import SMTP

/// The deliveries of one destination.
package struct GroupLoad: Equatable, Sendable {
    /// All mail of an account with a rate is due for a moment, until the leader grants it.
    private static let grantTime = Duration.seconds(1)

    package var name: String
    /// The name itself, unless a node has assigned another provider.
    package var provider: String
    package var due = 0
    /// The part of `due` that waits for an operator's limit.
    package var limited = 0
    package var leased = 0
    /// Includes due deliveries of a suspended destination or a paused provider.
    package var deferred = 0
    package var held = 0
    package var suspendedUntil: QueueTime?
    package var suspension: Reply?

    /// Whether this node has seen a recent delivery of clients' mail to one of the groups.
    package static func hasDelivered(in groups: [String], at now: QueueTime, _ queue: MailQueue)
        -> Bool
    {
        groups.compactMap(queue.statistics.recent.lastDelivery).contains {
            now - $0 < FlowSurvey.patience
        }
    }

    /// The destinations that are suspended, or have mail whose time has come. Visits them all.
    package static func all(at now: QueueTime, in queue: MailQueue) -> [GroupLoad] {
        queue.core.destinations.slots.compactMap { slot in
            let row = queue.core.destinations[slot]
            let isSuspended = row.suspendedUntil > now.milliseconds
            guard row.live > row.scheduled || isSuspended else { return nil }
            var load = GroupLoad(
                name: row.name, provider: queue.core.destinations[row.provider].name)
            if !isSuspended {
                load.due = Int(row.ready) - queue.pausedCount(ofDestination: slot, at: now)
            }
            (load.leased, load.held) = (Int(row.leased), Int(row.held))
            load.deferred = Int(row.queued + row.deferred) - load.due
            if queue.core.turns.pausedSenders > 0 {
                for lane in queue.core.lanes(to: slot) {
                    let paused = queue.pausedCounts(of: queue.core.turns.lanes[lane], at: now)
                    (load.due, load.deferred) = (
                        load.due - paused.due, load.deferred - paused.stopped
                    )
                    load.held += paused.due + paused.stopped
                }
            }
            load.limited = min(load.due, queue.limitedCount(ofDestination: slot, at: now))
            if isSuspended {
                load.suspendedUntil = QueueTime(milliseconds: row.suspendedUntil)
                load.suspension = queue.core.verdicts[row.reason]?.reply
            }
            return load
        }
    }

    /// The senders that have due mail in these groups, by name, each once. `hasRate` is set only
    /// if that rate holds some of the mail back.
    package static func dueSenders(in groups: [String], at now: QueueTime, _ queue: MailQueue)
        -> [Sender]
    {
        var senders: Set<Sender> = []
        for slot in groups.map(queue.core.destinations.find) where slot != Slot.none {
            for lane in queue.core.lanes(to: slot) {
                let first = queue.core.turns.lanes[lane].readyFirst
                guard first != Slot.none else { continue }
                var sender = queue.core.sender(ofLane: lane)
                sender.stream = .transactional
                sender.pool = queue.core.pool(ofLane: lane)
                sender.hasRate =
                    WaitCause.waitsForRate(lane: lane, in: queue)
                    && queue.core.age(of: queue.core[first].message, at: now) >= Self.grantTime
                senders.insert(sender)
            }
        }
        return senders.sorted { ($0.name, $0.pool) < ($1.name, $1.pool) }
    }
}

/// A delivery that waits for its retry time.
package struct Deferral: Equatable, Sendable {
    package var until: QueueTime
    package var verdict: Verdict?
}

extension QueueFilter {
    /// Whether mail to this domain, or to this address of it, can match.
    ///
    /// - Parameter group: the destination that the routes give the domain.
    package func canMatch(domain: String, address: String?, group: String) -> Bool {
        if let to = self.to?.lowercased() {
            guard address.map({ $0.lowercased() == to }) ?? to.hasSuffix("@\(domain)") else {
                return false
            }
        }
        if let hop { return Self.names(group, hop) }
        return self.domain ?? domain == domain
    }
}
