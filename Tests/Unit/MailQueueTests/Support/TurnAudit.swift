// TurnAudit.swift - recounts lanes, flows and providers from the deliveries, and checks the rings.

@testable import MailQueue

extension MailQueue {
    func auditTurns() -> String? {
        var lanes: [UInt32: (live: UInt32, queued: UInt32, leased: UInt32, ready: UInt32)] = [:]
        self.deliveries.forEachUsed { slot in
            let row = self.deliveries[slot]
            var counts = lanes[row.lane] ?? (0, 0, 0, 0)
            counts.live += 1
            if row.state == .queued { counts.queued += 1 }
            if row.state == .leased { counts.leased += 1 }
            if row.flags.contains(.ready) { counts.ready += 1 }
            lanes[row.lane] = counts
        }
        var flows: [UInt32: UInt32] = [:]
        var ready: [UInt32: UInt32] = [:]
        for (slot, counts) in lanes {
            let lane = self.turns.lanes[slot]
            if (lane.live, lane.queued, lane.leased, self.readyCount(slot)) != counts {
                return "lane"
            }
            let destination = self.destinations[lane.destination]
            if self.turns.flows[lane.flow].provider != destination.provider {
                return "site of a lane"
            }
            if lane.ready != counts.ready { return "ready of a lane" }
            let belongs = counts.ready > 0 && !destination.isSuspended && !lane.isParked
            if belongs != self.turns.laneRings.contains(slot) { return "ring of lanes" }
            flows[lane.flow, default: 0] += counts.leased
            ready[lane.destination, default: 0] += counts.ready
        }
        if ready.contains(where: { self.destinations[$0.key].ready != $0.value }) { return "ready" }
        if lanes.count != self.turns.lanes.count { return "a lane without mail" }
        return self.auditFlows(flows)
    }

    private func readyCount(_ lane: UInt32) -> UInt32 {
        var (count, next) = (UInt32(0), self.nextReady(in: lane))
        while next != Slot.none { (count, next) = (count + 1, self.deliveries[next].next) }
        return count
    }

    private func auditFlows(_ leases: [UInt32: UInt32]) -> String? {
        var providers: [UInt32: (flows: UInt32, leased: UInt32)] = [:]
        for (slot, leased) in leases {
            let flow = self.turns.flows[slot]
            if flow.leased != leased || flow.picked != 0 { return "flow" }
            let isInRing = self.turns.flowRings.contains(slot)
            // The end of one of its leases, or of its parking, must bring it back.
            if flow.firstLane != Slot.none, !isInRing, leased == 0, !flow.isParked {
                return "lost flow"
            }
            let sender = self.turns.senders[flow.sender]
            if sender.sibling != Slot.none,
                self.turns.senders[sender.sibling].sibling != flow.sender
            {
                return "sibling"
            }
            if isInRing, !sender.isParked, !sender.isPaused,
                !self.turns.senderRing.contains(flow.sender)
            {
                return "lost sender"
            }
            let before = providers[flow.provider] ?? (0, 0)
            providers[flow.provider] = (before.flows + 1, before.leased + leased)
        }
        for slot in self.destinations.slots where !self.destinations[slot].name.isEmpty {
            let row = self.destinations[slot]
            if (row.flows, row.providerLeases) != providers[slot] ?? (0, 0) { return "site" }
            if row.live == 0, row.step == 0, row.members == 0 { return "a row without use" }
        }
        let senders = Set(leases.keys.map { self.turns.flows[$0].sender })
        return (leases.count, senders.count) == (self.turns.flows.count, self.turns.senders.count)
            ? nil : "a flow or sender without mail"
    }
}
