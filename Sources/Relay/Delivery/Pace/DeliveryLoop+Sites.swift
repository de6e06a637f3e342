// DeliveryLoop+Sites.swift - the sites of one loop, and mail that turns out to be another loop's.
//
// All mail of a site is on one loop, so that its destinations share connections and turns.

import MailQueue
import NIOCore
import NodeAPI
import Pace
import Primitives

extension DeliveryLoop {
    /// Nil: every destination is its own site, and replies cause no reaction.
    var activePace: (any PaceSource)? { self.pace?.isActive == true ? self.pace : nil }

    func tuner(_ site: Site, _ key: PaceKey, _ pace: any PaceSource, now: QueueTime)
        -> ThrottleTuner
    {
        ThrottleTuner(site, key, pace.records(of: site.name)[source: key.source], now: now)
    }

    func isHome(of site: String) -> Bool { self.service.map { $0.loop(of: site) === self } ?? true }

    func siteQueue(_ site: Site) -> SiteQueue {
        if let known = self.sites[site.name] { return known }
        let queue = SiteQueue(site, owner: self)
        self.sites[site.name] = queue
        return queue
    }

    func move(_ destination: Destination, to site: Site) {
        self.leaveSite(destination)
        destination.site = self.siteQueue(site)
        destination.site.destinations.append(destination)
        destination.chooseEgresses()
    }

    func leaveSite(_ destination: Destination) {
        let site = destination.site
        site.destinations.removeAll { $0 === destination }
        if site.isUnused(.now()) { self.sites[site.name] = nil }
    }

    /// Sends waiting pieces on, each to the loop of its next host after `change`. A lease with a
    /// running piece is given back.
    func pass(_ pieces: [Piece], from destination: Destination, change: (inout NextHost) -> Void) {
        func way(from old: NextHost) -> (host: NextHost, loop: DeliveryLoop) {
            var host = old
            change(&host)
            return (host, self.service?.loop(of: host.site) ?? self)
        }
        var groups: [(lease: Lease, pieces: [Piece])] = []
        var places: [ObjectIdentifier: Int] = [:]
        for piece in pieces {
            switch piece.work {
            case .probe(let probe):
                let (host, other) = way(from: destination.host)
                other.loop.execute { other.probe(probe, host) }
            case .mail(let lease):
                let place = places[ObjectIdentifier(lease)] ?? groups.count
                if place == groups.count { groups.append((lease, [])) }
                places[ObjectIdentifier(lease)] = place
                groups[place].pieces.append(piece)
            }
        }
        for (lease, pieces) in groups {
            guard pieces.count == lease.pieces, !lease.isRecalled else {
                self.giveBack(pieces)
                continue
            }
            let positions = pieces.flatMap { piece in
                (0..<piece.positions.count).map { piece.positions[$0] }
            }
            let (host, other) = way(from: lease.host)
            let leasePart = lease.leasePart(of: .list(positions.sorted()), for: host)
            other.loop.execute { other.enqueue(leasePart) }
        }
    }

    func tickSites(_ now: NIODeadline) {
        for site in Array(self.sites.values) {
            site.tick(now)
            if site.isUnused(now), self.sites[site.name] === site { self.sites[site.name] = nil }
        }
    }
}
