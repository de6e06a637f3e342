// Destination+Connections.swift - how many connections there are, how long each is kept, and what
// its end means for the host.
//
// Takes     shares, the loop's tick, the ends of connections.
// Gives     connections closed that nobody needs; hosts left alone that could not be used.
// Why       a relay is a guest: Exim has 20 places for all its clients, and delivers at once only
//           the first ten messages of a connection.

import Cluster
import NIOCore
import Primitives
import SMTP

extension Destination {
    // MARK: - Shares

    /// More connections than the share are open, without those that are about to end.
    var isOverShare: Bool {
        guard self.connections.count > self.share else { return false }
        return self.connections.reduce(0) { $0 + ($1.isLeaving ? 0 : 1) } > self.share
    }

    /// Idle connections above the share end, and those that are being opened; busy ones end with
    /// their transactions.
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

    /// Leases for which there is no share go back after T: another session may have one.
    private func releaseIfShareless(_ now: NIODeadline) {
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

    /// Called by the loop's tick. What waits for one of the loop's connections is told when there
    /// is one.
    func tick(_ now: NIODeadline) {
        if !self.connections.isEmpty {
            for connection in self.connections { connection.check(now) }
            self.endSurplus(now)
        }
        guard self.waiting > 0 else { return }
        if !self.awaitsSlot || !self.connections.isEmpty { self.pump() }
        self.releaseIfShareless(now)
    }

    /// Of the idle connections the last stays, which is the one that is served first.
    private func endSurplus(_ now: NIODeadline) {
        guard let last = self.connections.last(where: { $0.isIdle }) else { return }
        for connection in self.connections where connection !== last {
            if connection.isIdle(since: now - Limit.surplusAge) { connection.quit() }
        }
    }

    // MARK: - News of connections

    /// How many messages a connection carries.
    func messagesPerConnection(_ now: NIODeadline) -> Int {
        self.manners.messagesPerConnection * (self.owner.restraint(of: self, now)?.factor ?? 1)
    }

    func connectionOpened() { self.clearSuspension(of: self.name) }

    /// A connection has ended; it has settled or put back what it carried.
    func connectionEnded(_ connection: ClientConnection, _ remedy: HostRemedy, _ reply: Reply) {
        self.remove(connection)
        self.owner.giveSlotBack(of: self)
        let now = NIODeadline.now()
        let address = connection.host.address
        if connection.transactions > 0 {
            self.fruitless = 0
        } else if reply.code >= 400 && self.waiting > 0 {
            self.fruitless += 1
        }
        switch remedy {
        case .reconnect:
            if self.fruitless >= Limit.fruitless { self.leaveAlone(address, reply, now) }
        case .sameHostInPlain: break
        case .nextHost: self.leaveAlone(address, reply, now)
        }
        self.pump()
        self.owner.forgetIfUnused(self)
    }

    private func leaveAlone(_ address: IPAddress, _ reply: Reply, _ now: NIODeadline) {
        self.fruitless = 0
        self.lastFailure = reply
        let working = self.connections.count { !$0.isOpening && $0.host.address == address }
        // The host's own word that it takes no connection now. What we say ourselves is 451.
        if [421, 450, 452].contains(reply.code) {
            self.owner.restrain(self, beside: working, now)
        }
        if working > 0 {
            self.growthPausedUntil = now + Limit.growthPause
        } else {
            self.hosts.pause(address, until: now + Limit.hostPause)
        }
    }
}
