// ConnectionGrowth.swift - whether another connection would still find mail once it is open.
//
// Why       it costs both sides a handshake, and takes one of the host's few places.
// Never     waits for a stalled connection: the provider's timer asks again.

import NIOCore

struct ConnectionGrowth {
    let destination: Destination

    private var owner: DeliveryLoop { self.destination.owner }
    private var provider: ProviderQueue { self.destination.provider }

    /// Whether the present connections will take all waiting mail before a new one could.
    func hasEnoughConnections(_ now: NIODeadline) -> Bool {
        guard
            !self.destination.moved.contains(where: {
                $0.restarts > 0 || self.destination.isStranded($0)
            })
        else {
            return false
        }
        var (room, stalledAt) = (0, NIODeadline.distantFuture)
        let isSurge = self.owner.surge.isOn
        // Further connections wait for the first one's TLS session, and resume it.
        var awaitsFirst = isSurge
        for sendingIP in self.destination.sources.all {
            let times = sendingIP.times
            let timeout = self.stallTimeout(of: sendingIP)
            let messages = isSurge ? ConnectionSurge.Limit.messages : times.messagesPerOpening
            if times.hasOpened { awaitsFirst = false }
            for connection in sendingIP.connections
            where now < connection.takenAt + timeout && self.expectsTurn(on: connection) {
                let limit = connection.contact.messageLimit
                room +=
                    connection.isOpening
                    ? min(limit, max(1, messages))
                    : min(max(0, limit - connection.contact.transactions - 1), messages)
                stalledAt = min(stalledAt, connection.takenAt + timeout)
            }
        }
        if awaitsFirst, room > 0 { room = .max }
        if room < self.destination.waiting { return false }
        let rivals = room < self.provider.waiting ? self.provider.destinations : []
        for other in rivals where other === self.destination || !other.hosts.all.isEmpty {
            room -= other.waiting
            if room < 0 { return false }
        }
        self.provider.wake(at: stalledAt)
        return true
    }

    /// How long a connection may show no progress before it is not waited for.
    func stallTimeout(of sendingIP: SendingIP) -> TimeAmount {
        self.owner.surge.isOn ? ConnectionSurge.Limit.stallTimeout : sendingIP.times.stallTimeout
    }

    private func expectsTurn(on connection: ClientConnection) -> Bool {
        guard !connection.isIdle, !connection.isLeaving, !connection.contact.isStopping else {
            return false
        }
        let isOwn = connection.destination === self.destination
        // A further connection would be for fresh mail, so one that has refused moved mail counts.
        guard self.destination.fresh.isEmpty else {
            return isOwn || self.destination.canUse(connection)
        }
        return isOwn
            && self.destination.moved.first.map { self.destination.fits($0, connection) } ?? true
    }

    /// The connection has opened, so its stall timeout is no longer a guess.
    func reconsiderGrowth(beside connection: ClientConnection) {
        guard !connection.sendingIP.isFull, self.provider.waiting > 0 else { return }
        self.provider.wake(at: connection.takenAt + connection.sendingIP.times.stallTimeout)
    }
}
