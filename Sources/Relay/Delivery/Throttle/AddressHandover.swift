// AddressHandover.swift - moves a node from the cluster's shared limits to those of its address.
//
// A node shares the limits of the whole cluster until its public address becomes known. What
// providers have said until then must stay in force. So the node first stores its part of each
// learnt limit under its address, and only then begins to obey those records. Charges, such as a
// block or an operator's pause, stay in force under the node's name.
//
// For example, three nodes have learnt that a provider takes 90,000 messages an hour. Each address
// then begins with 30,000. A node that joins later has never shared these limits, so it begins with
// the provider's start values.
//
// Durable   nothing. A node that restarts before its part is stored begins with the start values.

import Charges
import NodeAPI
import Primitives
import QueueModel
import Throttle

struct AddressHandover {
    /// The node does not wait for ever for records that the cluster has no room for.
    private static let roundsMax = 6

    /// This process has sent, or could have sent, under the shared limits.
    private var hasShared = false
    private var rounds = 0
    /// As of the last `advance`.
    private(set) var hasSession = false

    /// - Parameter isRound: the periodic check has called. The first round proposes nothing, so
    ///   that all nodes have reported their addresses before the limits are divided.
    mutating func advance(
        _ pools: inout Pools, isRound: Bool, _ providers: ProviderDirectory,
        _ throttle: any ThrottleSource, _ judge: SharedJudge
    ) {
        self.hasSession = throttle.hasSession
        guard self.hasSession, pools.all.isEmpty else { return }
        pools.node.usesPublicAddress = true
        for address in pools.node.hidden {
            judge.with { $0.moveCharges(from: address, to: pools.node.nodeName, at: throttle.now) }
        }
        guard let address = pools.node.publicAddress else {
            (self.hasShared, self.rounds, pools.node.hasOwnLimits) = (true, 0, false)
            return
        }
        if self.hasShared {
            let parts = Self.missingParts(of: address, providers, throttle)
            if isRound { self.rounds += 1 }
            self.hasShared = !parts.isEmpty && self.rounds < Self.roundsMax
            for part in parts where isRound && self.rounds > 1 { throttle.propose(part) }
        }
        pools.node.hasOwnLimits = !self.hasShared
    }

    private static func missingParts(
        of address: IPAddress, _ providers: ProviderDirectory, _ throttle: any ThrottleSource
    ) -> [ThrottleRecord] {
        // A node without a known address may have one of its own, so it gets a part too.
        let members = throttle.sourceMap.members.filter(\.delivers)
        let addresses = Set(members.map { $0.publicAddress ?? $0.name }).count
        return throttle.sharedRecords.compactMap { shared in
            let provider = providers.provider(named: shared.key.provider)
            guard !provider.isShared else { return nil }
            let key = ThrottleKey(provider: provider.name, source: address.description)
            let own = throttle.records(of: provider.name)[source: key.source]
            return ThrottleTuner(provider, key, own, now: throttle.now)
                .inheriting(from: shared, among: max(1, addresses))
        }
    }
}
