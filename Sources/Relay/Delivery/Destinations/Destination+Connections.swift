// Destination+Connections.swift - opens connections; idle limits and connection failures.
//
// Takes     connection shares, the loop's tick, connection closures.
// Gives     new connections; closure of unneeded connections; a pause for unusable hosts.
// Why       receivers have limits. Exim allows 20 connections for all its clients, and delivers
//           only the first ten messages of a connection immediately.

import MailPolicy
import NIOCore
import NodeAPI
import SMTP
import Throttle

extension Destination {
    // MARK: - Opening

    func grow(_ now: NIODeadline) {
        guard self.proxyTrials.checks == 0 else { return }
        var opening = self.connections.reduce(0) { $0 + ($1.isOpening ? 1 : 0) }
        while true {
            let lead = self.nextAdmitted(isOpening: opening > 0, now)
            guard opening < self.waiting, opening == 0 || lead?.lease?.probedCharge == nil
            else { return }
            let ready = self.readySendingIPs(now)
            if ready.isEmpty { self.provider.windows[self.key.pool]?.lacksAddress = true }
            guard !ready.isEmpty, !self.hasEnoughConnections(now),
                let host = self.pick(now, from: ready, for: lead)?.planned,
                case let able = ready.filter({
                    self.mayConnect($0, to: host) && !self.isPaused(lead, $0, host)
                }),
                let sendingIP = self.leastUsed(self.withBestProxies(able, to: host)),
                let party = self.owner.takeSlot(for: self, quota: sendingIP.quota)
            else { return }
            opening += 1
            self.provider.windows[self.key.pool]?.openedConnections += 1
            let connection = ClientConnection(
                HostContact(to: host, self, from: sendingIP), party: party)
            self.connections.append(connection)
            sendingIP.connections.append(connection)
            self.owner.trial?.dials(connection)
            // If the message is a probe, no second connection must open for the paused mail.
            if let lease = lead?.lease { _ = self.admit(lease, sendingIP, host) }
            connection.dial()
        }
    }

    /// Those that may open a connection now. The others ask for a share, or set the provider's
    /// timer.
    private func readySendingIPs(_ now: NIODeadline) -> [SendingIP] {
        var ready: [SendingIP] = []
        for sendingIP in self.sendingIPs {
            guard let time = sendingIP.nextOpening(for: self, now) else {
                let lease = (self.fresh.first ?? self.moved.first)?.lease
                sendingIP.requestShare(counted: lease?.delivery.quotaName, now)
                continue
            }
            if time <= now { ready.append(sendingIP) } else { self.provider.wake(at: time) }
        }
        return ready
    }

    /// Foreign hosts get a quarter of a named provider's connections, so that they cannot block it.
    private func mayConnect(_ sendingIP: SendingIP, to host: PlannedHost) -> Bool {
        guard sendingIP.reaches(host.address) else { return false }
        return !self.provider.provider.isNamed || !self.foreignHosts.contains(host.name)
            || sendingIP.connections.count(where: \.contact.isForeign) < max(1, sendingIP.share / 4)
    }

    /// Ties are broken at random, so that sparse mail uses all addresses.
    private func leastUsed(_ sendingIPs: [SendingIP]) -> SendingIP? {
        let least = sendingIPs.map(\.connections.count).min()
        let equals = sendingIPs.filter { $0.connections.count == least }
        return equals.count < 2
            ? equals.first : equals[Int(self.owner.draw() % UInt64(equals.count))]
    }

    /// The hosts that are not paused and that one of the source addresses reaches, best first.
    func reachableHosts(_ now: NIODeadline, from sendingIPs: [SendingIP]? = nil) -> [HostList.Host]
    {
        self.hosts.up(now).filter { host in
            (sendingIPs ?? self.sendingIPs).contains { $0.reaches(host.planned.address) }
        }
    }

    /// Picks the host for a new connection. Fresh work gets the most preferred usable host, the
    /// least used among equals. Moved work gets a host that it has not tried.
    private func pick(_ now: NIODeadline, from sendingIPs: [SendingIP], for lead: RecipientBatch?)
        -> HostList
        .Host?
    {
        var up = self.reachableHosts(now, from: sendingIPs).filter { host in
            sendingIPs.contains {
                $0.reaches(host.planned.address) && !self.isPaused(lead, $0, host.planned)
            }
        }
        for batch in self.moved where self.fresh.isEmpty || self.isStranded(batch) {
            let untried = up.filter { self.may(batch, goTo: $0.planned, now) }
            if let host = self.preferred(untried).first { return host }
        }
        if self.fresh.isEmpty { return nil }
        if now < self.growthPausedUntil && !self.connections.isEmpty { return nil }
        up = self.preferred(up.filter { self.admits($0.planned, now) })
        // Among hosts that have all refused, the earliest refusal goes first.
        let refusals = up.map { self.owner.refusingHosts[$0.planned.address] ?? now }
        let earliest = refusals.min()
        up = zip(up, refusals).filter { $1 == earliest }.map(\.0)
        guard let best = up.first else { return nil }
        var choice: (host: HostList.Host, used: Int)?
        for host in up where host.planned.preference == best.planned.preference {
            let used = self.connections.reduce(0) {
                $0 + ($1.host.address == host.planned.address ? 1 : 0)
            }
            if used < choice?.used ?? Int.max { choice = (host, used) }
        }
        return choice?.host
    }

    /// Whether a better MX host answers, and is avoided after a reply about a rate or a block.
    /// A backup MX gets little mail, so it is often misconfigured without anybody noticing.
    ///
    /// - Parameter forAnyCause: the better host need only be reachable, and need not be avoided.
    func standsIn(_ host: PlannedHost, forAnyCause: Bool = false) -> Bool {
        !self.provider.provider.isNamed
            && self.reachableHosts(self.owner.now).contains {
                $0.planned.preference < host.preference
                    && (forAnyCause || self.owner.refusingHosts[$0.planned.address] != nil)
            }
    }

    /// Takes over an idle connection of another destination of the provider.
    func adopt(_ connection: ClientConnection) {
        let former = connection.destination
        former.connections.removeAll { $0 === connection }
        connection.contact.destination = self
        self.connections.append(connection)
        self.connectionOpened()
        self.owner.forgetIfUnused(former)
    }

    // MARK: - Time

    /// Called by the loop's tick. A destination queued for a slot is woken when one becomes free.
    /// The tick also lets small owners pass that queue, and take a slot of the reserve.
    func tick(_ now: NIODeadline) {
        if !self.connections.isEmpty {
            for connection in self.connections { connection.check(now) }
            self.endSurplus(now)
            self.leaveSilentBackup(now)
        }
        self.fileLeases()
        self.checkForStall(now)
        guard self.waiting > 0 else { return }
        if !self.awaitsSlot || !self.connections.isEmpty || self.owner.smallParty(at: self) != nil {
            self.pump()
        }
    }

    /// Closes the connections to a backup MX that does not greet, so that new mail tries the better
    /// host. The backup may only be slow, so it gets more time when it is next needed.
    private func leaveSilentBackup(_ now: NIODeadline) {
        let silent = self.connections.first {
            let isKnown = self.owner.refusingHosts[$0.host.address] != nil
            return $0.isOpening
                && now - $0.contact.begunAt >= (isKnown ? Limit.slowBackup : Approach.Limit.opening)
                && self.standsIn($0.host)
        }
        guard let host = silent?.host else { return }
        self.owner.refusingHosts[host.address] = now + .hours(3)
        self.hosts.pause(host, until: now + Limit.hostPause)
        // The host counts as tried. Otherwise mail could wait for two silent backups in turn.
        for batch in self.take(where: { $0.lastVerdict != nil }) {
            if let verdict = batch.lastVerdict { self.move(batch, from: host, verdict) }
        }
        for connection in self.connections where connection.isOpening && connection.host == host {
            connection.cut()
        }
    }

    /// Closes surplus idle connections. Keeps the last one, which gets work first.
    private func endSurplus(_ now: NIODeadline) {
        guard let last = self.connections.last(where: { $0.isIdle }) else { return }
        for connection in self.connections where connection !== last {
            if connection.isIdle(since: now - Limit.surplusAge) { connection.quit() }
        }
    }

    // MARK: - Connection events

    func connectionOpened() {
        self.approach.opened(self.owner.now)
        self.wasRefused = false
        if self.host.hop?.fallback != nil, !self.defersAll {
            self.owner.service?.closeCircuit(for: self.name)
        }
        self.proxyTrials.excusesHosts = false
        // A connection that ignores the domain's TLS policy proves nothing about its other mail.
        if !self.key.waivesTLSPolicy { self.clearSuspension(of: self.name) }
    }

    /// Lets connections take no more work unless they meet the requirements of a new plan.
    func retireConnections(outside planned: [PlannedHost]) {
        guard planned.isEmpty || planned.contains(where: { $0.tls != nil }) else { return }
        for connection in self.connections
        where !planned.contains(where: { $0.isEquivalent(to: connection.host) }) {
            connection.contact.isStopping = true
            connection.quit()
        }
    }

    /// Called when a connection has ended and has settled or requeued its batch.
    func connectionEnded(_ connection: ClientConnection, _ remedy: HostRemedy, _ reply: Reply) {
        self.owner.trial?.failed(reply)
        self.connections.removeAll { $0 === connection }
        connection.sendingIP.connections.removeAll { $0 === connection }
        self.owner.giveSlotBack(of: connection)
        let host = connection.host
        if connection.hasReachedOwnCluster { self.keepHosts(betterThan: host) }
        if connection.contact.transactions > 0 {
            self.fruitless = 0
        } else if reply.code >= 400 && self.waiting > 0 {
            self.fruitless += 1
        }
        switch remedy {
        case .reconnect where self.fruitless < Limit.fruitless, .sameHostInPlain: break
        case .reconnect, .nextHost:
            self.fruitless = 0
            self.blameHost(of: connection) { self.leaveAlone(host, reply, self.owner.now) }
        }
        self.provider.pump(after: self)
        self.owner.forgetIfUnused(self)
    }

    /// A relay that is one of a domain's MX hosts may use only the better ones (RFC 5321 §5.1).
    private func keepHosts(betterThan own: PlannedHost) {
        let planned = self.hosts.hosts.map(\.planned)
        guard planned.contains(own) else { return }
        let better = planned.filter { $0.preference < own.preference }
        if self.isFinding { return self.hosts.use(better) }
        let loop = HostPlan.comesBack(self.domain, isRoute: self.hostOptions.isRouted)
        self.found(better.isEmpty ? loop : .hosts(better))
    }

    private func leaveAlone(_ host: PlannedHost, _ reply: Reply, _ now: NIODeadline) {
        self.lastFailure = reply
        let working = self.connections.count { !$0.isOpening && $0.host.isEquivalent(to: host) }
        if working > 0 {
            self.growthPausedUntil = now + Limit.growthPause
        } else {
            self.hosts.pause(host, until: now + Limit.hostPause)
        }
    }
}
