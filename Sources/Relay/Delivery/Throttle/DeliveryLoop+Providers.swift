// DeliveryLoop+Providers.swift - keeps all of a node's mail for one provider on one event loop.
//
// The domains of one mailbox provider share its connection limit, its rate and one order
// of waiting mail. Each provider belongs to one event loop, so this shared state needs no locks.
// The loop has a `ProviderQueue` for each of its providers, and drops the queue when it is unused.
//
// A domain's provider may be known only after the MX lookup. For example, mail for corp.example
// starts on one loop, and the lookup shows that Google hosts the domain. If Google belongs to
// another loop, `pass` sends the mail there before it is tried. If some recipients of the same
// lease are already in a transaction, the waiting recipients go back to the queue instead.

import NIOCore
import NodeAPI
import Primitives
import QueueModel
import Throttle

extension DeliveryLoop {
    func tuner(
        _ provider: Provider, _ key: ThrottleKey, _ throttle: any ThrottleSource, now: QueueTime
    )
        -> ThrottleTuner
    {
        ThrottleTuner(
            provider, key, throttle.records(of: provider.name)[source: key.source], now: now)
    }

    /// A fixed order makes a simulation repeatable.
    var orderedProviders: [ProviderQueue] { self.providers.sortedByKey.map(\.value) }

    func isHome(of provider: String) -> Bool {
        self.service.map { $0.loop(of: provider) === self } ?? true
    }

    func providerQueue(_ provider: Provider) -> ProviderQueue {
        if let known = self.providers[provider.name] { return known }
        let queue = ProviderQueue(provider, owner: self)
        self.providers[provider.name] = queue
        return queue
    }

    func leaveProvider(_ destination: Destination) {
        let provider = destination.provider
        provider.destinations.removeAll { $0 === destination }
        if provider.isUnused(self.now) { self.providers[provider.name] = nil }
    }

    /// Sends waiting batches on, each to the loop of its next host after `change`. A lease with a
    /// running batch is given back.
    func pass(
        _ batches: [RecipientBatch], from destination: Destination, change: (inout NextHost) -> Void
    ) {
        func way(from old: NextHost) -> (host: NextHost, loop: DeliveryLoop) {
            var host = old
            change(&host)
            return (host, self.service?.loop(of: host.provider) ?? self)
        }
        var groups: [(lease: Lease, batches: [RecipientBatch])] = []
        var places: [ObjectIdentifier: Int] = [:]
        for batch in batches {
            switch batch.work {
            case .probe(let probe):
                let (host, other) = way(from: destination.host)
                other.loop.execute { other.probe(probe, host) }
            case .mail(let lease):
                let place = places[ObjectIdentifier(lease)] ?? groups.count
                if place == groups.count { groups.append((lease, [])) }
                places[ObjectIdentifier(lease)] = place
                groups[place].batches.append(batch)
            }
        }
        for (lease, batches) in groups {
            guard batches.count == lease.batches, !lease.isRecalled else {
                self.giveBack(batches)
                continue
            }
            let positions = batches.flatMap { batch in
                (0..<batch.positions.count).map { batch.positions[$0] }
            }
            let (host, other) = way(from: lease.host)
            let leasePart = lease.leasePart(of: .list(positions.sorted()), for: host)
            other.loop.execute { other.enqueue(leasePart) }
        }
    }

    func tickProviders(_ now: NIODeadline) {
        for provider in self.orderedProviders {
            provider.tick(now)
            if provider.isUnused(now), self.providers[provider.name] === provider {
                self.providers[provider.name] = nil
            }
        }
    }
}
