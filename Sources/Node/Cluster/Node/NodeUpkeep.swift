// NodeUpkeep.swift - periodic work: renewals, ticks, timeouts, alarms.

import Charges
import MailQueue
import Networking
import Primitives
import QueueModel
import Replication
import Storage

extension Node {
    /// While mail is queued or kept, or a provider is throttled, the leader writes queue time this
    /// often.
    private static let tickInterval = Duration.seconds(30)

    func startTimers() {
        let interval = min(self.options.renewal, SessionTiming.renewalLeast)
        self.context.every(interval, after: .zero) {
            let now = SystemClock.bootTime()
            self.liveness.pauses.tick(at: now, nextIn: interval)
            if self.lease.isDue(now, interval: interval) { self.renew() }
        }
        self.context.every(.seconds(1)) { self.eachSecond() }
    }

    /// Renews the node session. A single node is its own quorum and renews locally. If it was
    /// paused for longer than the session timeout, it sends no final dot until this runs. Its
    /// leases then continue, since only its own command could have reassigned them.
    func renew() {
        guard self.context.machine.session != .none, self.phase == .ready || self.phase == .stopping
        else { return }
        let now = SystemClock.bootTime()
        guard self.mesh == nil else {
            if !self.context.stalls.stopsRenewing { self.context.machine.renew(now: now) }
            self.planTurn()
            return
        }
        let isAlone = self.context.machine.queue.roster.isAlone(self.identity.node)
        self.lease.renewed(sentAt: now, hasOthers: !isAlone)
    }

    /// The steps share one timer, because later steps use the results of earlier ones.
    private func eachSecond() {
        self.rates.accepted.sample()
        self.rates.delivered.sample()
        self.rates.deferred.sample()
        self.rates.bounced.sample()
        let now = SystemClock.bootTime()
        // Fallback in case a sync notification was missed.
        self.drain()
        self.maintainState(now)
        self.refreshSharedPolicies()
        self.steerMail(now)
        self.reviewHealth(now)
        self.advanceQueueTime(now)
    }

    private func maintainState(_ now: Instant) {
        self.giveUpOverdue(now)
        self.reportReplies(at: now)
        self.giveUpSessionless(now)
        self.reservations.expire()
        self.countHolders(now)
        self.checkpoints.makeIfWanted(now)
        self.tables.keepUp()
        self.tables.scanUnapplied()
        self.members.keep(now)
        self.members.storeAddresses()
        self.zones.keep()
        self.memory.keep()
        self.owners.keep()
        self.rows.report()
        self.tables.keep(rows: self.rows.rowsToKeep())
        self.reportBusyIntake(at: now)
        self.reportBusyDelivery(at: now)
        self.retention.keep()
        self.newcomers.keep()
        self.history.reviewLimits()
        self.history.scrubIfDue(now)
    }

    private func refreshSharedPolicies() {
        self.signingKeys.tellHolder()
        self.feedback.makeSecretIfWanted()
        self.seal.review()
        self.inventories.tellChanges()
        self.proposeSuppressionPolicy()
        self.recalls.stopSuppressed()
        self.proposeBrakePolicy()
    }

    private func steerMail(_ now: Instant) {
        self.throttle.eachSecond()
        self.outliers.eachSecond()
        self.rerouteWaitingMail()
        self.wakeWaitingMail()
        self.freeKeptLeases()
        self.context.moveWaitingLeases(at: now)
    }

    private func reviewHealth(_ now: Instant) {
        self.bodies.repairs.planSoon()
        self.comparison.proposeIfDue(now)
        self.compareClocks()
        self.reviewLiveness(now)
        self.updateObstacle()
        self.tellDrained(self.members.isDrained || self.liveness.shedsClients(at: now))
        // Repeated, since a recall misses a lease that is on its way to a delivery loop.
        if self.members.isDrained { self.recallAll() }
        self.loadMeter.sampleIfDue(
            now, reading: self.storage.readingTime, into: &self.context.vitals.figures)
        self.sampleMetrics()
        self.sampleQuota()
        self.exchangeVitals(now)
        self.reportIfDue(now)
    }

    private func advanceQueueTime(_ now: Instant) {
        let waiting =
            self.context.machine.queue.core.counts.messages > 0
            || !self.context.machine.queue.throttle.isEmpty
            || self.context.machine.queue.records.keptUsage.messages > 0
        let stamped = self.context.machine.queue.time
        if self.phase == .ready, waiting, self.waiters.isEmpty, self.context.machine.isReadyLeader,
            self.context.machine.queueTime(at: now) - stamped >= Self.tickInterval
        {
            self.proposeAsLeader(Command(.tick))
        }
    }

    private func sampleMetrics() {
        self.metrics.record(self.metricsSample)
        self.metrics.record(isReady: self.readiness == .ready)
        self.metrics.record(
            keysUsed: Double(self.context.machine.queue.records.idempotencyKeyCount)
                / Double(self.options.idempotencyKeysMax),
            suppressed: self.context.machine.queue.records.suppressionCount)
    }

    /// Queue counts are cluster-wide; the other values are local to this node.
    var metricsSample: NodeMetrics.Sample {
        let counts = QueueCounts.shown(at: self.queueTime, in: self.context.machine.queue)
        let disk = self.storage.statistics()
        return NodeMetrics.Sample(
            due: counts.due, leased: counts.leased, deferred: counts.deferred, held: counts.held,
            scheduled: counts.scheduled,
            leases: self.ownLeases, isLeader: self.context.machine.isReadyLeader,
            term: self.context.machine.term,
            lag: self.context.machine.backlog,
            diskFreeRatio: Double(disk.freeBytes) / Double(max(1, disk.totalBytes)))
    }

    /// Deliveries that this node may attempt now.
    var ownLeases: Int { self.context.machine.queue.roster.leaseCount(of: self.identity.node) }
}
