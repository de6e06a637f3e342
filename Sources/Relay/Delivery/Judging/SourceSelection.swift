// SourceSelection.swift - keeps a lease from this node's addresses that its mail may not use.
//
// Takes     the charges; the source addresses of all nodes; the facts of the mail's last deferral.
// Gives     the addresses that a destination leaves out; a verdict if this node has no usable one.
// Cost      a first attempt at a provider without charges builds no list of addresses.
// See       SourceChoice.swift and NodeJudge+Sources.swift, which have the rules.

import Charges
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

extension DeliveryLoop {
    /// Returns the places of the mail's pool. The log may lag behind this node's own addresses, so
    /// they come from the settings.
    func places(for lease: Lease, at provider: String) -> [SourcePlace] {
        guard let throttle = self.throttle else { return [] }
        let throttling = lease.delivery.throttling
        let node = self.routing.pools.node.nodeName
        let own =
            self.routing.pools[throttling.pool]?.own.map(\.description)
            ?? self.routing.pools.node.sources
        var places =
            own.map { SourcePlace(node: node, source: $0) }
            + throttle.sourceMap.places(of: throttling.pool).filter { $0.node != node }
        places.mark(
            throttle.records(of: provider), unsoundNodes: throttling.unsoundNodes, at: throttle.now)
        return places
    }

    /// Describes an attempt for which no connection exists.
    func attempt(of lease: Lease, at provider: String, from source: String?) -> Attempt {
        let throttling = lease.delivery.throttling
        var mail: Attributes = [
            .node: self.routing.pools.node.nodeName, .route: lease.nextHost, .provider: provider,
            .client: String(throttling.sender),
            .stream: throttling.isBulk ? "bulk" : "transactional",
        ]
        mail[.source] = source
        mail.setSender(lease.delivery.sender)
        var attempt = Attempt(
            mail, message: lease.delivery.id.message, now: Instant(self.now), time: self.judge.time)
        attempt.earlier = throttling.earlier
        return attempt
    }

    /// Narrows the key of the lease's destination to the usable addresses of this node.
    ///
    /// - Returns: false if this node has no such address, and has sent the lease back.
    func confine(_ lease: Lease, _ leasePart: LeasePart, _ key: inout Destination.Key) -> Bool {
        let earlier = lease.delivery.work.throttling.earlier
        let provider = lease.host.provider
        guard
            earlier.has(.leaves) || earlier.has(.refusedFrom)
                || self.judge.isCharged(lease.delivery, at: provider),
            QueueGroup(lease.nextHost).usesPools
        else { return true }
        var attempt = self.attempt(of: lease, at: provider, from: nil)
        let choice = SourceChoice(
            self.judge.with { $0.charges }, for: attempt.mail, earlier: earlier, at: attempt.time)
        guard !choice.allowsAll else { return true }
        let places = self.places(for: lease, at: provider)
        let usable = choice.usable(among: places)
        lease.isConfined = usable.count < places.count
        let node = self.routing.pools.node.nodeName
        let kept = Set(usable.filter { $0.node == node }.map(\.source))
        let dropped = places.filter { $0.node == node && !kept.contains($0.source) }
        guard let first = dropped.first else { return true }
        guard let other = kept.min() else {
            attempt.mail[.source] = first.source
            attempt.hasOtherSource = !usable.isEmpty
            self.turnAway(lease, leasePart, attempt, for: choice.charge(on: first))
            return false
        }
        if self.routing.pools.all.isEmpty {
            // Without a pool, a node has at most one address of each family.
            key.family = AddressFamily(source: other)
        } else {
            key.excluded = Set(dropped.compactMap { IPAddress($0.source) })
            if let source = key.source, key.excluded.contains(source) { key.source = nil }
        }
        return true
    }

    /// Sends a lease back to the queue, because this node has no usable address for its mail.
    private func turnAway(
        _ lease: Lease, _ leasePart: LeasePart, _ attempt: Attempt, for charge: Charge?
    ) {
        // The leader cannot see a charge at one provider while it knows only the mail's domain.
        let group = lease.delivery.destination
        if let provider = charge?.attributes[.provider],
            provider != lease.delivery.throttling.provider,
            !lease.isShared, lease.delivery.group.host == lease.nextHost
        {
            self.throttle?.assign(
                ProviderAssignment(destination: group, provider: provider, window: 0))
            if attempt.hasOtherSource {
                lease.batches = 1
                return self.giveBack(RecipientBatch(.mail(lease), leasePart.positions))
            }
        }
        var verdict = Verdict(leaving: attempt, for: charge?.key ?? attempt.sourceKey)
        if !attempt.hasOtherSource, let charge { verdict = Verdict(pausedBy: charge, attempt) }
        self.loop.execute { [verdict] in self.end(leasePart, verdict) }
    }
}
