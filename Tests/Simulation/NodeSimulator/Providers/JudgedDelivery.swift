// JudgedDelivery.swift - connects one simulated process to the product's decisions about failures.
//
// Order     it asks the same pure components as Delivery does, in the same order. This file chooses
//           an address for a lease. JudgedDelivery+Replies.swift handles the provider's answer.
// See       Delivery/Judging and Delivery/Throttle, whose gathering of inputs it repeats.

import Charges
import Cluster
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

final class JudgedDelivery {
    /// A node keeps its leases through a pause that ends this soon.
    private static let shortPause = Duration.seconds(1)

    let providers: Providers
    let throttle: ClusterThrottle
    let directory: ProviderDirectory
    var judge = NodeJudge()
    /// The egresses of all providers.
    let egresses: [SimulatedEgress]
    private let leases: DeliveryLeases
    /// The value of `Attribute.node`.
    private let node: String

    init(_ settings: Settings, _ running: RunningNode, _ providers: Providers) {
        let (throttle, directory) = (running.throttle, ProviderDirectory(settings))
        let node = ThrottleKey.source(ofNode: settings.node.name)
        let addresses = providers.plan.addresses[
            Scenario.names.firstIndex(of: settings.node.name) ?? 0]
        let hasPool = providers.plan.hasPool
        self.providers = providers
        self.throttle = throttle
        self.directory = directory
        self.leases = running.deliveryLeases
        self.node = node
        self.egresses = ProviderPlan.providers.flatMap { name in
            addresses.map {
                SimulatedEgress(
                    directory.provider(named: name), address: $0, source: hasPool ? $0 : node,
                    throttle)
            }
        }
        if hasPool {
            throttle.announce(SourceList(pools: [.init(name: "default", addresses: addresses)]))
        }
    }

    /// Reads the charges and the throttle records again.
    ///
    /// - Parameter backlog: the mail that has waited on this node, for which a rate may rise.
    func refresh(backlog: [LeasedDelivery] = []) {
        self.judge.use(self.throttle.charges, at: self.throttle.now)
        self.propose()
        for egress in self.egresses {
            egress.refresh(hasBacklog: backlog.contains { $0.destination == egress.key.provider })
        }
    }

    /// Call once a second. The node looks up the DKIM records that charges wait for.
    func tick(waiting: [LeasedDelivery]) {
        for record in self.judge.lostRecords(at: self.throttle.now) {
            let isGone = !self.providers.hasDKIMRecord(record.identity.domain)
            self.judge.noteLookup(of: record, isGone: isGone, at: self.throttle.now)
        }
        self.refresh(backlog: waiting)
    }

    func propose() {
        for record in self.judge.takeProposals() { self.throttle.propose(record) }
    }

    /// Returns nil for mail that no customer has sent.
    func customer(of delivery: LeasedDelivery) -> Customer? {
        self.providers.customer(of: delivery.recipients[0].recipient.address)
    }

    func attempt(of delivery: LeasedDelivery, from source: String?) -> Attempt {
        var mail: Attributes = [
            .node: self.node, .route: delivery.destination,
            .provider: delivery.destination, .client: String(delivery.throttling.sender),
            .stream: delivery.throttling.isBulk ? "bulk" : "transactional",
        ]
        mail[.source] = source
        mail.setSender(delivery.sender)
        var attempt = Attempt(
            mail, message: delivery.id.message, now: SystemClock.bootTime(), time: self.throttle.now
        )
        attempt.recipient = delivery.recipients[0].recipient.address
        attempt.earlier = delivery.throttling.earlier
        if source != nil {
            attempt.compare(with: self.places(for: delivery), charges: self.judge.charges)
        }
        return attempt
    }

    private func places(for delivery: LeasedDelivery) -> [SourcePlace] {
        var places = self.throttle.sourceMap.places(of: delivery.throttling.pool)
        places.mark(
            self.throttle.records(of: delivery.destination),
            unsoundNodes: delivery.throttling.unsoundNodes, at: self.throttle.now)
        return places
    }

    // MARK: The choice of an address.

    private struct Way {
        var egresses: [SimulatedEgress]
        /// The mail would come back to this node if the node gave its lease back.
        var isBound: Bool
        /// The charge that keeps the mail from this node, if `egresses` is empty.
        var cause: ThrottleKey?
    }

    private func way(of delivery: LeasedDelivery) -> Way {
        let own = self.egresses.filter { $0.key.provider == delivery.destination }
        let (throttling, now) = (delivery.throttling, self.throttle.now)
        var way = Way(egresses: own, isBound: throttling.opinion.isBound)
        if !throttling.earlier.isEmpty || self.judge.charges.concerns(delivery.destination, at: now)
        {
            let mail = self.attempt(of: delivery, from: nil).mail
            let choice = SourceChoice(
                self.judge.charges, for: mail, earlier: throttling.earlier, at: now)
            let places = self.places(for: delivery)
            let usable = choice.usable(among: places)
            way.egresses = own.filter { egress in usable.contains { $0.source == egress.source } }
            way.isBound = way.isBound || usable.count < places.count
            way.cause = choice.charge(on: SourcePlace(node: self.node, source: own[0].source))?.key
        }
        if let bound = way.egresses.first(where: { $0.source == throttling.earlier[text: .source] })
        {
            way.egresses = [bound]
            way.isBound = true
        }
        return way
    }

    func isDue(_ delivery: LeasedDelivery) -> Bool {
        guard self.customer(of: delivery) != nil else { return true }
        return self.egresses.contains { $0.key.provider == delivery.destination && $0.isDue }
            && self.way(of: delivery).egresses.contains(where: \.isDue)
    }

    /// Gives the attempt the due address that has rested longest.
    func begin(_ attempt: SimulatedAttempt) {
        guard self.customer(of: attempt.delivery) != nil else { return }
        let due = self.way(of: attempt.delivery).egresses.filter(\.isDue)
        guard let egress = due.min(by: { $0.usedAt < $1.usedAt }) else {
            unreachable("an attempt begins although no address is due")
        }
        egress.begin(attempt)
        attempt.egress = egress
        attempt.begunAt = SystemClock.bootTime()
        attempt.facts[text: .provider] = egress.key.provider
        attempt.facts[text: .source] = self.providers.plan.hasPool ? egress.address : nil
    }

    /// Returns the lease to the queue if no address of this node may send its mail soon.
    ///
    /// - Returns: whether the lease has ended.
    func returnIfStopped(_ delivery: LeasedDelivery) -> Bool {
        guard self.customer(of: delivery) != nil else { return false }
        let way = self.way(of: delivery)
        let soon = self.throttle.now + Self.shortPause
        guard way.egresses.allSatisfy({ $0.tuner.record.stop(at: soon) != nil }) else {
            return false
        }
        let own = self.egresses.filter { $0.key.provider == delivery.destination }
        guard
            let first = way.egresses.min(by: {
                $0.tuner.record.pausedUntil < $1.tuner.record.pausedUntil
            })
        else {
            let attempt = self.attempt(of: delivery, from: own[0].source)
            self.settle(delivery, Verdict(leaving: attempt, for: way.cause ?? attempt.sourceKey))
            return true
        }
        guard way.isBound || way.egresses.count < own.count else {
            self.leases.giveBack([delivery])
            return true
        }
        let attempt = self.attempt(of: delivery, from: first.source)
        let isHeld =
            attempt.earlier.has(.source) || attempt.earlier.refusalClass?.keepsAddress == true
        let verdict = Verdict(
            stoppedBy: first.key, Reply(451, EnhancedCode(4, 7, 0), "the address is paused"),
            until: first.tuner.record.pausedUntil, mayLeave: !isHeld || first.tuner.isBlocked,
            attempt)
        self.settle(delivery, verdict)
        return true
    }

    private func settle(_ delivery: LeasedDelivery, _ verdict: Verdict) {
        self.leases.settle(
            DeliveryOutcome(
                delivery: delivery.id, session: delivery.session, attempt: delivery.attempt,
                verdicts: [(delivery.recipients[0].index, verdict)], endsLease: true))
    }
}

extension Facts<VerdictFact> {
    var refusalClass: ReplyClass? {
        self[number: .replyClass].flatMap { ReplyClass(rawValue: UInt8(clamping: $0)) }
    }
}
