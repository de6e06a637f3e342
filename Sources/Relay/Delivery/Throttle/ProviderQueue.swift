// ProviderQueue.swift - this node's mail for one provider: whose message goes next, and where.
//
// Takes     the provider's destinations; connections that have become idle; the loop's tick.
// Gives     a turn for each batch, by start-time fair queueing between senders; to an idle
//           connection the destination with the earliest turn, if its host will do for it.
// Cost      a provider may have thousands of destinations, and all are pumped in a row. So the pump
//           of one must not visit all the others.
// Threads   confined to the loop that the provider's name selects.

import Charges
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import Throttle

final class ProviderQueue {
    private static let leasesPerConnection = 8

    var provider: Provider
    private unowned let owner: DeliveryLoop
    var destinations: [Destination] = []
    /// The waiting batches of all destinations, which keep this sum.
    var waiting = 0
    private(set) var sendingIPs: [SendingIP] = []
    private var sendingIPsBySource: [SendingIP.Source: SendingIP] = [:]
    /// By pool, for the large ones. They are independent, so their order does not matter.
    var windows: [String: PoolWindow] = [:]
    private(set) var turns = ProviderTurns()
    /// As of the last `refresh`.
    private(set) var records: [ThrottleRecord] = []
    private(set) var stoppedRecords: [ThrottleRecord] = []
    /// Whether one of the records belongs to a sender's domain, and so may have a rate for it.
    private(set) var limitsDomains = false
    private var timer: (task: Scheduled<Void>, at: NIODeadline)?
    private var isPumping = false

    init(_ provider: Provider, owner: DeliveryLoop) {
        self.provider = provider
        self.owner = owner
        self.readRecords()
    }

    private func readRecords() {
        self.records = self.owner.throttle?.records(of: self.name) ?? []
        let now = self.owner.judge.time
        self.stoppedRecords = self.records.filter { $0.pausedUntil > now }
        self.limitsDomains = self.records.contains {
            $0.forgetAt > now && $0.key.senderDomain != nil
        }
    }

    var name: String { self.provider.name }
    /// Without those that have sent QUIT.
    var connectionCount: Int {
        self.sendingIPs.reduce(0) { sum, sendingIP in
            sum + sendingIP.connections.count { !$0.isLeaving }
        }
    }

    func isUnused(_ now: NIODeadline) -> Bool {
        self.destinations.isEmpty && self.sendingIPs.allSatisfy { $0.isUnused(now) }
    }

    func sendingIP(_ source: SendingIP.Source) -> SendingIP {
        if let known = self.sendingIPsBySource[source] { return known }
        let sendingIP = SendingIP(source, at: self.provider, owner: self.owner)
        self.sendingIPs.append(sendingIP)
        self.sendingIPsBySource[source] = sendingIP
        return sendingIP
    }

    /// The leases that keep the provider's connections busy on all nodes.
    var window: UInt32 {
        let listed = self.owner.routing.pools.all.reduce(0) { $0 + $1.addresses.count }
        let isShared = self.sendingIPs.allSatisfy { $0.source == .cluster }
        let addresses = isShared ? 0 : max(listed, self.owner.throttle?.owners.count ?? 0)
        let connections = self.sendingIPs.map(\.tuner.connections).max() ?? 0
        return UInt32(clamping: Self.leasesPerConnection * connections * max(1, addresses))
    }

    // MARK: Turns.

    func takeTurn(for batch: RecipientBatch) -> UInt64 {
        guard let lease = batch.lease else { return self.turns.current }
        return self.turns.take(
            for: lease.delivery.throttling)
    }

    func serves(_ batch: RecipientBatch) { self.turns.serve(batch.turn) }

    func isNext(_ destination: Destination) -> Bool {
        self.destinations.allSatisfy { $0 === destination || destination.nextTurn < $0.nextTurn }
    }

    /// Gives an idle connection to the destination whose turn it is.
    ///
    /// - Returns: false if the connection must close, so that this destination can open one.
    func redirect(_ connection: ClientConnection) -> Bool {
        let own = connection.destination
        guard self.destinations.count > 1, own.moved.isEmpty else { return true }
        var (usable, starved) = (own.fresh.isEmpty ? nil : own, Destination?.none)
        for other in self.destinations where other.nextTurn < usable?.nextTurn ?? .max {
            guard other.uses(connection.sendingIP) else { continue }
            if !other.fresh.isEmpty, other.canUse(connection) {
                usable = other
            } else if other.connections.isEmpty, other.nextTurn < starved?.nextTurn ?? .max {
                starved = other
            }
        }
        if let starved, self.mustYield(connection.sendingIP, to: starved, insteadOf: usable) {
            return false
        }
        if let usable, usable !== own { usable.adopt(connection) }
        return true
    }

    /// One sender's mail waits for the connection's end; reconnecting for each message is slow.
    private func mustYield(
        _ sendingIP: SendingIP, to starved: Destination, insteadOf next: Destination?
    )
        -> Bool
    {
        guard sendingIP.isFull, !sendingIP.connections.contains(where: \.isLeaving) else {
            return false
        }
        guard let next else { return true }
        return starved.nextTurn < next.nextTurn && starved.nextSender != next.nextSender
    }

    /// Offers the idle connections of other destinations.
    func offerIdle(to destination: Destination) {
        guard self.destinations.count > 1 else { return }
        for sendingIP in destination.sources.all {
            for connection in sendingIP.connections
            where destination.waiting > 0 && connection.isIdle
                && connection.destination !== destination && self.mayClaim(destination, connection)
            {
                connection.pull()
            }
        }
    }

    /// Whether `redirect` could move or close the connection for this destination.
    private func mayClaim(_ destination: Destination, _ connection: ClientConnection) -> Bool {
        let own = connection.destination
        guard destination.nextTurn < own.nextTurn else { return false }
        if !destination.fresh.isEmpty, destination.canUse(connection) { return true }
        let next = own.fresh.isEmpty ? nil : own
        return destination.connections.isEmpty
            && self.mustYield(connection.sendingIP, to: destination, insteadOf: next)
    }

    // MARK: Events.

    /// Serves the destinations with waiting mail, earliest turn first.
    ///
    /// - Parameter ended: has just had a connection, so its sender's other destinations go first.
    func pump(after ended: Destination? = nil) {
        guard !self.isPumping else { return self.wake(at: self.owner.now) }
        self.isPumping = true
        defer { self.isPumping = false }
        if self.destinations.count == 1 { return self.destinations[0].pump() }
        var waiting = self.destinations.filter { $0.waiting > 0 }.sorted {
            $0.nextTurn < $1.nextTurn
        }
        if let ended, waiting.first === ended,
            let other = waiting.dropFirst().firstIndex(where: {
                $0.connections.isEmpty && $0.nextSender == ended.nextSender
            })
        {
            waiting.swapAt(0, other)
        }
        for destination in waiting { destination.pump() }
    }

    func wake(at time: NIODeadline) {
        guard time < self.timer?.at ?? .distantFuture, !self.owner.isStopping else { return }
        self.timer?.task.cancel()
        let task = self.owner.loop.assumeIsolated().scheduleTask(deadline: time) {
            [self, weakOwner = self.owner.weakSelf] in
            // A provider and its destinations keep each other, so they may outlast the service.
            guard let owner = weakOwner() else { return }
            self.timer = nil
            withExtendedLifetime(owner) { self.pump() }
        }
        self.timer = (task, time)
    }

    /// Shares, records or settings have changed. Closes idle and opening connections above the
    /// share; busy ones close after their transaction.
    func refresh(_ now: NIODeadline) {
        self.readRecords()
        for sendingIP in self.sendingIPs {
            sendingIP.refresh(self.provider, now)
            for connection in sendingIP.connections
            where connection.isIdle && sendingIP.isOverShare(now) {
                connection.quit()
            }
            for connection in sendingIP.connections
            where connection.isOpening && sendingIP.isOverShare(now) {
                connection.cut()
            }
        }
        for destination in self.destinations where destination.key.source != nil {
            destination.chooseSources()
        }
    }

    func tick(_ now: NIODeadline) {
        self.turns.forget(all: self.waiting == 0)
        guard self.owner.throttle != nil || !self.owner.routing.pools.all.isEmpty else {
            return
        }
        self.moveWindows(now)
        self.refresh(now)
        let waiting = self.destinations.filter { $0.waiting > 0 }
        // The other addresses get the mail of a paused one, and must not speed up because of that.
        let time = self.owner.judge.time
        let paused = self.records.filter {
            $0.stoppedSince != .zero && time < $0.stoppedSince + Threshold.Limit.lastingCharge
        }
        for sendingIP in self.sendingIPs {
            sendingIP.tick(
                hasWaitingMail: waiting.contains { $0.uses(sendingIP) },
                mayStepUp: paused.allSatisfy {
                    $0.key == sendingIP.key || $0.key.senderDomain != nil
                }, now)
        }
    }
}

// MARK: - Pools

extension ProviderQueue {
    /// The addresses of the pool from which connections may open now.
    func addresses(of pool: Pools.Pool) -> [IPAddress] {
        guard pool.own.count > PoolWindow.leastWidth else { return pool.own }
        let window =
            self.windows[pool.name]
            ?? PoolWindow(start: UInt16(truncatingIfNeeded: self.owner.draw()))
        self.windows[pool.name] = window
        return window.addresses(of: pool)
    }

    /// - Returns: false if the pool has no further addresses.
    func widen(_ pool: Pools.Pool) -> Bool {
        guard self.windows[pool.name]?.widen(in: pool) == true else { return false }
        self.chooseSendingIPs(in: pool)
        self.wake(at: self.owner.now)
        return true
    }

    private func chooseSendingIPs(in pool: Pools.Pool) {
        for destination in self.destinations where destination.sources.pool?.name == pool.name {
            destination.chooseSources()
        }
    }

    private func moveWindows(_ now: NIODeadline) {
        guard !self.windows.isEmpty || self.sendingIPs.count(where: { $0.address == nil }) > 1
        else {
            return
        }
        let hasWaitingMail = self.waiting > 0
        for pool in self.owner.routing.pools.all
        where self.windows[pool.name]?.tick(in: pool, hasWaitingMail: hasWaitingMail) == true {
            self.chooseSendingIPs(in: pool)
        }
        guard self.destinations.allSatisfy({ $0.sources.all.count < self.sendingIPs.count }) else {
            return
        }
        let chosen = Set(self.destinations.lazy.flatMap(\.sources.all).map { ObjectIdentifier($0) })
        self.sendingIPs.removeAll { sendingIP in
            guard !chosen.contains(ObjectIdentifier(sendingIP)), sendingIP.isUnused(now) else {
                return false
            }
            self.sendingIPsBySource[sendingIP.source] = nil
            return true
        }
    }

    func heloChanged(of address: IPAddress, _ now: NIODeadline) {
        guard let sendingIP = self.sendingIPsBySource[.pool(address)] else { return }
        sendingIP.refresh(self.provider, now)
        // The answers for many addresses arrive together, and one pump serves them all.
        self.wake(at: now + .milliseconds(1))
    }
}

extension ThrottleKey {
    /// Nil for the null sender.
    init?(provider: String, sender: String) {
        guard let at = sender.lastIndex(of: "@") else { return nil }
        self.init(provider: provider, senderDomain: sender[at...].dropFirst().lowercased())
    }
}
