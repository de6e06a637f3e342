// WaitPlace.swift - how much mail is ahead of a due delivery, from which its time is estimated.
//
// Cost      one call follows at most `stepsMax` links. Mail beyond that counts as the last in line.
// See       Operations/Queue/WaitForecast.swift.

package import Primitives
package import QueueModel

package struct WaitPlace: Equatable, Sendable {
    package var provider: String
    /// The `ThrottleKey.source` values that could send the delivery.
    package var sources: [String]
    package var account: String
    /// The rate of an account. One without a row has its rate in the settings.
    package var accountRate: AccountRate?
    /// About how many deliveries leave before this one: to the provider, and of the account.
    package var aheadAtProvider: Int
    package var aheadInAccount: Int
    /// About when the operator's limits let the delivery go. No limit counts beyond its end.
    package var limitedUntil = QueueTime.zero

    private static let stepsMax = 20_000

    /// Returns the places of those deliveries that are still in the queue and have no lease.
    package static func waitPlaces(of ids: [DeliveryID], at now: QueueTime, in queue: MailQueue)
        -> [DeliveryID: WaitPlace]
    {
        let slots = ids.map { queue.core.slot(of: $0) }.filter {
            $0 != Slot.none && [.queued, .deferred].contains(queue.core[$0].state)
        }
        var ranks: [UInt32: Int] = [:]
        var sources: [UInt32: [String]] = [:]
        var steps = Self.stepsMax
        let byLane = Dictionary(grouping: slots) { queue.core[$0].lane }
        for (lane, own) in byLane.sorted(by: { $0.key < $1.key }) {
            sources[lane] = queue.sources(ofDelivery: own[0], FeatureLevel.poolExpiry)
            var wanted = Set(own)
            var slot = queue.core.turns.lanes[lane].readyFirst
            var rank = 0
            while slot != Slot.none, !wanted.isEmpty, steps > 0 {
                if wanted.remove(slot) != nil { ranks[slot] = rank }
                slot = queue.core[slot].next
                rank += 1
                steps -= 1
            }
        }
        var places: [DeliveryID: WaitPlace] = [:]
        for slot in slots {
            let lane = queue.core[slot].lane
            let rank = ranks[slot] ?? Int(queue.core.turns.lanes[lane].ready)
            places[queue.core.id(of: slot)] = Self.place(
                of: slot, rank: rank, sources[lane] ?? [], now, in: queue)
        }
        return places
    }

    /// Returns the seconds until the delivery expires, or nil if it has left the queue.
    package static func secondsToExpiry(of id: DeliveryID, at now: QueueTime, in core: QueueCore)
        -> Double?
    {
        let slot = core.slot(of: id)
        guard slot != Slot.none else { return nil }
        return (Double(core.expiry(of: slot)) - Double(now.milliseconds)) / 1000
    }

    private static func place(
        of slot: UInt32, rank: Int, _ sources: [String], _ now: QueueTime, in queue: MailQueue
    )
        -> WaitPlace
    {
        let row = queue.core[slot]
        let provider = queue.core.destinations[queue.core.destinations[row.destination].provider]
        let lane = queue.core.turns.lanes[row.lane]
        let sender = queue.core.turns.senders[lane.sender]
        // The lanes take turns, so each other lane sends about as much first, if it has that much.
        let others = max(0, queue.core.sums.ready - Int(lane.ready))
        let siblings = lane.flow == Slot.none ? 1 : Int(queue.core.turns.flows[lane.flow].lanes)
        let atProvider = min(others, rank * max(0, Int(provider.flows) * siblings - 1))
        let inAccount = min(others, rank * max(0, Int(sender.flows) * siblings - 1))
        let ends: [QueueTime] = queue.limits(ofLane: row.lane, at: queue.time).map { rule, rate in
            let share = Double(rank + 1) / Double(max(1, lane.live))
            let ahead = share * Double(queue.core.turns.steerings.deliveries(under: rule))
            let wait: Double = ahead * Double(row.pending) * rate.per.inSeconds / Double(rate.count)
            let end: QueueTime = queue.records.ruleBook.orders[rule]?.until ?? queue.time
            return min(now + Duration.seconds(min(wait, (end - queue.time).inSeconds)), end)
        }
        return WaitPlace(
            provider: provider.name, sources: Set(sources).sorted(), account: sender.sender.name,
            accountRate: queue.pause(limiting: lane.sender)?.allowedRate ?? sender.rate,
            aheadAtProvider: Int(provider.providerLeases) + rank + atProvider,
            aheadInAccount: rank + inAccount, limitedUntil: ends.max() ?? now)
    }
}
