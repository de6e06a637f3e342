// Destination+Connections.swift - connection counts, idle limits and connection failures.
//
// Takes     connection shares, the loop's tick, connection closures.
// Gives     closure of unneeded connections; a pause for unusable hosts.
// Why       receivers have limits. Exim allows 20 connections for all its clients, and delivers
//           only the first ten messages of a connection immediately.

import Cluster
import NIOCore
import Primitives
import SMTP

extension Destination {
    // MARK: - Shares

    /// Whether open connections exceed the share, not counting those that have sent QUIT.
    var isOverShare: Bool {
        let share = self.share - (self.twin?.connections.count { !$0.isLeaving } ?? 0)
        guard self.connections.count > share else { return false }
        return self.connections.count { !$0.isLeaving } > share
    }

    /// Closes idle and opening connections above the share. Busy ones close after their
    /// transaction.
    func shareChanged() {
        self.share = self.owner.share(of: self)
        for connection in self.connections where connection.isIdle && self.isOverShare {
            connection.quit()
        }
        for connection in self.connections where connection.isOpening && self.isOverShare {
            connection.cut()
        }
        if self.waiting > 0 { self.pump() }
    }

    /// Gives back leases after one node session timeout (T) without a share. A peer may have a
    /// share.
    private func giveBackIfShareless(_ now: NIODeadline) {
        guard self.waiting > 0, self.connections.isEmpty, self.owner.share(of: self) == 0 else {
            self.sharelessSince = nil
            return
        }
        let since = self.sharelessSince ?? now
        self.sharelessSince = since
        let term = self.owner.leaseSource.sessionTimeout
        guard now - since >= .nanoseconds(term.inNanoseconds) else { return }
        for piece in self.takeAll() { self.owner.giveBack(piece) }
        self.owner.forgetIfUnused(self)
    }

    // MARK: - Time

    /// Called by the loop's tick. A destination queued for a slot is woken when one becomes free.
    func tick(_ now: NIODeadline) {
        if !self.connections.isEmpty {
            for connection in self.connections { connection.check(now) }
            self.endSurplus(now)
        }
        guard self.waiting > 0 else { return }
        if !self.awaitsSlot || !self.connections.isEmpty { self.pump() }
        self.giveBackIfShareless(now)
    }

    /// Closes surplus idle connections. Keeps the last one, which gets work first.
    private func endSurplus(_ now: NIODeadline) {
        guard let last = self.connections.last(where: { $0.isIdle }) else { return }
        for connection in self.connections where connection !== last {
            if connection.isIdle(since: now - Limit.surplusAge) { connection.quit() }
        }
    }

    // MARK: - Connection events

    /// Maximum messages per connection.
    func messagesPerConnection(_ now: NIODeadline) -> Int {
        self.manners.messagesPerConnection * (self.owner.restraint(of: self, now)?.factor ?? 1)
    }

    func connectionOpened() {
        // A connection that ignores the domain's TLS policy proves nothing about its other mail.
        if !self.key.waivesTLSPolicy { self.clearSuspension(of: self.name) }
    }

    /// Lets connections take no more work unless they meet the requirements of a new plan.
    func retireConnections(outside planned: [PlannedHost]) {
        guard planned.isEmpty || planned.contains(where: { $0.tls != nil }) else { return }
        for connection in self.connections
        where !planned.contains(where: { $0.isEquivalent(to: connection.host) }) {
            connection.isStopping = true
            connection.quit()
        }
    }

    /// Called when a connection has ended and has settled or requeued its piece.
    func connectionEnded(_ connection: ClientConnection, _ remedy: HostRemedy, _ reply: Reply) {
        self.remove(connection)
        self.owner.giveSlotBack(of: self)
        let now = NIODeadline.now()
        let host = connection.host
        if connection.transactions > 0 {
            self.fruitless = 0
        } else if reply.code >= 400 && self.waiting > 0 {
            self.fruitless += 1
        }
        switch remedy {
        case .reconnect:
            if self.fruitless >= Limit.fruitless { self.leaveAlone(host, reply, now) }
        case .sameHostInPlain: break
        case .nextHost: self.leaveAlone(host, reply, now)
        }
        self.pump()
        self.owner.forgetIfUnused(self)
    }

    private func leaveAlone(_ host: PlannedHost, _ reply: Reply, _ now: NIODeadline) {
        self.fruitless = 0
        self.lastFailure = reply
        let working = self.connections.count { !$0.isOpening && $0.host.isEquivalent(to: host) }
        // These codes mean that the host itself refused the connection. Local errors use 451.
        if [421, 450, 452].contains(reply.code) {
            self.owner.restrain(self, beside: working, now)
        }
        if working > 0 {
            self.growthPausedUntil = now + Limit.growthPause
        } else {
            self.hosts.pause(host, until: now + Limit.hostPause)
        }
    }
}
