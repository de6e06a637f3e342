// WaitingTimes.swift - how long the queued recipients have waited, in the form of the statistics.
//
// A time to delivery that counts only delivered mail looks best when the most mail is stuck. So
// each waiting recipient counts too, as if it were delivered now.
//
// Mail to a small provider, or to a full mailbox, counts in the period in which it was accepted.
// Otherwise five days of mail to dead domains would decide the figures of the last hour.
//
// Never     counts held, scheduled or test mail, or archive copies.
// Cost      one pass over the messages, in slices. No envelope is decoded.
// See       Tenants' StatsReader, which adds these buckets to the stored ones.

package import Primitives
package import QueueModel
import SMTP

package struct WaitingTimes: Sendable {
    private static let sliceMessages = 2000
    /// If the queue has more destinations, those with few deliveries share one name.
    private static let destinationsMax = 1000
    private static let fewDeliveries: UInt32 = 10

    /// Consecutive recipients with the same key, of about the same age.
    private struct Run {
        var recipients: UInt64
        let wait: Duration
        /// The time at which they count.
        let time: WallTime
    }

    private var runs: [BatchKey: [Run]] = [:]

    package init() {}

    package mutating func add(_ later: WaitingTimes) {
        self.runs.merge(later.runs, uniquingKeysWith: +)
    }

    /// Counts the next messages. Advances `cursor`; its `isDone` marks the end.
    ///
    /// - Parameter provider: translates the queue's name of a provider, and tells whether that
    ///   provider is built in, in the settings, or the host of a route.
    package init(
        at now: QueueTime, wall: WallTime, cursor: inout QueueCursor, in queue: MailQueue,
        provider: (String) -> (name: String, isNamed: Bool)
    ) {
        var providers: [UInt32: (name: String, isNamed: Bool)] = [:]
        var key = BatchKey()
        queue.core.walk(QueueFilter(), &cursor, steps: Self.sliceMessages) { message in
            let row = queue.core.messages[message]
            let wait = queue.core.age(of: message, at: now)
            for index in 0..<row.recipientCount where row.status(index) == .pending {
                let slot = row.deliverySlot(of: index)
                let delivery = queue.core[slot]
                guard delivery.state != .held, delivery.state != .scheduled,
                    !queue.core.isPaused(slot), !row.isCopy(index)
                else { continue }
                var found =
                    providers[delivery.destination] ?? provider(queue.core.providerName(of: slot))
                providers[delivery.destination] = found
                if !found.isNamed, queue.core.destinations.count > Self.destinationsMax,
                    queue.core.destinations[delivery.destination].live < Self.fewDeliveries
                {
                    found.name = "(other)"
                }
                guard row.writeKey(to: &key, provider: found.name) else { return true }
                let countsNow =
                    found.isNamed && queue.core.verdicts[row.verdict(index)]?.isAboutMailbox != true
                self.add(wait, at: countsNow ? wall : wall + (.zero - wait), to: key)
            }
            return true
        }
    }

    private mutating func add(_ wait: Duration, at time: WallTime, to key: BatchKey) {
        let place = (self.runs[key]?.count ?? 0) - 1
        if let last = self.runs[key]?.last, (wait...wait * 1.01).contains(last.wait),
            Resolution.minute.period(of: last.time) == Resolution.minute.period(of: time)
        {
            self.runs[key]?[place].recipients += 1
        } else {
            self.runs[key, default: []].append(Run(recipients: 1, wait: wait, time: time))
        }
    }

    /// Returns the buckets of these sections, which must be of one dimension, for each period that
    /// has any.
    ///
    /// - Parameter account: leaves out the mail of all other accounts.
    package func buckets(
        of sections: [StatisticsSection], account: String?, _ resolution: Resolution,
        in periods: Range<Int64>
    ) -> [(period: Int64, buckets: PackedTallies)] {
        var batches: [Int64: StatisticsBatch] = [:]
        let name = account?.lowercased()
        for (key, runs) in self.runs where name == nil || key.owner.name == name {
            for run in runs where periods.contains(resolution.period(of: run.time)) {
                var batch =
                    batches.removeValue(forKey: resolution.period(of: run.time))
                    ?? StatisticsBatch()
                let place = batch.place(of: key)
                batch.tallies[place].addDelivery(
                    afterMilliseconds: UInt64(clamping: run.wait.inMilliseconds),
                    count: run.recipients)
                batches[resolution.period(of: run.time)] = batch
            }
        }
        return batches.sorted { $0.key < $1.key }.flatMap { period, batch in
            let all = batch.buckets(of: sections.prefix(1).map(\.dimension))
            return sections.map { (period, all[$0.number]) }
        }
    }
}
