// FlowSurvey.swift - the totals of the newest mail, with samples of what has not been delivered.
//
// Cost      independent of the queue's size: a few lookups for each cohort that still waits.
// See       RecentMail; Operations' FlowVerdict, which judges it.

package import Primitives
package import SMTP

package struct FlowSurvey: Sendable {
    /// Failures, and senders that have fallen silent, count for this long.
    package static let memory = Duration.seconds(900)
    /// Mail may take this long before it counts as late.
    package static let patience = Duration.seconds(25)
    static let accountsMax = 16

    /// One recipient.
    package struct Sample: Sendable {
        package enum State: Sendable {
            case due, leased, deferred, held, failed
            /// It waits for a rate or a daily limit that the queue knows of.
            case throttled
        }

        package var state: State
        package var destination: String
        package var site = ""
        package var account = ""
        package var reply: Reply?
        package var replyClass: ReplyClass?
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

    package var all = Series()
    /// The accounts with the most mail that is not delivered.
    package var accounts: [(name: String, series: Series)] = []
    /// Up to two of the accounts that have sent lately; "" stands for mail without one.
    package var senders: [String] = []

    package init() {}
}

extension MailQueue {
    package func flowSurvey(at now: QueueTime) -> FlowSurvey {
        let recent = self.statistics.recent
        var survey = FlowSurvey()
        survey.all = self.survey(recent.all, at: now)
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
            survey.accounts.append((one.name, self.survey(one.series, at: now)))
        }
        return survey
    }

    private func survey(_ series: RecentMail.Series, at now: QueueTime) -> FlowSurvey.Series {
        var result = FlowSurvey.Series(sinceDelivery: series.deliveredAt.map { now - $0 })
        for cohort in series.cohorts.reversed() {
            let end = QueueTime(milliseconds: (cohort.period + 1) * series.periodMilliseconds)
            var shown = FlowSurvey.Cohort(
                age: now - min(now, end), delivered: cohort.delivered, waiting: cohort.waiting)
            if now - cohort.failedAt < FlowSurvey.memory {
                (shown.failed, shown.samples) = (cohort.failed, cohort.failures)
            }
            for (message, recipient) in cohort.samples {
                if let one = self.sample(recipient, of: message, at: now) {
                    shown.samples.append(one)
                }
            }
            for index in shown.samples.indices {
                let last = self.statistics.recent.lastDelivery(to: shown.samples[index].destination)
                shown.samples[index].sinceDelivery = last.map { now - $0 }
            }
            result.cohorts.append(shown)
        }
        return result
    }

    /// Nil: the recipient no longer waits.
    private func sample(_ recipient: Int, of id: QueueID, at now: QueueTime) -> FlowSurvey.Sample? {
        let place = self.queueIDs.find(id, in: self.messages)
        guard place != Slot.none, self.messages[place].status(recipient) == .pending else {
            return nil
        }
        let message = self.messages[place]
        let slot = message.deliverySlot(message.delivery(of: recipient))
        let row = self.deliveries[slot]
        let destination = self.destinations[row.destination]
        var sample = FlowSurvey.Sample(row.state == .leased ? .leased : .due, destination.name)
        sample.site = self.destinations[destination.site].name
        sample.account = self.accountName(of: place)
        let verdict =
            self.verdicts[message.verdict(recipient)]
            ?? self.sharedVerdict(of: slot, level: FeatureLevel.poolExpiry)
        (sample.reply, sample.replyClass) = (verdict?.reply, verdict?.replyClass)
        if row.state == .held {
            sample.state = .held
        } else if self.isPaused(slot) {
            (sample.state, sample.reply) = (.held, self.pauseReply(of: slot))
        } else if let stop = self.paceStop(of: slot, at: now) {
            sample.state = stop.record.pausedUntil > now ? .deferred : .throttled
        } else if row.state == .deferred && row.payload > now.milliseconds
            || destination.suspendedUntil > now.milliseconds
        {
            sample.state = .deferred
        } else if row.state != .leased, self.managedAccount(named: sample.account)?.rate != nil {
            sample.state = .throttled
        }
        return sample
    }
}
