// NodeRerouting.swift - the leader keeps waiting mail under the destinations that the routes give.
//
// Takes     Delivery's routes; a call each second.
// Gives     `reroute` commands, one at a time.
// Durable   nothing: a new leader, or one with new routes, reviews the whole queue.
// Never     while a node that delivers has another version of the settings. It would take the mail
//           by the old route. Only mail that an operator has moved is reviewed then, so that a
//           move can always end.
// See       MailQueue's Rerouting.

import MailPolicy
import MailQueue
import NIOCore
import PeerProtocol
import Primitives
import QueueModel
import Replication

struct Rerouting {
    fileprivate var routes: RouteTable?
    fileprivate var review = RouteReview()
    /// The term in which `review` began; nil if the node could not reroute at its last look.
    fileprivate var term: UInt64?
    fileprivate var isRunning = false
    fileprivate var moves = MoveWatch()
    var providerSearch = ProviderSearch()
    /// Whether `review` began while the nodes had different versions.
    fileprivate var isOnlyForMoves = false
    /// The review begins anew after its round, so that frequent loads cannot starve its end.
    fileprivate var isReviewOutdated = false
}

extension Node {

    func reroute(by routes: RouteTable) {
        self.rerouting.routes = routes
        self.rerouting.providerSearch.generation += 1
        self.waking.review.noteNewSettings()
        self.rerouting.review = RouteReview()
        if self.mesh == nil { self.rerouteWaitingMail() } else { self.rerouting.term = nil }
    }

    func rerouteWaitingMail() {
        if self.rerouting.isReviewOutdated, !self.rerouting.isRunning {
            self.rerouting.isReviewOutdated = false
            self.rerouting.review = RouteReview()
        }
        if self.mayReroute {
            let now = self.queueTime
            var watch = self.rerouting.moves
            let end = watch.step(
                &self.rerouting.review, at: now, in: self.context.machine.queue.core,
                self.context.machine.queue.records)
            self.rerouting.moves = watch
            if let end { self.propose(end, .nothing) }
        }
        if !self.rerouting.isRunning { self.takeReroutingStep() }
        self.beginProviderSearch()
    }

    /// The routes, if some of them depend on providers and this node may reroute all mail now.
    var routesByProvider: RouteTable? {
        guard self.rerouting.routes?.selectsByProvider == true, self.mayReroute,
            self.haveNodesSameVersion
        else { return nil }
        return self.rerouting.routes
    }

    private var mayReroute: Bool {
        self.phase == .ready && self.context.machine.isReadyLeader
            && self.context.machine.session != .none && self.context.kept.isCurrent
    }

    private var haveNodesSameVersion: Bool {
        self.directory.peers.allSatisfy { peer in
            guard peer.hasControl, let inventory = peer.inventory else { return true }
            return inventory.withholdsMail || inventory.basis == self.context.kept.basis
        }
    }

    private func takeReroutingStep() {
        self.rerouting.isRunning = false
        guard let routes = self.rerouting.routes, self.mayReroute,
            case let isOnlyForMoves = !self.haveNodesSameVersion,
            !isOnlyForMoves || self.context.machine.queue.core.hasMovedMail
        else {
            self.rerouting.term = nil
            return
        }
        // Begin with the next call: a peer may still be switching to the new routes.
        guard self.rerouting.term == self.context.machine.term,
            self.rerouting.isOnlyForMoves == isOnlyForMoves
        else {
            self.rerouting.isOnlyForMoves = isOnlyForMoves
            self.rerouting.term = self.context.machine.term
            self.rerouting.review = RouteReview()
            return
        }
        let moves = self.context.machine.queue.review(
            &self.rerouting.review, onlyMoved: isOnlyForMoves
        ) {
            routes.destination(for: $0, from: $1)
        }
        self.rerouting.isRunning = true
        guard !moves.isEmpty else { return self.endReroutingStep() }
        // Whatever the result, the next round visits these messages again.
        self.propose(.reroute(moves), .answer { _ in self.endReroutingStep() })
    }

    private func endReroutingStep() {
        self.rerouting.isRunning = !self.rerouting.review.isBetweenRounds && self.phase == .ready
        guard self.rerouting.isRunning else { return }
        self.context.slices.add { self.takeReroutingStep() }
    }
}

extension NodeAccess {
    /// Call when a lookup table has changed what the same routes answer.
    package func reviewRoutes() {
        self.node.onLoop { node in node.rerouting.isReviewOutdated = true }
    }
}
