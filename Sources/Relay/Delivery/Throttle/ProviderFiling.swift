// ProviderFiling.swift - tells the queue which provider a destination's mail belongs to.
//
// The queue first counts mail under its domain, because only the MX lookup shows the provider. For
// example, Google hosts corp.example. Once that mail has to wait, it joins Google's backlog.
//
// Order     the provider is proposed BEFORE leases are given back. Otherwise the leader would not
//           know that they must wait, and would grant them again.

import DequeModule
import NodeAPI
import QueueModel

struct ProviderFiling {
    let destination: Destination

    private var owner: DeliveryLoop { self.destination.owner }
    private var provider: ProviderQueue { self.destination.provider }

    /// Whether the queue should count the lease under another provider or with a larger window.
    func isMisfiled(_ lease: Lease) -> Bool {
        let throttling = lease.delivery.throttling
        return
            (throttling.provider != self.provider.name || throttling.window < self.provider.window)
            && self.isOwnGroup(lease)
    }

    /// Rerouted mail is in a group that may have other providers' mail, too.
    func isOwnGroup(_ lease: Lease) -> Bool {
        !lease.isShared && lease.delivery.group.host == self.destination.name
    }

    func assignProvider(of lease: Lease) {
        self.owner.throttle?.assign(
            ProviderAssignment(
                destination: lease.delivery.destination, provider: self.provider.name,
                window: self.provider.window))
    }

    /// With each tick: tells the queue the provider of mail that waits or is busy.
    func fileLeases() {
        guard self.owner.throttle != nil, !self.destination.sources.all.isEmpty,
            let lease = self.destination.fresh.last?.lease ?? self.busyLease, self.isMisfiled(lease)
        else { return }
        self.assignProvider(of: lease)
    }

    /// Call before a deferral. The mail may never have waited here, but it will wait in the queue,
    /// where it belongs to the provider's backlog.
    func fileDeferred(_ batch: RecipientBatch) {
        guard let lease = batch.lease, lease.delivery.throttling.provider != self.provider.name,
            self.isOwnGroup(lease)
        else { return }
        self.assignProvider(of: lease)
    }

    /// A lease under way, if the provider's window may be what keeps connections unused.
    private var busyLease: Lease? {
        let lease = self.destination.connections.first?.current?.lease
        return lease.flatMap {
            self.destination.connections.count * 8 > $0.delivery.throttling.window ? $0 : nil
        }
    }

    /// Gives back leases beyond the provider's window that the leader took for another provider's.
    /// Many domains of one slow provider must not use up the node's credit.
    func shedMisfiled() {
        guard let lease = self.destination.fresh.last?.lease,
            lease.delivery.throttling.provider != self.provider.name,
            self.provider.waiting > max(lease.delivery.throttling.window, self.provider.window),
            self.owner.throttle != nil, self.isOwnGroup(lease)
        else { return }
        self.assignProvider(of: lease)
        let (group, provider) = (lease.delivery.destination, self.provider.name)
        self.owner.giveBack(
            self.destination.take {
                $0.lease?.delivery.destination == group
                    && $0.lease?.delivery.throttling.provider != provider
            })
    }
}
