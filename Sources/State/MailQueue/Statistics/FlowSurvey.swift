// FlowSurvey.swift - the totals of the newest mail, with samples of what has not been delivered.
//
// Cost      independent of the queue's size: a few lookups for each cohort that still waits.
// See       RecentMail; Operations' FlowVerdict, which judges it.

import Charges
package import Primitives
import QueueModel
package import SMTP

package struct FlowSurvey: Sendable {
    /// Unconfirmed failures, and senders that have fallen silent, count for this long.
    package static let memory = Duration.seconds(900)
    /// Mail may take this long before it counts as late.
    package static let patience = Duration.seconds(25)
    static let accountsMax = 16
    static let controlsMax = 32

    /// One recipient.
    package struct Sample: Sendable {
        package enum State: Sendable {
            case due, leased, deferred, held, failed
            /// It waits for a rate or a daily limit that the queue knows of.
            case throttled
        }

        /// Whose mail a charge or a pause stops.
        package enum Stop: Sendable { case everybody, sender }

        package var state: State
        package var destination: String
        package var provider = ""
        package var pool = ""
        /// These numbers tell messages and mailboxes apart.
        package var message: UInt64 = 0
        package var mailbox: UInt64 = 0
        /// The time since the message came.
        package var age = Duration.zero
        var cameAt = QueueTime.zero
        package var account = ""
        package var reply: Reply?
        /// The judge's classification of `reply`. A failure to connect has none.
        package var replyClass: ReplyClass?
        package var scope: ReplyScope?
        package var stop: Stop?
        /// Since the last delivery to its destination; nil if none is known.
        package var sinceDelivery: Duration?

        package init(_ state: State, _ destination: String) {
            (self.state, self.destination) = (state, destination)
        }
    }

    /// The recipients that came at about the same time.
    package struct Cohort: Sendable {
        package var age: Duration
        package var delivered = 0
        package var failed = 0
        package var waiting = 0
        package var samples: [Sample] = []
    }

    package struct Series: Sendable {
        /// The newest first.
        package var cohorts: [Cohort] = []
        /// Since the last delivery, of older mail too.
        package var sinceDelivery: Duration?
    }

    /// A domain that has accepted mail, and that a probe can therefore connect to.
    package struct Control: Sendable {
        package var destination: String
        package var sinceDelivery: Duration
        /// The account whose last delivery went to this domain, or "" for mail without an account.
        package var account: String?

        package init(destination: String, sinceDelivery: Duration, account: String? = nil) {
            self.destination = destination
            self.sinceDelivery = sinceDelivery
            self.account = account
        }
    }

    /// The mail of clients that may relay.
    package var all = Series()
    package var incoming = Series()
    /// The best targets for a probe come first. There are more than a probe needs, because a domain
    /// may be listed several times, and several domains may belong to one provider.
    package var controls: [Control] = []
    /// The accounts with the most mail that is not delivered.
    package var accounts: [(name: String, series: Series)] = []
    /// Up to two of the accounts that have sent lately; "" stands for mail without one.
    package var senders: [String] = []

    package init() {}

    package static func taken(at now: QueueTime, in queue: MailQueue) -> FlowSurvey {
        let recent = queue.statistics.recent
        var survey = FlowSurvey()
        survey.all = Self.survey(recent.all, at: now, in: queue)
        survey.incoming = Self.survey(recent.incoming, at: now, in: queue)
        survey.controls = recent.controls(at: now)
        var senders =
            recent.withoutAccountAt.map { now - $0 < FlowSurvey.memory } == true ? [""] : []
        var ranked: [(rank: Int, name: String, series: RecentMail.Series)] = []
        for (name, series) in recent.accounts {
            if now - series.newest < FlowSurvey.memory { senders.append(name) }
            let (failed, waiting) = series.cohorts.reduce((0, 0)) {
                ($0.0 + $1.failed, $0.1 + $1.waiting)
            }
            // Backlogs that move must not hide a small account whose mail stands still.
            let moves = series.deliveredAt.map { now - $0 < FlowSurvey.patience } == true
            let rank = failed + (moves ? min(1, waiting) : waiting)
            if rank > 0 { ranked.append((rank, name, series)) }
        }
        survey.senders = Array(senders.sorted().prefix(2))
        ranked.sort { ($1.rank, $0.name) < ($0.rank, $1.name) }
        for one in ranked.prefix(FlowSurvey.accountsMax) {
            survey.accounts.append((one.name, Self.survey(one.series, at: now, in: queue)))
        }
        return survey
    }

    private static func survey(_ series: RecentMail.Series, at now: QueueTime, in queue: MailQueue)
        -> FlowSurvey.Series
    {
        var result = FlowSurvey.Series(sinceDelivery: series.deliveredAt.map { now - $0 })
        for cohort in series.cohorts.reversed() {
            let end = QueueTime(milliseconds: (cohort.period + 1) * series.periodMilliseconds)
            var shown = FlowSurvey.Cohort(
                age: now - min(now, end), delivered: cohort.delivered, waiting: cohort.waiting)
            shown.failed = cohort.failed
            shown.samples = cohort.failures
            for (message, recipient) in cohort.samples {
                if let one = Self.sample(recipient, of: message, at: now, in: queue) {
                    shown.samples.append(one)
                }
            }
            for index in shown.samples.indices {
                let last = queue.statistics.recent.lastDelivery(
                    to: shown.samples[index].destination)
                shown.samples[index].sinceDelivery = last.map { now - $0 }
                shown.samples[index].age = now - min(now, shown.samples[index].cameAt)
            }
            result.cohorts.append(shown)
        }
        return result
    }

    /// Nil: the recipient no longer waits.
    private static func sample(
        _ recipient: Int, of id: QueueID, at now: QueueTime, in queue: MailQueue
    ) -> FlowSurvey.Sample? {
        let place = queue.core.find(id)
        guard place != Slot.none, queue.core.messages[place].status(recipient) == .pending else {
            return nil
        }
        let message = queue.core.messages[place]
        let slot = message.deliverySlot(of: recipient)
        let row = queue.core[slot]
        let destination = queue.core.destinations[row.destination]
        // Mail that waits behind the attempts at its destination shares their fate.
        var sample = FlowSurvey.Sample(destination.leased > 0 ? .leased : .due, destination.name)
        sample.identify(recipient, of: message)
        sample.provider = queue.core.destinations[destination.provider].name
        sample.pool = queue.pool(of: slot) ?? ""
        sample.account = message.accountName
        let own = queue.core.verdicts[message.verdict(recipient)]
        let isSuspended = destination.suspendedUntil > now.milliseconds
        // A suspension is newer than the recipient's last reply.
        let verdict =
            (isSuspended ? nil : own)
            ?? queue.sharedVerdict(of: slot, level: FeatureLevel.poolExpiry)
        sample.take(verdict)
        if row.state == .held {
            sample.state = .held
        } else if queue.core.isPaused(slot) {
            sample.state = .held
            sample.reply = queue.pauseReply(of: slot)
            sample.stop = .sender
        } else if let stop = queue.throttleStop(of: slot, at: now) {
            Self.describeWait(for: stop.record.key, in: &sample, at: now, queue.throttle)
        } else if queue.lacksAddress(slot, FeatureLevel.poolExpiry) {
            sample.state = .deferred
            sample.stop = .sender
        } else if let cause = verdict?.waitsFor ?? queue.obstacle(to: slot, at: now)?.key {
            Self.describeWait(for: cause, in: &sample, at: now, queue.throttle)
        } else if isSuspended || row.state == .deferred && row.payload > now.milliseconds {
            sample.state = .deferred
        } else if row.state != .leased,
            queue.isLimited(slot) || queue.pause(limiting: queue.core.senderSlot(of: slot)) != nil
                || queue.records.activeAccount(named: sample.account)?.rate != nil
        {
            sample.state = .throttled
        }
        return sample
    }

    /// Records the judge's verdict for mail that waits for a charge or for a throttle record.
    private static func describeWait(
        for key: ThrottleKey, in sample: inout FlowSurvey.Sample, at now: QueueTime,
        _ throttle: ThrottleTable
    ) {
        if key == .refusingHost {
            sample.stop = .everybody
        } else if let charge = throttle.charges[key], charge.isInForce(at: now),
            charge.rule != .warmUpReserve
        {
            let isOfSender =
                charge.rule.isPause
                ? charge.rule == .domainLimited
                : [.client, .senderDomain].contains { charge.attributes[$0] != nil }
            sample.stop = isOfSender ? .sender : .everybody
            sample.reply = charge.reason ?? sample.reply
        } else if let record = throttle[key], record.pausedUntil > now {
            sample.stop = key.senderDomain == nil ? .everybody : .sender
            sample.reply = record.reason ?? sample.reply
        }
        // After a pause, the message that was refused remains evidence until its retry has ended.
        let wasRefused = sample.replyClass == .reputationBlock || sample.replyClass == .policyAuth
        sample.state = sample.stop != nil || wasRefused ? .deferred : .throttled
    }
}

extension FlowSurvey.Sample {
    /// Finding an address takes time in proportion to its index. The recipients after this many
    /// are assumed to be different mailboxes.
    private static let addressesMax = 50

    mutating func identify(_ recipient: Int, of row: MessageRow) {
        var hash = StableHash()
        if recipient < Self.addressesMax {
            hash.add(row.recipients(at: [UInt16(recipient)])[0].address.lowercased())
        } else {
            hash.add(UInt64(recipient))
        }
        self.mailbox = hash.value
        self.message = row.order
        self.cameAt = QueueTime(milliseconds: row.stamp)
    }

    mutating func take(_ verdict: Verdict?) {
        self.reply = verdict?.reply
        self.replyClass = verdict?.replyClass
        self.scope = verdict?.scope
    }
}
