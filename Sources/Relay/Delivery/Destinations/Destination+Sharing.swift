// Destination+Sharing.swift - what a provider asks before its destinations share a connection.
//
// Never     changes the destination.
// See       ProviderQueue.redirect.

import NodeAPI
import QueueModel

extension Destination {
    var nextTurn: UInt64 { self.moved.isEmpty ? self.fresh.first?.turn ?? .max : 0 }

    /// Differs for each sender and stream.
    var nextSender: UInt64? {
        self.fresh.first?.lease.map {
            UInt64($0.delivery.throttling.sender) << 1 | ($0.delivery.throttling.isBulk ? 1 : 0)
        }
    }

    /// Whether the IP may carry this destination's mail.
    func uses(_ sendingIP: SendingIP) -> Bool {
        self.sources.allows(sendingIP, at: self.provider, to: self.hosts.all)
    }

    /// Whether another destination's connection is as good as one that this would open.
    func canUse(_ connection: ClientConnection) -> Bool {
        let other = connection.destination
        guard self.hostOptions == other.hostOptions, !self.isFinding, !connection.contact.isForeign,
            !self.key.isProbe,
            !self.hostOptions.isRouted || self.target == other.target,
            let best = self.hosts.all.first?.preference
        else { return false }
        return self.hosts.all.contains {
            $0.preference == best && $0.isEquivalent(to: connection.host)
        } && self.wouldChooseFamily(of: connection.host)
    }

    /// Returns whether fresh mail would choose the family of `host` for a new connection.
    private func wouldChooseFamily(of host: PlannedHost) -> Bool {
        guard self.sources.hasBothFamilies else { return true }
        let now = self.owner.now
        let hosts = self.sources.unblocked(self.hosts.up(now), at: now)
        return self.hosts.forNewMail(among: hosts, now).contains { $0.family == host.family }
    }
}
